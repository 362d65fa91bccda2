"""Tests of gates, debouncing and calendars against a mock JobTracker."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from datetime import date, datetime, timezone
from typing import Any, Callable

import pytest

from jobtracker import Request, error_body, jobtracker
from raftsman import Conflict, Gate, GateWait, Job, JobClient, JobInfo, NotFound, Rejected, Step, Steps, TaskTracker
from raftsman.errors import batch_rejection
from raftsman.options import encode_options
from test_workflows import WorkflowLeader, run

NEW_YEAR = datetime(2031, 1, 1, tzinfo=timezone.utc)


@TaskTracker("g").job("export", gate=Gate("exports", concurrency=4))
def export() -> None:
    pass


@contextlib.contextmanager
def recording(level: list[int]) -> Iterator[tuple[JobClient, list[Any]]]:
    changes: list[Any] = []

    def respond(request: Request) -> Any:
        if request.path == "/v1/cluster":
            return {"feature_level": level[0]}
        changes.append(request.body)
        return {"job_id": "1.0", "outcome": "ACCEPTED", "revision": 1, "changed": True, "committed": {}}

    with jobtracker(respond) as server, JobClient(server.address) as client:
        yield client, changes


def test_the_gate_of_a_function_is_a_default() -> None:
    with recording([10]) as (client, changes):
        client.submit(export, gate_key="acme")
        client.submit(export, gate=None)
        client.submit(Steps().then("list").each(export, gate_key_from_item=True))
    declared = {"name": "exports", "limits": {"concurrency": 4}}
    assert changes[0]["gate"] == {**declared, "key": "acme"}
    assert "gate" not in changes[1]
    assert changes[2]["steps"][1]["gate"] == {**declared, "key_from_item": True}


def test_a_limit_of_zero_is_sent_and_a_name_declares_nothing() -> None:
    assert encode_options({"gate": Gate("g", total_concurrency=0)})["gate"]["limits"] == {"total_concurrency": 0}
    assert encode_options({"gate": "g"}) == {"gate": {"name": "g", "limits": None}}


def test_an_update_removes_settings_with_none() -> None:
    with recording([10]) as (client, changes):
        client.job("1.0").update(gate=None, calendar=None, end_time=None)
    assert changes[0]["job"] == {"gate": None, "cron": {"calendar": None, "shift": None}, "end_time": None}


def test_mistakes_are_rejected_before_anything_is_sent() -> None:
    with recording([10]) as (client, changes):
        with pytest.raises(Rejected, match="task_id"):
            client.submit("a", debounce=5)
        with pytest.raises(Rejected, match="only to cron"):
            client.submit("a", every=5, calendar="office")
        with pytest.raises(TypeError, match="not a day"):
            client.calendars().set("office", holidays=[NEW_YEAR])
    assert changes == []


def test_nothing_is_sent_until_the_feature_level_is_10() -> None:
    level = [9]
    with recording(level) as (client, changes):
        client.submit("a", shards=2)
        calls: list[Callable[[], Any]] = [
            lambda: client.submit(export),
            lambda: client.submit(Steps(Step(Steps().then(export), name="nested"))),
            lambda: client.submit("a", task_id="t", debounce=5),
            lambda: client.cron("a", "0 0 * * *", calendar="office"),
            lambda: client.submit("a", every=5, start_time=NEW_YEAR),
            lambda: client.job("1.0").update(spread=60),
            lambda: client.gates().set(Gate("g")),
            lambda: client.calendars().set("office", holidays=[date(2031, 1, 1)]),
        ]
        with pytest.raises(Conflict, match="feature level"):
            client.submit_many([Job("a"), Job("a", gate="g")])
        for call in calls:
            with pytest.raises(Conflict, match="feature level"):
                call()
        assert len(changes) == 1
        level[0] = 10
        for call in calls:
            call()
        assert len(changes) == 1 + len(calls)


@pytest.mark.parametrize(("level", "action"), [(9, "EXECUTE_FAILED"), (10, "EXECUTE_SUCCESS"), (None, "EXECUTE_SUCCESS")])
def test_returned_steps_with_a_gate_need_level_10_if_the_token_can_read_it(level: int | None, action: str) -> None:
    leader = WorkflowLeader()
    for route in ("cluster", "clients"):
        leader.scripted[route] = [{"feature_level": level} if level else (403, error_body("PERMISSION_DENIED"))]
    assert run(leader, lambda: Steps().then(export))["action"] == action
    assert len(leader.emits) == (action == "EXECUTE_SUCCESS")


def test_settings_and_waits_are_read_back() -> None:
    limits = {"total_concurrency": 0, "rate": "", "hold": "UNSPECIFIED", "future": 1}
    spec = {"task_id": "t", "node_group": "g", "kind": "k", "gate": {"name": "e", "key": "a", "limits": limits}, "spread": "90s"}
    waiting = {"gate": {"name": "e", "key": "a", "code": "gate_total_concurrency"}}
    info = JobInfo.of({"job_id": "1.0", "state": "READY", "revision": 1, "spec": spec, "waiting": waiting})
    assert (info.gate, info.gate_key, info.spread, info.calendar) == (Gate("e", total_concurrency=0), "a", 90, None)
    assert info.gate_wait == GateWait("e", "a", "gate_total_concurrency", [])


def test_rejections_in_a_batch_have_the_type_of_their_reason() -> None:
    assert isinstance(batch_rejection({"reason": "GATE_NOT_FOUND"}), NotFound)
    assert isinstance(batch_rejection({"reason": "GATE_CONFLICT"}), Conflict)
