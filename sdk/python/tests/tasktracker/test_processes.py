"""Tests of `pool="processes"`."""

from __future__ import annotations

import fcntl
import json
import os
import signal
from collections.abc import Iterator
from pathlib import Path
from typing import IO, Any

import pytest

import process_jobs
from python_kit import is_running, wait_until
from raftsman import JobClient, TaskTracker, WorkerSetupError
from raftsman.dev import DevCluster
from workers import SEARCH_PATH, TIMEOUT, Worker, python, worker_command

TARGET = "process_jobs:tracker"


@pytest.fixture(scope="module")
def worker(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Worker]:
    with worker_command(tmp_path_factory.mktemp("worker"), TARGET, "--concurrency", "2") as worker:
        worker.leader.limits = {"terminate_grace": "600s"}
        yield worker


@pytest.fixture
def lock(tmp_path: Path) -> Iterator[IO[str]]:
    """A locked file. The job `hold the GIL` blocks until it is closed."""
    with (tmp_path / "lock").open("w") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        yield file


def hold_the_gil(worker: Worker, lock: IO[str], **fields: Any) -> tuple[int, list[int]]:
    """Returns the execution, and the pids of its child process and of a program that the job has started."""
    execution = worker.push("hold the GIL", lock.name, **fields)
    wait_until(lambda: len(worker.lines(execution)) == 2)
    return execution, [int(line) for line in worker.lines(execution)]


def test_a_job_that_holds_the_gil_stops_neither_the_heartbeat_nor_its_neighbour(worker: Worker, lock: IO[str]) -> None:
    execution, _ = hold_the_gil(worker, lock)
    polls = len(worker.leader.polls)
    wait_until(lambda: sum(str(execution) in poll["running"] for poll in worker.leader.polls[polls:]) >= 10)
    assert worker.run("square", 3)["result"] == "9"
    lock.close()
    assert worker.result(execution)["action"] == "EXECUTE_SUCCESS"
    assert len(worker.lines(execution)) == 2 and not worker.leader.returned, "the job ran once"


@pytest.mark.parametrize(
    ("how", "error"),
    [
        ("segfault", "was killed by SIGSEGV while it ran the job"),
        ("kill", "was killed by SIGKILL while it ran the job; the usual cause is the out-of-memory killer"),
        ("exit with a fork", "exited with status 3"),
    ],
)
def test_a_crash_fails_only_its_attempt(worker: Worker, lock: IO[str], how: str, error: str) -> None:
    neighbour, _ = hold_the_gil(worker, lock)
    crash = worker.push("crash", how, attempt=2)
    assert worker.result(crash)["action"] == "EXECUTE_EXCEPTION"
    assert error in worker.result(crash)["error"]
    assert worker.lines(crash)[-1] == "last words"
    assert f"crash {crash}.0/0 failed in attempt 2: child process" in worker.output()
    assert worker.run("pid")["action"] == "EXECUTE_SUCCESS"
    lock.close()
    assert worker.result(neighbour)["action"] == "EXECUTE_SUCCESS"


def test_a_cancel_kills_the_child_and_its_programs_after_the_grace_period(worker: Worker, lock: IO[str]) -> None:
    execution, pids = hold_the_gil(worker, lock)
    worker.leader.stop(execution, "by ann")
    assert worker.result(execution)["error"].startswith(f"terminated: by ann; child process {pids[0]} was killed")
    wait_until(lambda: not any(map(is_running, pids)))


def test_a_timeout_kills_the_child(tmp_path: Path, lock: IO[str]) -> None:
    with worker_command(tmp_path, TARGET) as worker:
        worker.leader.limits = {"terminate_grace": "1s"}
        worker.run("pid")
        error = worker.run("hold the GIL", lock.name, run_timeout="1s")["error"]
        assert error.startswith("ran longer than its run timeout; child process") and "was killed" in error
        assert worker.run("pid")["action"] == "EXECUTE_SUCCESS"


@pytest.mark.parametrize("kind", ["sleep", "await"])
def test_a_job_that_stops_within_the_grace_period_is_not_killed(worker: Worker, kind: str) -> None:
    worker.run("pid")  # A child is then ready.
    assert worker.run(kind, run_timeout="1s")["error"].startswith("ran longer than its run timeout\nStack")


@pytest.mark.parametrize("ending", ["return", "crash", "hold the GIL"])
def test_progress_is_merged_without_the_parent_and_the_last_one_arrives(tmp_path: Path, lock: IO[str], ending: str) -> None:
    with worker_command(tmp_path, TARGET) as worker:
        execution = worker.push("rows", {"lock_file": lock.name, "ending": ending})
        wait_until(lambda: "waiting" in worker.lines(execution))
        worker.process.send_signal(signal.SIGSTOP)
        try:
            lock.close()
            wait_until(lambda: not Path(lock.name).exists())
        finally:
            worker.process.send_signal(signal.SIGCONT)
        wait_until(lambda: {"execution": str(execution), "done": 20_000, "total": 20_000} in worker.leader.progress)
        if ending == "hold the GIL":
            os.kill(int(worker.lines(execution)[0]), signal.SIGKILL)
        worker.result(execution)
        following = worker.push("pid")
        worker.result(following)
        assert str(following) not in [progress["execution"] for progress in worker.leader.progress]


