"""Tests of the start and stop hooks."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from raftsman import TaskTracker
from workers import TIMEOUT, worker_command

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
