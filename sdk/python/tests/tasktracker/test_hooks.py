"""Tests of the start and stop hooks."""

from __future__ import annotations

import contextlib
import re
import threading
import urllib.error
import urllib.request
from collections.abc import AsyncIterator, Iterator
from pathlib import Path

import pytest

from jobtracker import Leader, jobtracker
from python_kit import wait_until
from raftsman import Access, NotApplied, TaskTracker
from workers import TIMEOUT, Worker, worker_command

GUIDE = (Path(__file__).parents[2] / "docs/workers.md").read_text(encoding="utf-8")
APP = "import asyncio, os\nfrom raftsman import TaskTracker\n" + re.findall(r"```python\n(.*?)```", GUIDE, re.DOTALL)[0]
APP += """
@tracker.on_process_start
async def connect():
    resources["loop"] = asyncio.get_running_loop()
    resources["log"].write("start ")
@tracker.on_process_stop
async def disconnect():
    resources["log"].write("stop")
@tracker.on_process_stop
def broken():
    raise OSError("no paper")
@tracker.job("write")
async def write():
    assert resources["loop"] is asyncio.get_running_loop()
    resources["log"].write("job ")
    return os.getpid()
"""


@pytest.mark.parametrize(
    ("pool", "logs"), [("threads", ["start job job job stop"]), ("processes", ["start job job stop", "start job stop"])]
)
def test_hooks_surround_the_jobs_of_each_process(tmp_path: Path, pool: str, logs: list[str]) -> None:
    (tmp_path / "app.py").write_text(APP, encoding="utf-8")
    with worker_command(tmp_path, "app:tracker", "--pool", pool, "--concurrency", "1", "--max-jobs-per-child", "2") as worker:
        pids = dict.fromkeys(worker.run("write")["result"] for _ in range(3))
        worker.process.terminate()
        assert worker.process.wait(TIMEOUT) == 0
        assert worker.output().count("the stop hook broken failed: OSError: no paper") == len(logs)
    assert [(tmp_path / f"reports-{pid}.log").read_text(encoding="utf-8") for pid in pids] == logs
    assert len(list(tmp_path.glob("reports-*"))) == len(logs)


@pytest.mark.parametrize("pool", ["threads", "processes"])
def test_a_failed_start_hook_ends_the_worker_before_it_polls(tmp_path: Path, pool: str) -> None:
    (tmp_path / "app.py").write_text(APP + "tracker.on_process_start(broken)", encoding="utf-8")
    with worker_command(tmp_path, "app:tracker", "--pool", pool, "--concurrency", "1") as worker:
        assert worker.process.wait(TIMEOUT) == 1
        assert re.search("error: .*the start hook broken failed: OSError: no paper", worker.output())
        assert not worker.leader.polls


def test_a_hook_with_arguments_is_rejected() -> None:
    with pytest.raises(TypeError, match="use a function without arguments"):
        TaskTracker().on_process_stop(len)  # type: ignore[type-var]


HANGING_APP = """
import os, time
from raftsman import Access, TaskTracker
tracker = TaskTracker("a")
tracker.job("pid")(lambda: os.getpid())
@tracker.on_process_start
def connect():
    while os.path.exists("hang"):
        time.sleep(0.02)
"""
HEALTH = ("--health-host", "127.0.0.1", "--health-port", "0")


def readiness_problem(worker: Worker) -> str:
    port = wait_until(lambda: re.search(r"/livez on port (\d+)", worker.output()))[1]
    try:
        urllib.request.urlopen(f"http://127.0.0.1:{port}/readyz", timeout=TIMEOUT).close()
    except urllib.error.HTTPError as error:
        return error.read().decode()
    return ""


@pytest.fixture
def other_cluster() -> Iterator[str]:
    with jobtracker(Leader("60s").respond) as server:
        yield server.address


@pytest.mark.parametrize("target", ["app:tracker", "app:tracker,app:other"])
def test_a_worker_takes_no_jobs_while_its_new_child_hangs(tmp_path: Path, other_cluster: str, target: str) -> None:
    other = f"other = TaskTracker('b', access=Access({other_cluster!r}))\nother.job('k')(lambda: None)"
    (tmp_path / "app.py").write_text(HANGING_APP + other, encoding="utf-8")
    options = ("--pool", "processes", "--concurrency", "1", "--max-jobs-per-child", "1", *HEALTH)
    with worker_command(tmp_path, target, *options) as worker:
        leader = worker.leader
        wait_until(lambda: not readiness_problem(worker))
        (tmp_path / "hang").touch()
        worker.run("pid")
        execution = worker.push("pid", run_timeout="400ms")
        wait_until(lambda: leader.returned or leader.results[1:])
        assert (str(execution), "NO_SLOT") in leader.returned and not leader.results[1:]
        leader._stop_working_after = "1s"
        wait_until(lambda: "the start hook connect" in readiness_problem(worker) and "the start hook connect" in worker.output())
        wait_until(lambda: all(poll.get("full") for poll in leader.polls[-4:]))
        leader._stop_working_after, polls = "60s", len(leader.polls)
        (tmp_path / "hang").unlink()
        wait_until(lambda: leader.polls[polls + 4 :] and not any(poll.get("full") for poll in leader.polls[-4:]))
        assert worker.run("pid")["action"] == "EXECUTE_SUCCESS"
        wait_until(lambda: not readiness_problem(worker))