def test_logs_progress_and_failures_reach_the_parent(worker: Worker) -> None:
    execution = worker.push("progress")
    worker.result(execution)
    assert worker.lines(execution)[1:] == ["two of five"]
    assert {"execution": str(execution), "done": 2, "total": 5} in worker.leader.progress
    assert worker.output().count("INFO shop: two of five") == 1
    assert worker.run("raise")["error"].startswith("ValueError: no paper")
    assert "failed in attempt 1: ValueError: no paper\nTraceback" in worker.output()


def test_programs_that_a_job_starts_get_the_workers_own_pythonpath(worker: Worker) -> None:
    """With this interpreter's standard library in PYTHONPATH, a program for another Python version would not start."""
    assert json.loads(worker.run("environment")["result"]) == {"PYTHONPATH": SEARCH_PATH}


def test_an_idle_child_that_has_died_fails_no_job(tmp_path: Path) -> None:
    with worker_command(tmp_path, TARGET) as worker:
        pid = int(worker.run("pid")["result"])
        os.kill(pid, signal.SIGKILL)
        wait_until(lambda: not is_running(pid) and not list(Path(f"/proc/{pid}/task").glob("*"))[1:])
        assert int(worker.run("pid")["result"]) != pid


def test_children_are_recycled_by_job_count_and_by_memory(tmp_path: Path) -> None:
    with worker_command(tmp_path, TARGET, "--max-jobs-per-child", "3", "--max-memory-per-child", "120MiB") as worker:
        pids = [int(worker.run("leak", size)["result"]) for size in (0, 0, 0, 120 << 20, 0)]
        assert pids[0] == pids[1] == pids[2] and len(set(pids)) == 3
        wait_until(lambda: not is_running(pids[0]) and not is_running(pids[3]))


def test_children_die_with_a_killed_parent(tmp_path: Path, lock: IO[str]) -> None:
    with worker_command(tmp_path, TARGET) as worker:
        _, pids = hold_the_gil(worker, lock)
        worker.process.kill()
        wait_until(lambda: not any(map(is_running, pids)))


def test_the_drain_deadline_kills_the_child_and_returns_its_job(tmp_path: Path, lock: IO[str]) -> None:
    with worker_command(tmp_path, TARGET, "--drain-timeout", "0") as worker:
        execution, pids = hold_the_gil(worker, lock)
        worker.process.terminate()
        assert worker.process.wait(TIMEOUT) == 0
        assert (worker.leader.returned, worker.leader.results) == ([(str(execution), "INTERRUPTED")], [])
        wait_until(lambda: not any(map(is_running, pids)))


def test_sigterm_to_every_process_still_lets_the_job_finish(tmp_path: Path, lock: IO[str]) -> None:
    with worker_command(tmp_path, TARGET) as worker:
        execution, pids = hold_the_gil(worker, lock)
        os.kill(pids[0], signal.SIGTERM)
        worker.process.terminate()
        wait_until(lambda: worker.leader.polls[-1]["draining"])
        lock.close()
        assert worker.result(execution)["action"] == "EXECUTE_SUCCESS"
        assert worker.process.wait(TIMEOUT) == 0


def test_items_inputs_and_returned_steps_work_from_a_child(raftsman_cluster: DevCluster) -> None:
    process_jobs.tracker.start(TIMEOUT)
    try:
        job = JobClient().submit(process_jobs.plan, 4)
        assert job.result(TIMEOUT) == 0 + 1 + 4 + 9
        assert "planning 4" in [line.text for line in job.logs()]
    finally:
        process_jobs.tracker.stop()


SCRIPT = """
import os, raftsman
tracker = raftsman.TaskTracker(pool="processes", concurrency=1, max_jobs_per_child=1)
@tracker.job("parent")
def parent():
    return os.getppid()
"""


@pytest.mark.parametrize("start", ["tracker.run()", "if __name__ == '__main__':\n    tracker.run()"])
def test_a_script_can_use_processes(tmp_path: Path, start: str) -> None:
    (tmp_path / "script.py").write_text(SCRIPT + start, encoding="utf-8")
    with python(tmp_path, "script.py") as worker:
        assert int(worker.run("parent")["result"]) == worker.process.pid
        assert len({poll["identity"] for poll in worker.leader.polls}) == 1


