"""Jobs that swallow cancellation, block in C or raise invalid exceptions must not wedge the TaskTracker."""

from __future__ import annotations

import asyncio
import datetime
import decimal
import logging
import sys
import threading
import time
import traceback
from collections.abc import Callable
from typing import Any

import pytest

import raftsman
from jobtracker import TIMEOUT, Leader, error_body
from python_kit import wait_until
from raftsman import JobContext, Later, Stopped, TaskTracker
from raftsman._runtime._execution import Execution
from test_tasktracker import leader, make_tracker, result

__all__ = ["leader"]


def wait_until_inside(tracker: TaskTracker, execution: int, function: Callable[[], object]) -> Execution:
    """Waits until the job's function has begun. A poll lists the execution before that."""

    def find() -> Execution | None:
        found = next((each._running.get(str(execution)) for each in tracker._sessions), None)
        frame = sys._current_frames().get(found._thread or 0) if found else None
        is_inside = frame and any(each.f_code is function.__code__ for each, _ in traceback.walk_stack(frame))
        return found if is_inside else None

    return wait_until(find)


def time_out(tracker: TaskTracker, execution: int, function: Callable[[], object]) -> Execution:
    """Ends the run timeout of a job that has begun. On a busy host, a short timeout would end before that."""
    found = wait_until_inside(tracker, execution, function)
    found.timeout_at = time.monotonic()
    return found


def wait_for_polls(leader: Leader, count: int) -> None:
    total = len(leader.polls) + count
    leader.wait(lambda: len(leader.polls) >= total)


def test_a_job_that_swallows_stopped_is_killed(leader: Leader) -> None:
    tracker, caught = make_tracker(leader), []

    @tracker.job("k")
    def mail() -> None:
        while True:
            try:
                threading.Event().wait(0.01)
            except Stopped as error:
                caught.append(error)

    with tracker:
        leader.push(1)
        wait_until_inside(tracker, 1, mail)
        leader.stop(1, "enough")
        assert result(leader, 1)["error"] == "terminated: enough"
    assert [isinstance(error, Stopped) for error in caught] == [True]


def test_the_log_line_of_a_stopped_job_is_not_interrupted(leader: Leader, monkeypatch: pytest.MonkeyPatch) -> None:
    """An exception within `logging` can leave a handler's lock held, which blocks every thread that logs."""
    leader.limits = {"terminate_grace": "10ms"}
    tracker, interruptions = make_tracker(leader), []

    class SlowHandler(logging.Handler):
        def emit(self, record: logging.LogRecord) -> None:
            polls = len(leader.polls) + 20
            try:
                while record.exc_info and len(leader.polls) < polls:
                    threading.Event().wait(0.01)
            except BaseException as error:
                interruptions.append(error)

    monkeypatch.setattr(logging.getLogger("raftsman"), "handlers", [SlowHandler()])

    @tracker.job("k")
    def work() -> None:
        while True:
            threading.Event().wait(0.01)

    with tracker:
        leader.push(1)
        wait_until_inside(tracker, 1, work)
        leader.stop(1, "enough")
        assert result(leader, 1)["error"] == "terminated: enough"
    assert not interruptions


def test_a_job_that_returns_late_from_c_still_receives_stopped_first(leader: Leader) -> None:
    tracker, release, cleaned_up = make_tracker(leader), threading.Lock(), threading.Event()
    release.acquire()

    @tracker.job("k")
    def work() -> None:
        try:
            release.acquire(timeout=TIMEOUT)
            while True:
                threading.Event().wait(0.01)
        except Stopped:
            cleaned_up.set()
            raise

    with tracker:
        leader.push(1)
        wait_until_inside(tracker, 1, work)
        leader.stop(1, "enough")
        wait_for_polls(leader, 20)
        release.release()
        result(leader, 1)
    assert cleaned_up.is_set()


