"""Cron jobs that are all due in the same second, and one timer of another group that is due 1 ms later."""

import asyncio
import time
from dataclasses import dataclass, replace

from ..driver import Driver
from ..figures import Figures, costs_per_job, start_delays
from ..submitter import Jobs, Submitter
from ..tasktracker import Behaviour, Fleet
from ..values import format_time
from .base import Scenario

TASKTRACKERS = 4
BATCH_BYTES_MAX = 1 << 20
#: A cautious estimate for empty payloads. It places the burst after the last submit.
SUBMITS_PER_SECOND = 15_000


@dataclass(frozen=True)
class CronBurst(Scenario):
    count: int
    payload_bytes: int = 200

    async def run(self, driver: Driver) -> Figures:
        burst, other, count = Fleet(driver), Fleet(driver), driver.scaled(self.count)
        for _ in range(TASKTRACKERS):
            burst.add("g0", Behaviour(slots=1024))
        other.add("other", Behaviour(slots=1))
        due = await self._schedule(driver, count)
        await asyncio.sleep(due - 0.2 - time.time())
        before = replace(await driver.usage(), epoch_seconds=due)
        if time.time() >= due:
            raise RuntimeError("the log index was read after the burst began; the host is too busy")
        await burst.wait_for_jobs(count)
        await other.wait_for_jobs(1)
        timer = {"timer_wait_entries": other.log_indexes[0] - before.last_log_index, "timer_delay_ms": other.delays_ms[0]}
        return timer | costs_per_job(burst, before, await driver.usage()) | start_delays(burst)

    async def _schedule(self, driver: Driver, count: int) -> int:
        """Submits the cron jobs and the timer, and returns the second in which they are due."""
        submit_seconds = count * (1 + self.payload_bytes / 2000) / SUBMITS_PER_SECOND
        due = int(time.time() + 4 + driver.options.timeout_scale * submit_seconds)
        clock = time.gmtime(due)
        cron = {"expression": f"{clock.tm_sec} {clock.tm_min} {clock.tm_hour} * * ?"}
        jobs = Jobs(payload_bytes=self.payload_bytes, random_ids=True, more_fields={"cron": cron})
        await Submitter(batch=min(500, BATCH_BYTES_MAX // self.payload_bytes)).submit(driver, jobs.make, count)
        timer = {"task_id": "t", "node_group": "other", "kind": "k", "trigger_time": format_time(due + 0.0015)}
        await driver.connect().post("/v1/jobs", timer)
        if time.time() > due - 0.5:
            raise RuntimeError("the cron jobs were not submitted before they were due; raise --timeout-scale")
        return due
