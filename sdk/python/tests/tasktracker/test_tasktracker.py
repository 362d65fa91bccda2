"""Tests the rules of docs/reference/workers.md against a mock JobTracker that injects failures."""

from __future__ import annotations

import asyncio
import ctypes
import logging
import threading
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from jobtracker import HANG_UP, Leader, error_body, jobtracker
from python_kit import wait_until
from raftsman import Access, Conflict, Failed, JobContext, Later, NotAllowed, Stopped, TaskTracker, current_job


@dataclass
class Order:
    order_id: int
    carrier: str = "顺丰"


@pytest.fixture
def leader() -> Iterator[Leader]:
    leader = Leader()
    with jobtracker(leader.respond) as tracker:
        leader.address = tracker.address  # type: ignore[attr-defined]
        yield leader


def make_tracker(leader: Leader, **options: Any) -> TaskTracker:
    return TaskTracker("trade", identity="w1", access=Access(leader.address), **options)  # type: ignore[attr-defined]


def result(leader: Leader, execution: int) -> dict[str, Any]:
    def find_result() -> Any:
        return next((item for item in leader.results if item["execution"] == str(execution)), None)

    found: dict[str, Any] = leader.wait(find_result)
    return found


def test_all_four_outcomes_are_reported_and_payloads_are_decoded_by_type(leader: Leader) -> None:
    tracker = make_tracker(leader)

    @tracker.job("ship")
    def ship(order: Order, ctx: JobContext) -> dict[str, Any]:
        assert ctx.fencing_token == 1
        assert ctx.params == {"who": "安"}
        return {"label": f"{order.carrier} {order.order_id}"}

    @tracker.job("later")
    async def later() -> None:
        raise Later("busy", after="5s")

    @tracker.job("fail")
    def fail(payload: bytes) -> None:
        raise Failed(payload.decode())

    @tracker.job("throw")
    def throw(anything: Any) -> None:
        raise ValueError(f"no {anything}")

    with tracker:
        leader.push(1, "ship", {"order_id": 7, "newer": True}, params={"who": "安"})
        assert result(leader, 1)["action"] == "EXECUTE_SUCCESS"
        assert result(leader, 1)["result"] == '{"label":"顺丰 7"}'
        leader.push(2, "later")
        assert (result(leader, 2)["action"], result(leader, 2)["retry_after"]) == ("EXECUTE_LATER", "5s")
        leader.push(3, "fail", "订单")
        assert (result(leader, 3)["action"], result(leader, 3)["error"]) == ("EXECUTE_FAILED", "订单")
        leader.push(4, "throw", 17)
        assert result(leader, 4)["action"] == "EXECUTE_EXCEPTION"
        first, *trace = result(leader, 4)["error"].splitlines()
        assert first == "ValueError: no 17"
        assert "in throw" in "".join(trace)
        assert "_execution.py" not in "".join(trace)
        leader.push(5, "ship", "half an order")
        assert result(leader, 5)["action"] == "EXECUTE_EXCEPTION"
        error = 'cannot decode the payload: invalid Order: the value is "half an order"; expected Order'
        assert result(leader, 5)["error"] == error


def test_redelivered_execution_starts_once_and_is_listed_until_acknowledged(leader: Leader) -> None:
    tracker, started, proceed = make_tracker(leader), [], threading.Event()

    @tracker.job("k")
    def work() -> None:
        started.append(1)
        proceed.wait(20)

    leader.scripted["complete"] = [HANG_UP, (503, error_body("NO_LEADER")), (429, error_body("BUSY"))]
    with tracker:
        leader.push(1)
        leader.wait(lambda: any("1" in poll["running"] for poll in leader.polls))
        leader.push(1)
        leader.push(1)
        proceed.set()
        result(leader, 1)
        leader.push(1)
        leader.wait(lambda: any("1" in poll["owed"] for poll in leader.polls) or len(leader.polls) > 10)
        del leader.jobs["1"]
    assert started == [1]
    assert len(leader.results) == 1
    last = leader.polls[-1]
    assert (last["leave"], last["running"], last["owed"]) == (True, [], [])
    numbers = [poll["poll_number"] for poll in leader.polls]
    assert numbers == list(range(1, len(numbers) + 1))
    assert len({poll["start_number"] for poll in leader.polls}) == 1