def test_blocked_jobs_are_replaced_up_to_the_limit(leader: Leader, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("raftsman._runtime._session._SHORT_GRACE", 0.2)
    leader.limits = {"terminate_grace": "10ms"}
    tracker, release = make_tracker(leader, concurrency=1), threading.Semaphore(0)
    tracker.job("ping")(lambda: "pong")

    @tracker.job("hang")
    def hang() -> None:
        release.acquire(timeout=3 * TIMEOUT)

    def scenario() -> None:
        leader.push(1, "hang", run_timeout="600s")
        time_out(tracker, 1, hang)
        assert result(leader, 1)["action"] == "EXECUTE_FAILED", "a retry would run beside the blocked thread"
        leader.push(100, "ping")
        assert result(leader, 100)["result"] == '"pong"'
        assert tracker.healthy
        leader.push(2, "hang", run_timeout="600s")
        time_out(tracker, 2, hang)

    async def program() -> None:
        running = asyncio.create_task(tracker.run_async())
        await asyncio.to_thread(scenario)
        with pytest.raises(raftsman.TooManyBlockedJobs, match=r"2 jobs are blocked .*blocked_max = 1"):
            await asyncio.wait_for(running, TIMEOUT)

    try:
        asyncio.run(program())
    finally:
        release.release(2)
    assert not tracker.healthy
    assert leader.polls[-1]["leave"]


def test_a_blocked_slot_is_free_before_the_cluster_sends_other_work(leader: Leader, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("raftsman._runtime._session._GRACES_UNTIL_FAILED", 10**6)
    leader.limits = {"terminate_grace": "10ms"}
    tracker, release = make_tracker(leader, concurrency=1), threading.Semaphore(0)
    tracker.job("ping")(lambda: "pong")

    @tracker.job("hang")
    def hang() -> None:
        release.acquire(timeout=3 * TIMEOUT)

    with tracker:
        leader.push(1, "hang", run_timeout="600s")
        execution = time_out(tracker, 1, hang)
        leader.wait(lambda: execution.is_blocked)
        leader.push(2, "ping")
        assert result(leader, 2)["result"] == '"pong"'
        release.release()


class Unprintable(raftsman.Failed):
    def __str__(self) -> str:
        raise RuntimeError("no text")


@pytest.mark.parametrize("is_async", [False, True])
@pytest.mark.parametrize(
    ("error", "message"),
    [
        (Later(after=datetime.datetime(2031, 1, 2)), "is not a duration"),  # type: ignore[arg-type]
        (Later(after=float("inf")), "inf is not a duration"),
        (Unprintable(), "invalid Unprintable: RuntimeError: no text"),
    ],
    ids=["datetime", "infinite", "unprintable"],
)
def test_an_invalid_exception_fails_the_attempt(leader: Leader, error: Exception, message: str, is_async: bool) -> None:
    def plain() -> None:
        raise error

    async def awaited() -> None:
        raise error

    tracker = make_tracker(leader)
    tracker.job("k")(awaited if is_async else plain)
    with tracker:
        leader.push(1)
        ended = result(leader, 1)
    assert ended["action"] == "EXECUTE_EXCEPTION"
    assert message in ended["error"]


def test_a_delay_that_the_cluster_rejects_fails_the_attempt(leader: Leader) -> None:
    def reject_delays(complete: dict[str, Any]) -> Any:
        if "retry_after" in complete["results"][0]:
            return 400, error_body("INVALID_ARGUMENT", "retry_after is not a duration")
        return Leader._complete(leader, complete)

    leader._complete = reject_delays  # type: ignore[method-assign]
    tracker = make_tracker(leader)

    @tracker.job("k")
    def work() -> None:
        raise Later(after="tomorrow")

    with tracker:
        leader.push(1)
        assert "retry_after is not a duration" in result(leader, 1)["error"]


def test_a_total_that_json_cannot_write_does_not_stop_reporting(leader: Leader) -> None:
    tracker = make_tracker(leader)

    @tracker.job("k")
    def work(ctx: JobContext) -> None:
        ctx.progress(1, decimal.Decimal(3))  # type: ignore[arg-type]

    with tracker:
        leader.push(1)
        result(leader, 1)
    assert leader.progress == [{"execution": "1", "done": 1, "total": 3}]