def test_a_child_that_cannot_load_returns_its_job_and_ends_the_worker(tmp_path: Path) -> None:
    (tmp_path / "app.py").write_text(SCRIPT, encoding="utf-8")
    with worker_command(tmp_path, "app:tracker") as worker:
        wait_until(lambda: worker.leader.polls)
        (tmp_path / "app.py").write_text("raise RuntimeError('half deployed')", encoding="utf-8")
        worker.run("parent")
        execution = worker.push("parent")
        assert worker.process.wait(TIMEOUT) == 1
        assert worker.leader.returned == [(str(execution), "DRAINING")]
        assert "a child process cannot load app:tracker" in worker.output() and "half deployed" in worker.output()


def test_a_child_that_is_terminated_while_it_starts_does_not_fail_the_worker(tmp_path: Path) -> None:
    """A supervisor's SIGTERM can reach a new child before it has installed its handlers."""
    terminate = """
import signal, time
if os.path.exists("terminate"):
    while not os.path.exists("assigned"):
        time.sleep(0.02)
    os.remove("terminate")
    signal.signal(signal.SIGTERM, signal.SIG_DFL)
    signal.raise_signal(signal.SIGTERM)
"""
    (tmp_path / "app.py").write_text(SCRIPT + terminate, encoding="utf-8")
    with worker_command(tmp_path, "app:tracker") as worker:
        wait_until(lambda: worker.leader.polls)
        (tmp_path / "terminate").touch()
        worker.run("parent")
        execution = worker.push("parent")
        wait_until(lambda: str(execution) in worker.leader.polls[-1]["running"])
        (tmp_path / "assigned").touch()
        wait_until(lambda: worker.leader.returned or worker.leader.results[1:])
        worker.process.terminate()
        assert worker.process.wait(TIMEOUT) == 0


def test_a_shutdown_waits_for_the_exit_handlers_of_a_recycled_child(tmp_path: Path) -> None:
    """Tracers and log handlers flush their buffers there."""
    handler = """
import atexit, pathlib, time
def flush():
    while "exiting" not in os.listdir():
        time.sleep(0.02)
    time.sleep(0.3)
    pathlib.Path("flushed").touch()
@tracker.job("buffer")
def buffer():
    atexit.register(flush)
"""
    (tmp_path / "app.py").write_text(SCRIPT + handler, encoding="utf-8")
    with worker_command(tmp_path, "app:tracker") as worker:
        worker.run("buffer")
        worker.process.terminate()
        wait_until(lambda: worker.leader.polls[-1]["leave"])
        (tmp_path / "exiting").touch()
        assert worker.process.wait(TIMEOUT) == 0
        assert (tmp_path / "flushed").exists()


def test_a_job_that_children_do_not_see_is_an_error_at_the_start(tmp_path: Path) -> None:
    start = "if __name__ == '__main__':\n    tracker.job('late')(lambda: None)\n    tracker.run()"
    (tmp_path / "script.py").write_text(SCRIPT + start, encoding="utf-8")
    with python(tmp_path, "script.py") as worker:
        assert worker.process.wait(TIMEOUT) == 1
        assert "does not register late" in worker.output() and not worker.leader.polls


def test_a_tracker_that_cannot_be_imported_is_an_error() -> None:
    local = TaskTracker(pool="processes")
    local.job("k")(lambda: None)
    with pytest.raises(WorkerSetupError, match="not a global variable"):
        local.start()


@pytest.mark.parametrize(
    "settings", [{"pool": "fork"}, {"max_jobs_per_child": 0}, {"max_memory_per_child": 200_000}, {"max_memory_per_child": "much"}]
)
def test_invalid_settings_are_rejected(settings: dict[str, Any]) -> None:
    with pytest.raises(ValueError, match=f"invalid {next(iter(settings))}"):
        TaskTracker(**settings)


def test_a_child_reads_checkpoints_and_survives_parking(worker: Worker) -> None:
    with worker.leader.changed:
        execution = worker.push("resume", has_checkpoints=True)
        stored = [{"name": "stored", "kind": "RESULT", "value": 4}]
        worker.leader.scripted["read"] = [{"execution": str(execution), "checkpoints": stored}]
        worker.leader.scripted["write"] = [{"execution": str(execution), "park": True}]
    assert worker.result(execution)["action"] == "EXECUTE_LATER"
    assert {"execution": str(execution), "done": 4, "total": 9} in worker.leader.progress
    assert is_running(int(worker.lines(execution)[0]))


def test_a_job_in_a_child_sees_the_drain(tmp_path: Path) -> None:
    with worker_command(tmp_path, TARGET) as worker:
        execution = worker.push("until_draining")
        wait_until(lambda: "draining: False" in worker.lines(execution))
        worker.process.send_signal(signal.SIGTERM)
        assert worker.result(execution)["result"] == "false"