def test_retried_poll_keeps_its_number(leader: Leader) -> None:
    tracker = make_tracker(leader)
    tracker.job("k")(print)
    polls: list[dict[str, Any]] = []

    def respond(request: Any) -> Any:
        polls.append(request.body)
        return HANG_UP if len(polls) < 4 else leader.respond(request)

    with jobtracker(respond) as flaky:
        tracker._access = Access(flaky.address)
        with tracker:
            pass
    assert [poll["poll_number"] for poll in polls[:5]] == [1, 1, 1, 1, 2]


def test_log_lines_are_numbered_and_resent_until_acknowledged(leader: Leader) -> None:
    tracker = make_tracker(leader)

    @tracker.job("k")
    def work(ctx: JobContext) -> None:
        ctx.logger.info("on its %s", "way")
        logging.getLogger("some.module").warning("半 \ud800")
        ctx.progress(0.4)
        thread = threading.Thread(target=ctx.logger.error, args=["of a thread"])
        thread.start()
        thread.join()
        assert current_job() is ctx

    leader.scripted["report"] = [HANG_UP, (503, error_body("NO_LEADER"))]
    with tracker:
        leader.push(1)
        result(leader, 1)
    assert [(line["number"], line["level"], line["text"]) for line in leader.lines] == [
        (1, "INFO", "on its way"),
        (2, "WARN", "半 \\ud800"),
        (3, "ERROR", "of a thread"),
    ]
    assert leader.progress == [{"execution": "1", "done": 40, "total": 100}]
    assert current_job() is None


def test_lost_connection_stops_and_returns_running_executions(leader: Leader) -> None:
    tracker, started, seen = make_tracker(leader), threading.Event(), threading.Event()

    @tracker.job("k")
    def work(ctx: JobContext) -> None:
        started.set()
        try:
            ctx.sleep(20)
        except Stopped:
            seen.set()
            raise

    with tracker:
        leader.push(1)
        assert started.wait(20)
        leader._stop_working_after, polls = "300ms", len(leader.polls)
        leader.wait(lambda: len(leader.polls) > polls + 1)
        leader.is_unreachable = True
        assert seen.wait(20)
        leader.is_unreachable = False
        leader.wait(lambda: leader.returned == [("1", "INTERRUPTED")])
    assert leader.results == []


@pytest.mark.parametrize("kind", ["plain", "async", "deaf"])
def test_stop_request_escalates_until_the_job_ends(leader: Leader, kind: str) -> None:
    tracker = make_tracker(leader)

    @tracker.job("plain")
    def plain(ctx: JobContext) -> str:
        while not ctx.cancelled:
            threading.Event().wait(0.01)
        return ctx.stop_reason

    @tracker.job("async")
    async def sleeps() -> None:
        await asyncio.sleep(20)

    @tracker.job("deaf")
    def ignores_stop() -> None:
        while True:
            threading.Event().wait(0.01)

    with tracker:
        leader.push(1, kind)
        leader.wait(lambda: any("1" in poll["running"] for poll in leader.polls))
        leader.stop(1, "too old")
        reported = result(leader, 1)
        leader.push(2, "plain", run_timeout="100ms")
        assert result(leader, 2)["error"].startswith("ran longer than its run timeout")
    assert (reported["action"], reported["error"]) == ("EXECUTE_EXCEPTION", "terminated: too old")


def test_execution_without_a_slot_or_a_function_is_returned(leader: Leader) -> None:
    tracker, proceed = make_tracker(leader, concurrency=1), threading.Event()
    tracker.job("k")(lambda: proceed.wait(20) and None)
    with tracker:
        leader.push(1)
        leader.wait(lambda: any("1" in poll["running"] for poll in leader.polls))
        leader.push(2)
        leader.push(3, "what?")
        leader.wait(lambda: sorted(leader.returned) == [("2", "NO_SLOT"), ("3", "UNKNOWN_KIND")])
        proceed.set()


