"""Async jobs under synchronous decorators."""

from pathlib import Path

import pytest

from workers import worker_command

JOBS = """
import asyncio
import functools

from raftsman import Failed, TaskTracker

tracker = TaskTracker("trade")


@tracker.job("plain")
async def work(action: str) -> int:
    if action == "fail":
        raise Failed("no such order")
    if action == "hang":
        await asyncio.Event().wait()
    return id(asyncio.get_running_loop())


tracker.job("returns the coroutine")(functools.wraps(work)(lambda action: work(action)))
tracker.job("lambda")(lambda action: work(action))
tracker.job("runs the coroutine")(functools.wraps(work)(lambda action: asyncio.run(work(action))))
"""


@pytest.mark.parametrize("pool", ["threads", "processes"])
@pytest.mark.parametrize("kind", ["returns the coroutine", "lambda"])
def test_a_returned_coroutine_runs_like_an_async_job(tmp_path: Path, pool: str, kind: str) -> None:
    (tmp_path / "decorated.py").write_text(JOBS)
    with worker_command(tmp_path, "decorated:tracker", "--pool", pool, "--concurrency", "1") as worker:
        assert worker.run(kind, "succeed").get("result") == worker.run("plain", "succeed")["result"]
        assert worker.run("runs the coroutine", "succeed")["action"] == "EXECUTE_SUCCESS"
        assert worker.run(kind, "fail")["error"] == "no such order"
        hanging = worker.push(kind, "hang", run_timeout="1s")
        assert worker.result(hanging)["error"].startswith("ran longer than its run timeout\nStack")
