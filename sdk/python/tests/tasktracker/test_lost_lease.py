"""A lost lease in each kind of pool. The conformance suite has the rules for synchronous jobs in threads."""

from __future__ import annotations

from pathlib import Path

import pytest

from python_kit import wait_until
from workers import worker_command

JOBS = """
import asyncio, time
from pathlib import Path
from raftsman import JobContext, TaskTracker

tracker = TaskTracker("g", concurrency=3)

@tracker.job("pay", at_most_once=True)
async def pay(ctx: JobContext) -> bool:
    Path("paying").touch()
    while not Path("released").exists():
        await asyncio.sleep(0.01)
    return ctx.cancelled

@tracker.job("rows", interrupt=False)
def rows(ctx: JobContext) -> None:
    Path("importing").touch()
    while not ctx.cancelled:
        time.sleep(0.01)
    Path("stopped").touch()

@tracker.job("report", interrupt=False)
def report(ctx: JobContext) -> int:
    Path("reporting").touch()
    while not Path("released").exists():
        time.sleep(0.01)
    return ctx.fencing_token
"""


@pytest.mark.parametrize("pool", ["threads", "processes"])
def test_a_lost_lease_neither_skips_nor_repeats_work(tmp_path: Path, pool: str) -> None:
    (tmp_path / "shop.py").write_text(JOBS)
    with worker_command(tmp_path, "shop:tracker", "--pool", pool) as worker:
        leader = worker.leader
        pay, rows, report = worker.push("pay"), worker.push("rows"), worker.push("report")
        wait_until(lambda: all((tmp_path / name).exists() for name in ("paying", "importing", "reporting")))
        leader._stop_working_after, polls = "1s", len(leader.polls)
        leader.wait(lambda: len(leader.polls) > polls + 1)
        leader.is_unreachable = True
        wait_until((tmp_path / "stopped").exists)
        leader._stop_working_after, leader.is_unreachable = "60s", False
        assert leader.wait(lambda: leader.returned) == [(str(rows), "INTERRUPTED")]
        leader.stale.add(str(report))
        again = worker.push("report", run_id=f"{report}.0/0")
        leader.wait(lambda: str(again) in leader.polls[-1]["running"])
        (tmp_path / "released").touch()
        assert (worker.result(pay)["result"], worker.result(again)["result"]) == ("false", str(report))