def test_rejected_result_does_not_affect_the_rest_of_its_batch(leader: Leader) -> None:
    tracker, together = make_tracker(leader), threading.Barrier(3)

    @tracker.job("k")
    def work(payload: Any) -> Any:
        together.wait(20)
        return payload

    def reject_odd(complete: dict[str, Any]) -> Any:
        if any(item.get("result") == '"odd"' for item in complete["results"]):
            return 400, error_body("INVALID_ARGUMENT", "too odd")
        return Leader._complete(leader, complete)

    leader._complete = reject_odd  # type: ignore[method-assign]
    with tracker:
        for execution, payload in ((1, "odd"), (2, "even"), (3, "x" * 70_000)):
            leader.push(execution, payload=payload)
        assert result(leader, 2)["result"] == '"even"'
        assert result(leader, 1)["error"] == "the cluster rejected the result: too odd"
        assert result(leader, 3)["error"] == "the result has 70002 bytes; at most 65536 are allowed"


def test_result_in_results_dir_survives_a_restart(leader: Leader, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("raftsman._runtime._session._SHORT_GRACE", 0.1)
    first = make_tracker(leader, results_dir=tmp_path, drain_timeout=0.1)
    first.identity = None

    @first.job("k")
    def work(ctx: JobContext) -> str:
        ctx.logger.info("shipped")
        return "done"

    leader.scripted["complete"] = leader.scripted["report"] = [HANG_UP] * 1000
    first.start()
    leader.push(1)
    leader.wait(lambda: any("1" in poll["owed"] for poll in leader.polls))
    first.stop()
    assert leader.results == []
    leader.scripted.clear()
    second = make_tracker(leader, results_dir=tmp_path)
    second.identity = None
    second.job("k")(work)
    with second:
        reported = result(leader, 1)
    assert (reported["result"], reported["resent"]) == ('"done"', True)
    assert [line["text"] for line in leader.lines] == ["shipped"]
    assert second.identity == first.identity
    assert list(tmp_path.glob("*.json")) == []


def test_results_dir_cannot_be_shared(leader: Leader, tmp_path: Path) -> None:
    first, second = (make_tracker(leader, results_dir=tmp_path) for _ in range(2))
    first.job("k")(print)
    second.job("k")(print)
    with first, pytest.raises(Exception, match="is locked by another TaskTracker"):
        second.run()


def test_identity_in_use_is_retried_and_then_raised(leader: Leader, monkeypatch: pytest.MonkeyPatch) -> None:
    in_use = (409, error_body("IDENTITY_IN_USE", "another live TaskTracker has this identity"))
    monkeypatch.setattr("raftsman._runtime._session._SHORT_GRACE", 0.01)
    tracker = make_tracker(leader)
    tracker.job("k")(print)
    leader.scripted["poll"] = [in_use] * 3
    with tracker:
        pass
    monkeypatch.setattr("raftsman._runtime._session._IDENTITY_WAIT", 0.05)
    leader.scripted["poll"] = [in_use] * 1000
    with pytest.raises(Conflict, match="give each TaskTracker a unique identity"):
        tracker.run()


def test_rejected_token_is_fatal_at_startup_and_retried_afterwards(leader: Leader, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("raftsman._runtime._session._SHORT_GRACE", 0.01)
    monkeypatch.setattr("raftsman._runtime._reporter._BACKOFF_MAX", 0.01)
    tracker, revoked = make_tracker(leader), (401, error_body("UNAUTHENTICATED"))
    tracker.job("k")(lambda: "done")
    with tracker:
        leader.scripted["poll"] = [revoked] * 3
        leader.scripted["complete"] = [revoked] * 3
        leader.push(1)
        assert result(leader, 1)["result"] == '"done"'
    leader.scripted["poll"] = [revoked]
    with pytest.raises(NotAllowed, match="RAFTSMAN_TOKEN_FILE"):
        tracker.run()


def test_drain_waits_for_jobs_and_interrupts_them_after_the_timeout(leader: Leader) -> None:
    tracker, proceed = make_tracker(leader), threading.Event()
    tracker.job("k")(lambda: str(proceed.wait(20)))

    @tracker.job("long")
    def long(ctx: JobContext) -> None:
        ctx.sleep(20)

    tracker.start()
    leader.push(1)
    leader.push(2, "long")
    leader.wait(lambda: any({"1", "2"} <= set(poll["running"]) for poll in leader.polls))
    stopping = threading.Thread(target=tracker.stop, args=[1.0])
    stopping.start()
    leader.wait(lambda: leader.polls[-1]["draining"])
    proceed.set()
    stopping.join(20)
    assert [item["execution"] for item in leader.results] == ["1"]
    assert leader.returned == [("2", "INTERRUPTED")]
    assert leader.polls[-1]["leave"]


def test_stop_returns_when_the_cluster_is_unreachable(leader: Leader, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("raftsman._runtime._session._SHORT_GRACE", 0.1)
    tracker = make_tracker(leader)
    tracker.job("k")(print)
    tracker.start()
    leader.is_unreachable = True
    tracker.stop()
    assert not leader.polls[-1]["leave"]


def test_running_jobs_stop_when_another_process_takes_the_identity(leader: Leader, monkeypatch: pytest.MonkeyPatch) -> None:
    tracker, stopped = make_tracker(leader), threading.Event()

    @tracker.job("k")
    def work(ctx: JobContext) -> None:
        try:
            ctx.sleep(20)
        finally:
            stopped.set()

    tracker.start()
    leader.push(1)
    leader.wait(lambda: any("1" in poll["running"] for poll in leader.polls))
    monkeypatch.setattr("raftsman._runtime._session._IDENTITY_WAIT", 0)
    leader.scripted["poll"] = [(409, error_body("IDENTITY_IN_USE"))] * 1000
    assert stopped.wait(20)


def test_run_async_shares_the_running_event_loop(leader: Leader) -> None:
    tracker = make_tracker(leader)

    async def program() -> None:
        here = asyncio.get_running_loop()

        @tracker.job("k")
        async def work() -> bool:
            return asyncio.get_running_loop() is here

        running = asyncio.create_task(tracker.run_async())
        leader.push(1)
        reported = await asyncio.to_thread(result, leader, 1)
        running.cancel()
        with pytest.raises(asyncio.CancelledError):
            await running
        assert reported["result"] == "true"

    asyncio.run(program())
    assert leader.polls[-1]["leave"]


def test_invalid_registrations_are_rejected_immediately() -> None:
    tracker = TaskTracker()
    with pytest.raises(TypeError, match="invalid retry_on"):
        tracker.job("k", retry_on=["OSError"])(print)  # type: ignore[list-item]
    with pytest.raises(TypeError, match="has no jobs"):
        tracker.run()
    with pytest.raises(TypeError, match="has no jobs"):
        tracker.start()
    tracker.job("k")(print)
    with pytest.raises(ValueError, match="already"):
        tracker.job("k")(print)


def test_the_decorator_without_parentheses_states_the_fix() -> None:
    with pytest.raises(TypeError, match=r'use @tracker.job\("kind"\)'):
        TaskTracker().job(print)  # type: ignore[arg-type]


def test_numbers_from_environment_variables_are_converted() -> None:
    settings: dict[str, Any] = {"concurrency": "8", "drain_timeout": "2.5"}
    tracker = TaskTracker(**settings)
    assert (tracker.concurrency, tracker.drain_timeout) == (8, 2.5)
    with pytest.raises(ValueError, match="invalid drain_timeout '1 min'; use a number"):
        TaskTracker(**{**settings, "drain_timeout": "1 min"})


def test_a_job_that_holds_the_gil_causes_a_warning_that_names_the_process_pool(
    leader: Leader, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setattr("raftsman._runtime._session._STALL", 0.2, raising=False)
    tracker = make_tracker(leader)
    tracker.job("crunch")(lambda: ctypes.PyDLL(None).usleep(400_000))
    with tracker:
        leader.push(1, "crunch", "")
        wait_until(lambda: 'use pool="processes"' in caplog.text)


def test_a_stop_ends_the_waiting_poll_before_the_next_tick(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("raftsman._runtime._session._TICK", 3600)
    leader, is_waiting, was_ended = Leader(), threading.Event(), threading.Event()

    def respond(request: Any) -> Any:
        if request.body.get("heartbeat_only"):
            was_ended.set()
        elif request.body.get("poll_number") == 2:
            is_waiting.set()
            wait_until(was_ended.is_set)
        return leader.respond(request)

    with jobtracker(respond) as server:
        tracker = TaskTracker("mail", access=Access(server.address))
        tracker.job("k")(lambda: None)
        with tracker:
            wait_until(is_waiting.is_set)
    assert was_ended.is_set() and leader.polls[-1]["leave"]
