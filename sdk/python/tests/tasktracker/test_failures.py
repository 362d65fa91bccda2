"""Tests of failure hooks, and of the stack and the context in which a failure is reported."""

from __future__ import annotations

import contextlib
import contextvars
import json
import logging
import os
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from jobtracker import Leader, jobtracker
from python_kit import wait_until
from raftsman import Access, Failed, JobContext, JobFailure, Later, Middleware, TaskTracker
from raftsman._runtime import _failure_hooks
from raftsman.testing import run_job
from workers import TIMEOUT, Worker, worker_command

APP = """
import ctypes, json, os, resource, signal, time, traceback
from raftsman import TaskTracker
resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
tracker = TaskTracker("media", pool="processes", concurrency=1)
def decode_pixels():
    ctypes.string_at(0)
def hold_the_gil():
    while True:
        ctypes.PyDLL(None).sleep(600)
def sleep_in_c():
    ctypes.CDLL(None).sleep(600)
    open("went-on", "w").close()
def catch_signals():
    for number in (signal.SIGVTALRM, signal.SIGWINCH):
        signal.signal(number, lambda *_: None)
    ctypes.CDLL(None).sleep(600)
def convert(ctx):
    ctx.log("INFO", "started")
    ctx.sleep(600)
def be_killed():
    os.kill(os.getpid(), signal.SIGKILL)
def divide():
    1 / 0
for function in (decode_pixels, hold_the_gil, sleep_in_c, catch_signals, convert, be_killed, divide):
    tracker.job(function.__name__)(function)
@tracker.on_failure
def record(failure):
    names = [frame.name for frame in traceback.extract_tb(failure.error.__traceback__)]
    with open("hook-" + str(failure.job.fencing_token), "a") as file:
        print(json.dumps([failure.cause, type(failure.error).__name__, failure.job.retries_left, names]), file=file)
"""

request_id = contextvars.ContextVar("request_id", default="")


class RequestId(Middleware):
    @contextlib.contextmanager
    def around_execute(self, ctx: JobContext) -> Iterator[None]:
        token = request_id.set("r-17")
        try:
            with contextlib.suppress(KeyError):
                yield
        finally:
            request_id.reset(token)


@pytest.fixture(scope="module")
def worker(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Worker]:
    directory = tmp_path_factory.mktemp("failures")
    (directory / "app.py").write_text(APP, encoding="utf-8")
    with worker_command(directory, "app:tracker") as worker:
        yield worker


@pytest.mark.parametrize(
    ("kind", "cause", "error_type", "has_stack"),
    [
        ("divide", "error", "ZeroDivisionError", True),
        ("convert", "timeout", "TimeoutError", True),
        ("hold_the_gil", "timeout", "TimeoutError", True),
        ("sleep_in_c", "timeout", "TimeoutError", True),
        ("catch_signals", "timeout", "TimeoutError", False),
        ("decode_pixels", "crash", "ChildProcessError", True),
        ("be_killed", "crash", "ChildProcessError", False),
    ],
)
def test_each_failure_of_a_child_reaches_the_hook_once_with_its_stack(
    worker: Worker, kind: str, cause: str, error_type: str, has_stack: bool
) -> None:
    worker.leader.limits = {"terminate_grace": "1s" if cause == "timeout" and kind != "convert" else "600s"}
    worker.run("divide")  # The child is then ready, and has the limits.
    execution = worker.push(kind, retries_left=2, **({"run_timeout": "1s"} if cause == "timeout" else {}))
    assert (f"in {kind}\n" in worker.result(execution)["error"]) == has_stack
    assert worker.result(execution)["action"] == "EXECUTE_EXCEPTION" and not (worker.directory / "went-on").exists()
    (call,) = map(json.loads, (worker.directory / f"hook-{execution}").read_text().splitlines())
    assert (call[:3], kind in call[3]) == ([cause, error_type, 2], has_stack)


def test_a_cancel_is_neither_an_error_nor_reported(worker: Worker) -> None:
    execution = worker.push("convert")
    wait_until(lambda: worker.lines(execution))
    worker.leader.stop(execution, "cancelled by ann")
    assert worker.result(execution)["error"].startswith("terminated")
    assert not (worker.directory / f"hook-{execution}").exists()
    assert f"ERROR raftsman: convert {execution}.0/0" not in worker.output()


def test_a_hook_that_children_would_lack_fails_the_start(tmp_path: Path) -> None:
    (tmp_path / "app.py").write_text(f"{APP}\nif os.getppid() == {os.getpid()}: tracker.on_failure(print)")
    with worker_command(tmp_path, "app:tracker") as worker:
        assert worker.process.wait(TIMEOUT) == 1
        assert "does not register the failure hooks of media" in worker.output()


