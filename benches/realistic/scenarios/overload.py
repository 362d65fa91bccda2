"""Full load for a long time, during which the leader must not change and history must stay within its size limit."""

import asyncio
import time
from dataclasses import dataclass, replace

from ..driver import Driver, RunOptions
from ..figures import Figures
from ..submitter import Jobs, Submitter
from ..tasktracker import Behaviour, Fleet
from .base import TIME_LIMIT_SECONDS, Scenario

#: The jobs of one round, how they are submitted, and their number. All three kinds run at the same time.
LOADS = (
    (Jobs(payload_bytes=2048, random_ids=True), Submitter(batch=1, callers=64), 2000),
    (Jobs(random_ids=True), Submitter(), 10_000),
    (Jobs(payload_bytes=65_536, random_ids=True), Submitter(batch=16, window=200), 400),
)


@dataclass(frozen=True)
class Overload(Scenario):
    seconds: int

    def measure(self, options: RunOptions) -> Figures:
        extension = self.seconds * options.scale / TIME_LIMIT_SECONDS
        return super().measure(replace(options, timeout_scale=options.timeout_scale + extension))

    async def run(self, driver: Driver) -> Figures:
        before, end = await driver.usage(), time.monotonic() + driver.scaled(self.seconds)
        jobs = await asyncio.gather(*(keep_busy(driver, f"load{number}", load, end) for number, load in enumerate(LOADS)))
        after, metrics = await driver.usage(), await driver.metrics(driver.followers[0])
        return {
            "elections": after.term - before.term,
            "jobs": sum(jobs),
            "jobs_per_second": sum(jobs) / (after.epoch_seconds - before.epoch_seconds),
            "finished_mib": metrics.get("raftsman_finished_bytes", 0) / 2**20,
            "files_mib": metrics["raftsman_rocksdb_sst_bytes"] / 2**20,
        }


async def keep_busy(driver: Driver, group: str, load: tuple[Jobs, Submitter, int], end: float) -> int:
    """Runs rounds of jobs in one node group until `end`, and returns the number of jobs."""
    (jobs, submitter, count), fleet, total = load, Fleet(driver), 0
    for _ in range(4):
        fleet.add(group, Behaviour(slots=64, log_lines=5 if submitter.batch == 1 else 0))
    while time.monotonic() < end:
        await submitter.submit(driver, lambda number: jobs.make(number) | {"node_group": group}, count, fleet)
        await fleet.wait_for_jobs(count)
        total += count
        # Each round is counted from zero.
        for records in (fleet.succeeded, fleet.delays_ms, fleet.log_indexes):
            records.clear()
    return total
