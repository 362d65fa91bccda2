"""Tests of the recording transport."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

import pytest

from jobtracker import jobtracker
from raftsman import (
    AsyncJobClient,
    Failed,
    Job,
    JobClient,
    JobContext,
    RaftsmanError,
    Rejected,
    RunFailure,
    Steps,
    TaskTracker,
    bind,
)
from raftsman.testing import RecordingTransport


@dataclass
class Order:
    order_id: int


def test_every_kind_of_submit_is_recorded_with_its_payload() -> None:
    recorder = RecordingTransport()
    client = JobClient(node_group="shop", transport=recorder)
    first = client.submit("ship", Order(7), task_id="t" * 256, secret_payload=True)
    batch = client.submit_many([Job("text", "hello"), Job("")])
    client.schedules.put("digest", task_id="daily", cron="@daily")
    asyncio.run(AsyncJobClient(transport=recorder).submit("raw", b"\xff"))
    assert isinstance(batch[1], Rejected) and "kind" in batch[1].fields
    assert [job.payload for job in recorder.jobs()] == [{"order_id": 7}, "hello", None, b"\xff"]
    (ship,) = recorder.jobs("ship")
    assert (ship.job_id, ship.node_group, ship.payload_as(Order), ship.all["secret_payload"]) == (
        first.id,
        "shop",
        Order(7),
        True,
    )
    assert len({job.job_id for job in recorder.jobs()}) == 4
    recorder.clear()
    assert recorder.jobs() == []


@pytest.mark.parametrize(
    "options",
    [
        {"task_id": "t" * 257},
        {"task_id": 7},
        {"request_id": "r" * 257},
        {"params": {"user": 7}},
        {"payload": bytes((1 << 20) + 1)},
        {"delay": 1, "cron": "@daily"},
    ],
)
def test_an_invalid_submit_is_rejected_and_not_recorded(raftsman_recorder: RecordingTransport, options: Any) -> None:
    with pytest.raises(Rejected):
        JobClient().submit("k", **options)
    assert raftsman_recorder.jobs() == []


@pytest.mark.parametrize(
    "call",
    [
        lambda client: client.submit("k").result(),
        lambda client: client.submit("k").cancel(),
        lambda client: list(client.jobs()),
        lambda client: client.group().counts(),
        lambda client: client.schedules.delete("t"),
        lambda client: client.listen("shop", print),
    ],
)
def test_a_call_that_needs_a_cluster_raises(call: Callable[[JobClient], object]) -> None:
    with pytest.raises(RaftsmanError, match="a recording client only records submits"):
        call(JobClient(transport=RecordingTransport()))


def test_a_block_captures_a_client_with_an_address() -> None:
    with jobtracker(lambda _: {}) as server:
        client = JobClient(server.address)
        with RecordingTransport() as recorder:
            client.submit("k", secret_payload=True)
        assert len(recorder.jobs()) == 1 and server.requests.empty()


def test_recorded_jobs_run_once_with_their_retries_waits_and_successors() -> None:
    recorder, tracker = RecordingTransport(), TaskTracker("shop")
    client = JobClient(node_group="shop", transport=recorder)

    @tracker.job("ship", max_retries=1)
    def ship(ctx: JobContext, order: Order) -> int:
        ctx.wait("packing", 3600)
        if ctx.retries_left:
            raise ConnectionError
        client.submit("mail", "shipped")
        return order.order_id

    tracker.job()(lambda text: text)
    client.submit(ship, Order(7), delay="1h")
    client.submit("other", node_group="elsewhere")
    client.cron("nightly", "@daily")
    runs = recorder.run(tracker)
    assert [(run.kind, run.attempt, run.result()) for run in runs] == [("ship", 3, 7), ("mail", 1, "shipped")]
    assert asyncio.run(recorder.run_async(tracker)) == []
    client.submit(Steps().then("ship"))
    with pytest.raises(NotImplementedError, match="only a cluster can run"):
        recorder.run(tracker)


def test_a_failed_recorded_job_runs_its_handler_with_its_arguments() -> None:
    recorder, tracker, seen = RecordingTransport(), TaskTracker(), list[object]()

    @tracker.job("convert", max_retries=3)
    def convert(upload: int, width: int) -> None:
        raise Failed("not an image")

    @tracker.failure_handler(convert)
    async def convert_failed(ctx: JobContext, upload: int, failure: RunFailure) -> None:
        if ctx.attempt == 1:
            raise ConnectionError
        seen.append((upload, failure.kind, failure.cause, failure.error, ctx.params))

    JobClient(transport=recorder).submit(bind(convert, 7, 640), params={"user": "ann"})
    runs = asyncio.run(recorder.run_async(tracker))
    assert [(run.kind, run.outcome) for run in runs] == [("convert", "EXECUTE_FAILED"), ("convert.failed", "EXECUTE_SUCCESS")]
    assert seen == [(7, "convert", "FAILED", "not an image", {"user": "ann"})]