@pytest.mark.parametrize("is_async", [False, True])
def test_the_log_and_the_hook_have_the_context_and_the_verdict_of_the_middleware(
    is_async: bool, caplog: pytest.LogCaptureFixture
) -> None:
    tracker, seen = TaskTracker(middleware=[RequestId()]), list[Any]()
    errors = {"value": ValueError(), "failed": Failed(), "later": Later(), "suppressed": KeyError()}

    def work(ctx: JobContext, name: str) -> None:
        if name == "snooze":
            ctx.snooze(1)
        raise errors[name]

    async def work_async(ctx: JobContext, name: str) -> None:
        if name == "snooze":
            await ctx.snooze_async(1)
        raise errors[name]

    def note_context(record: logging.LogRecord) -> bool:
        record.request_id = request_id.get()
        return True

    tracker.job("k")(work_async if is_async else work)
    tracker.on_failure(lambda failure: seen.append((failure.error, failure.permanent, request_id.get())))
    caplog.handler.addFilter(note_context)
    for name in [*errors, "snooze"]:
        run_job(tracker, "k", name)
    caplog.handler.removeFilter(note_context)
    assert seen == [(errors["value"], False, "r-17"), (errors["failed"], True, "r-17"), (errors["later"], False, "r-17")]
    assert [vars(record)["request_id"] for record in caplog.records] == ["r-17", "r-17"]


def test_a_hook_that_raises_or_hangs_changes_nothing(monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture) -> None:
    monkeypatch.setattr(_failure_hooks, "HOOK_WAIT", 0.01)
    tracker, entered, released = TaskTracker(), threading.Event(), threading.Event()
    tracker.job("k")(lambda: 1 / 0)
    tracker.on_failure(lambda _: int("no"))

    @tracker.on_failure
    def hang(_: JobFailure) -> None:
        entered.set()
        released.wait()

    assert run_job(tracker, "k").error.startswith("ZeroDivisionError")
    assert entered.wait(TIMEOUT) and "the failure hook" in caplog.text
    released.set()


def test_a_blocked_thread_is_reported_once_with_its_stack() -> None:
    leader, lock, failures = Leader(), threading.Lock(), list[JobFailure]()
    leader.limits = {"terminate_grace": "50ms"}
    with jobtracker(leader.respond) as server:
        tracker = TaskTracker(access=Access(server.address))
        tracker.on_failure(failures.append)

        @tracker.job("k")
        def wait_for_lock() -> None:
            lock.acquire()

        lock.acquire()
        with tracker:
            leader.push(1, run_timeout="1s", retries_left=2)
            (result,) = leader.wait(lambda: leader.results)
            (execution,) = wait_until(lambda: tracker._sessions[0]._abandoned)
            lock.release()
            wait_until(lambda: execution.has_ended and failures)
    assert result["error"].startswith("did not stop") and "in wait_for_lock" in result["error"]
    assert [(failure.cause, failure.permanent, failure.retries_left) for failure in failures] == [("timeout", True, 0)]


def test_a_wrong_hook_is_rejected() -> None:
    async def awaitable(_: JobFailure) -> None: ...

    hooks: Any = {"with one argument": lambda: None, "instead of async def": awaitable}
    for message, hook in hooks.items():
        with pytest.raises(TypeError, match=message):
            TaskTracker().on_failure(hook)


def test_the_session_logs_an_exit_request_while_a_job_holds_a_handler_and_writes_its_log(
    caplog: pytest.LogCaptureFixture,
) -> None:
    """The handler stands for one that prints under `capture_print`, or for any other that ends in `ctx.log`."""
    leader, job_is_inside, session_logs = Leader(), threading.Event(), threading.Event()

    class Handler(logging.Handler):
        def filter(self, record: logging.LogRecord) -> bool:
            if "operator's request" in record.getMessage():
                session_logs.set()
            return True

        def emit(self, record: logging.LogRecord) -> None:
            if record.name == "raftsman.job":
                job_is_inside.set()
                session_logs.wait(TIMEOUT)
                vars(record)["raftsman_job"].log("INFO", "copied")

    caplog.set_level(logging.INFO, "raftsman")
    logging.getLogger("raftsman").addHandler(handler := Handler())
    try:
        with jobtracker(leader.respond) as server:
            tracker = TaskTracker(access=Access(server.address))
            tracker.job("k")(lambda ctx: ctx.logger.info("working"))
            tracker.start()
            leader.push(1)
            assert job_is_inside.wait(TIMEOUT)
            leader.scripted["poll"] = [{"stop_working_after": "60s", "drain": {"leave": True}}]
            assert leader.wait(lambda: leader.results)[0]["action"] == "EXECUTE_SUCCESS"
            tracker.stop()
    finally:
        logging.getLogger("raftsman").removeHandler(handler)
