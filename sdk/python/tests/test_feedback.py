"""Tests that feedback is handled once, and that outcomes are resent until the cluster receives them."""

from __future__ import annotations

import asyncio
import threading
from typing import Any

import pytest

from jobtracker import HANG_UP, TIMEOUT, Request, jobtracker
from raftsman import Feedback, JobClient


class Group:
    """Simulates a node group's feedback queue.

    It redelivers each item until it is acknowledged, and drops every third request.
    """

    def __init__(self, *runs: str) -> None:
        self.changed = threading.Condition()
        self.pending = dict.fromkeys(runs, 1)
        self.acknowledged: list[str] = []
        self.errors: list[str] = []
        self.left = False
        self.calls = 0

    def respond(self, request: Request) -> Any:
        body = request.body
        with self.changed:
            self.calls += 1
            if self.calls % 3 == 2:
                return HANG_UP
            for run in body["heard"]:
                self.acknowledged.append(run)
                self.pending.pop(run, None)
            for failure in body["failed"]:
                if self.pending.get(failure["run_id"]) == failure["attempt"]:
                    self.errors.append(failure["error"])
                    self.pending[failure["run_id"]] += 1
            self.left |= body["leave"]
            self.changed.notify_all()
            room = body["window"] - len(body["handling"])

            def deliverable() -> list[dict[str, Any]]:
                new = [run for run in self.pending if run not in body["handling"]][:room]
                return [{"run_id": run, "attempt": self.pending[run], "success": True, "result": {"n": "订"}} for run in new]

            self.changed.wait_for(deliverable, 0.1)
            return {"feedback": deliverable()}


def test_feedback_is_handled_once_unless_the_handler_fails() -> None:
    group, handled, lock = Group(*(f"{n}.0/0" for n in range(50))), [], threading.Lock()

    def handler(feedback: Feedback) -> None:
        assert feedback.result == {"n": "订"}
        with lock:
            handled.append((feedback.run_id, feedback.attempt))
        if feedback.run_id == "7.0/0" and feedback.attempt < 3:
            raise RuntimeError("数据库 is away")

    with jobtracker(group.respond) as tracker, JobClient(tracker.address).listen("shop", handler):
        with group.changed:
            assert group.changed.wait_for(lambda: not group.pending, TIMEOUT)
    assert group.left
    assert group.errors == ["RuntimeError: 数据库 is away"] * 2
    assert sorted(handled) == sorted([(f"{n}.0/0", 1) for n in range(50)] + [("7.0/0", 2), ("7.0/0", 3)])


def test_async_handler_finishes_before_the_listener_stops() -> None:
    group, started = Group("1.0/0"), threading.Event()

    async def handler(feedback: Feedback) -> None:
        started.set()

    with jobtracker(group.respond) as tracker:
        listener = JobClient(tracker.address).listen("shop", handler)
        assert started.wait(TIMEOUT)
        listener.stop()
    assert group.acknowledged[:1] == ["1.0/0"]
    assert group.left


def test_async_handlers_share_one_event_loop() -> None:
    group, loops = Group("1.0/0", "2.0/0", "3.0/0"), set()

    async def handler(feedback: Feedback) -> None:
        loops.add(asyncio.get_running_loop())

    with jobtracker(group.respond) as tracker, JobClient(tracker.address).listen("shop", handler), group.changed:
        assert group.changed.wait_for(lambda: not group.pending, TIMEOUT)
    assert len(loops) == 1


class Unprintable(Exception):
    def __str__(self) -> str:
        raise AttributeError("message")


@pytest.mark.parametrize("is_async", [False, True])
@pytest.mark.parametrize("failure", [Unprintable, SystemExit, asyncio.CancelledError])
def test_every_failure_is_reported_and_frees_its_slot(failure: type[BaseException], is_async: bool) -> None:
    group = Group("1.0/0", "2.0/0")

    def handler(feedback: Feedback) -> None:
        if feedback.attempt == 1:
            raise failure

    async def async_handler(feedback: Feedback) -> None:
        handler(feedback)

    with jobtracker(group.respond) as tracker:
        with JobClient(tracker.address).listen("shop", async_handler if is_async else handler, concurrency=1), group.changed:
            assert group.changed.wait_for(lambda: not group.pending, TIMEOUT)
    assert [error.split(":")[0] for error in group.errors] == [failure.__name__] * 2


def test_feedback_is_not_acknowledged_before_its_handler_has_run() -> None:
    group, handled = Group("1.0/0"), []

    async def record(feedback: Feedback) -> None:
        handled.append(feedback.attempt)

    async def delegate(feedback: Feedback) -> Any:
        return record(feedback)

    def handler(feedback: Feedback) -> Any:
        return (item for item in [feedback]) if feedback.attempt == 1 else delegate(feedback)

    with jobtracker(group.respond) as server, JobClient(server.address).listen("shop", handler), group.changed:
        assert group.changed.wait_for(lambda: group.acknowledged, TIMEOUT)
    assert handled == [2]
