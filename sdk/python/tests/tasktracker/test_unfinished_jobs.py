"""Jobs that ignore the drain timeout, in a process that exits or continues. The conformance suite has the protocol's rules."""

from __future__ import annotations

import asyncio
import contextlib
import logging
import threading
from pathlib import Path
from typing import Any

import pytest

from jobtracker import TIMEOUT, Leader, jobtracker
from python_kit import wait_until
from raftsman import Access, TaskTracker
from test_tasktracker import leader, make_tracker, result
from workers import python, worker_command

__all__ = ["leader"]

APP = """
import pathlib, threading, time
from raftsman import TaskTracker
tracker = TaskTracker(drain_timeout=0)

@tracker.job("k", interrupt=False)
def work() -> None:
    pathlib.Path("started").touch()
    threading.Event().wait()

def stay() -> None:
    while not pathlib.Path("exit").exists():
        time.sleep(0.01)

if __name__ == "__main__":
    threading.Thread(target=stay).start()
    tracker.run()
    pathlib.Path("returned").touch()
"""


@pytest.fixture
def short_grace(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("raftsman._runtime._session._SHORT_GRACE", 0.2)


def wait_until_listed(leader: Leader, *executions: str) -> None:
    polls = len(leader.polls)
    leader.wait(lambda: sum(tuple(poll["running"]) == executions for poll in leader.polls[polls:]) >= 3)


def test_the_worker_command_returns_the_job_when_it_exits(tmp_path: Path) -> None:
    (tmp_path / "app.py").write_text(APP, encoding="utf-8")
    with worker_command(tmp_path, "app:tracker") as worker:
        execution = worker.push("k")
        wait_until((tmp_path / "started").exists)
        worker.process.terminate()
        assert worker.process.wait(TIMEOUT) == 0
        assert worker.leader.returned == [(str(execution), "INTERRUPTED")] and worker.leader.polls[-1]["leave"]
        assert "Traceback" not in worker.output()


def test_the_job_is_kept_while_another_thread_delays_the_exit(tmp_path: Path) -> None:
    (tmp_path / "app.py").write_text(APP, encoding="utf-8")
    with python(tmp_path, "app.py") as worker:
        execution = str(worker.push("k"))
        wait_until((tmp_path / "started").exists)
        worker.process.terminate()
        wait_until((tmp_path / "returned").exists)
        wait_until_listed(worker.leader, execution)
        assert not worker.leader.returned
        (tmp_path / "exit").touch()
        assert worker.process.wait(TIMEOUT) == 0
        assert worker.leader.returned == [(execution, "INTERRUPTED")]


@pytest.mark.usefixtures("short_grace")
def test_an_async_job_continues_and_logs_after_the_stop(leader: Leader) -> None:
    tracker, proceed = make_tracker(leader), threading.Event()

    @tracker.job("k", interrupt=False)
    async def work() -> str:
        await asyncio.to_thread(proceed.wait, TIMEOUT)
        logging.getLogger("shop").warning("committed")
        return "late"

    tracker.start()
    leader.push(1)
    wait_until_listed(leader, "1")
    tracker.stop(0)
    proceed.set()
    assert result(leader, 1)["result"] == '"late"'
    assert [line["text"] for line in leader.lines] == ["committed"]
    leader.wait(lambda: leader.polls[-1]["leave"])


@pytest.mark.usefixtures("short_grace")
def test_closing_the_applications_loop_returns_only_its_async_jobs(leader: Leader) -> None:
    tracker, proceed = make_tracker(leader, drain_timeout=0), threading.Event()
    tracker.job("k", interrupt=False)(lambda: proceed.wait(TIMEOUT))

    @tracker.job("frozen", interrupt=False)
    async def frozen() -> None:
        await asyncio.Event().wait()

    async def application() -> None:
        running = asyncio.create_task(tracker.run_async())
        leader.push(1)
        leader.push(2, "frozen")
        await asyncio.to_thread(wait_until_listed, leader, "1", "2")
        running.cancel()
        await asyncio.wait([running])

    loop = asyncio.new_event_loop()
    loop.run_until_complete(application())
    assert not leader.returned
    loop.close()
    wait_until_listed(leader, "1")
    proceed.set()
    assert result(leader, 1)["action"] == "EXECUTE_SUCCESS"
    assert leader.returned == [("2", "INTERRUPTED")]
    # The garbage collector would otherwise end the frozen job during another test, with a warning.
    for task in asyncio.all_tasks(loop):
        coroutine: Any = task.get_coro()
        while coroutine.cr_frame:
            with contextlib.suppress(RuntimeError):
                coroutine.close()


@pytest.mark.usefixtures("short_grace")
def test_a_restart_generates_another_identity() -> None:
    leader, proceed = Leader(), threading.Event()
    with jobtracker(leader.respond) as server:
        tracker = TaskTracker(access=Access(server.address), drain_timeout=0)
        tracker.job("k", interrupt=False)(lambda: proceed.wait(TIMEOUT))
        with tracker:
            leader.push(1)
            wait_until_listed(leader, "1")
            first = tracker.identity
        with tracker:
            assert tracker.identity != first
        proceed.set()
        assert result(leader, 1)["action"] == "EXECUTE_SUCCESS"
        leader.wait(lambda: sum(poll["leave"] for poll in leader.polls) == 2)
