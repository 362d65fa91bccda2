"""Tests that a job leaves nothing behind that affects the worker or the next job."""

from __future__ import annotations

import logging
from pathlib import Path

import pytest

from jobtracker import Leader, jobtracker
from python_kit import is_running, wait_until
from raftsman import Access, TaskTracker
from workers import worker_command

TARGET = "process_jobs:tracker"


@pytest.mark.parametrize("pool", ["threads", "processes"])
def test_exit_in_a_task_fails_only_its_attempt(tmp_path: Path, pool: str) -> None:
    with worker_command(tmp_path, TARGET, "--pool", pool) as worker:
        assert worker.run("exit in a task")["error"].startswith("SystemExit: 2")
        assert worker.run("square", 3)["result"] == "9"


@pytest.mark.parametrize("pool", ["threads", "processes"])
def test_each_job_has_its_own_context(tmp_path: Path, pool: str) -> None:
    with worker_command(tmp_path, TARGET, "--pool", pool) as worker:
        assert {worker.run("tenant")["result"] for _ in range(3)} == {'"nobody"'}


@pytest.mark.parametrize(
    ("how", "error"), [("stop", "terminated: by ann"), ("fail", "ValueError: no paper"), ("time out", "TimeoutError")]
)
def test_the_work_of_an_unsuccessful_job_ends_before_its_result(tmp_path: Path, how: str, error: str) -> None:
    with worker_command(tmp_path, TARGET) as worker:
        execution = worker.push("program in a thread", how)
        wait_until(lambda: len(worker.lines(execution)) >= 2)
        child, program = map(int, worker.lines(execution)[:2])
        if how == "stop":
            worker.leader.stop(execution, "by ann")
        assert worker.result(execution)["error"].startswith(error)
        assert not is_running(child)
        wait_until(lambda: not is_running(program))
        assert worker.run("square", 3)["result"] == "9"


def test_a_background_task_runs_while_its_child_is_idle(tmp_path: Path) -> None:
    with worker_command(tmp_path, TARGET) as worker:
        pid = worker.run("pid")["result"]
        worker.run("raise in a thread")
        worker.run("background")
        wait_until(lambda: "the background task ran" in worker.output())
        assert worker.run("pid")["result"] == pid


def test_two_trackers_copy_a_log_line_once() -> None:
    leader = Leader()
    with jobtracker(leader.respond) as server, jobtracker(Leader().respond) as other:
        mail, reports = TaskTracker("mail", access=Access(server.address)), TaskTracker("reports", access=Access(other.address))
        for tracker in (mail, reports):
            tracker.job("k")(lambda: logging.getLogger("shop").warning("charged"))
        reports.start()
        with mail:
            leader.push(1)
            leader.wait(lambda: leader.results)
            reports.stop()
            leader.push(2)
            leader.wait(lambda: leader.results[1:])
    assert [line["execution"] for line in leader.lines] == ["1", "2"]