def test_the_other_children_work_while_one_hangs(tmp_path: Path) -> None:
    app = HANGING_APP + 'tracker.job("crash")(lambda: os._exit(1))'
    (tmp_path / "app.py").write_text(app, encoding="utf-8")
    with worker_command(tmp_path, "app:tracker", "--pool", "processes", "--concurrency", "2", *HEALTH) as worker:
        wait_until(lambda: worker.leader.polls)
        (tmp_path / "hang").touch()
        worker.run("crash")
        assert len({worker.run("pid")["result"] for _ in range(3)}) == 1
        worker.leader._stop_working_after = "1s"
        wait_until(lambda: worker.leader.polls[-1]["capacity"] == 1 and not readiness_problem(worker))


@pytest.mark.parametrize("pool", ["threads", "processes"])
def test_sigterm_ends_a_worker_whose_start_hook_hangs(tmp_path: Path, pool: str) -> None:
    (tmp_path / "app.py").write_text(HANGING_APP, encoding="utf-8")
    (tmp_path / "hang").touch()
    with worker_command(tmp_path, "app:tracker", "--pool", pool, "--concurrency", "1", "--drain-timeout", "0", *HEALTH) as worker:
        wait_until(lambda: "the start hook connect" in readiness_problem(worker))
        worker.process.terminate()
        assert worker.process.wait(TIMEOUT) == 0
        assert "the start hook connect" in worker.output()


def test_a_start_that_times_out_before_the_sessions_exist_returns(monkeypatch: pytest.MonkeyPatch) -> None:
    with jobtracker(Leader().respond) as server:
        tracker, has_drained = TaskTracker(access=Access(server.address)), threading.Event()
        tracker.job("k")(lambda: None)
        drain = tracker._drain

        def drain_and_continue(timeout: float | None) -> None:
            drain(timeout)
            has_drained.set()

        def start() -> None:
            with contextlib.suppress(NotApplied):
                tracker.start(0)

        monkeypatch.setattr(tracker, "_drain", drain_and_continue)
        monkeypatch.setattr(tracker, "_resolve_functions", has_drained.wait)
        starting = threading.Thread(target=start, daemon=True)
        starting.start()
        wait_until(lambda: not starting.is_alive())
        tracker.start(TIMEOUT)
        wait_until(lambda: tracker.healthy)
        tracker.stop()


CONTEXT_APP = """
import contextvars, decimal
from raftsman import TaskTracker
tracker = TaskTracker(concurrency=1)
tenant, region = contextvars.ContextVar("tenant", default=""), contextvars.ContextVar("region", default="")
@tracker.on_process_start
def set_tenant():
    tenant.set("acme")
    decimal.getcontext().prec = 50
@tracker.on_process_start
async def set_region():
    region.set("eu")
@tracker.job("sync")
def swap():
    seen = [tenant.get(), region.get(), decimal.getcontext().prec]
    tenant.set("other")
    decimal.getcontext().prec = 5
    return seen
@tracker.job("async")
async def swap_async():
    return swap()
"""


@pytest.mark.parametrize("pool", ["threads", "processes"])
def test_each_job_starts_with_the_context_of_the_hooks(tmp_path: Path, pool: str) -> None:
    (tmp_path / "app.py").write_text(CONTEXT_APP, encoding="utf-8")
    with worker_command(tmp_path, "app:tracker", "--pool", pool) as worker:
        assert [worker.run(kind)["result"] for kind in ("sync", "async") * 2] == ['["acme","eu",50]'] * 4


def test_a_start_hook_that_yields_continues_at_the_stop(other_cluster: str) -> None:
    tracker, events = TaskTracker(access=Access(other_cluster)), []
    tracker.job("k")(print)

    def plain() -> Iterator[None]:
        events.append("open")
        yield
        events.append("close")

    async def awaited() -> AsyncIterator[None]:
        events.append("connect")
        yield
        events.append("disconnect")

    for hook in (plain, awaited, contextlib.contextmanager(plain), contextlib.asynccontextmanager(awaited)):
        tracker.on_process_start(hook)
    with tracker:
        assert events == ["open", "connect"] * 2
    assert events[4:] == ["disconnect", "close"] * 2
