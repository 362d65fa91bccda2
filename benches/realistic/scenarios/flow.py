"""Jobs that are due at once, submitted while TaskTrackers run them."""

import asyncio
from dataclasses import dataclass, field

from ..driver import Driver, RunOptions
from ..figures import Figures, costs_per_job, start_delays
from ..submitter import Jobs, Submitter, submit_at_rate
from ..tasktracker import Behaviour, Fleet
from .base import Scenario


@dataclass(frozen=True)
class Flow(Scenario):
    """Submits as fast as the cluster and the window allow."""

    count: int
    jobs: Jobs = field(default_factory=Jobs)
    submitter: Submitter = field(default_factory=Submitter)
    tasktrackers: int = 4
    behaviour: Behaviour = field(default_factory=lambda: Behaviour(slots=512))
    #: The measurement continues for this long after the last job, to include flushes and retention cleanup.
    settle_seconds: float = 0

    async def run(self, driver: Driver) -> Figures:
        fleet, count = Fleet(driver), driver.scaled(self.count)
        for number in range(self.tasktrackers):
            fleet.add(f"g{number % self.jobs.groups}", self.behaviour)
        await fleet.wait_until_connected()
        before = await driver.usage()
        await self.submitter.submit(driver, self.jobs.make, count, fleet)
        await fleet.wait_for_jobs(count)
        await asyncio.sleep(self.settle_seconds)
        return costs_per_job(fleet, before, await driver.usage()) | start_delays(fleet)


class WriteAmplification(Flow):
    """A flow that also relates the bytes that a node writes to the size of the payloads."""

    def measure(self, options: RunOptions) -> Figures:
        figures = super().measure(options)
        if not figures["written_bytes"]:
            raise RuntimeError("Linux reports no disk writes; set TMPDIR to a folder on a disk")
        return figures | {"written_per_payload_byte": figures["written_bytes"] / self.jobs.payload_bytes}


@dataclass(frozen=True)
class SteadyRate(Scenario):
    """Submits single jobs at a fixed rate."""

    jobs_per_second: int
    seconds: int

    async def run(self, driver: Driver) -> Figures:
        fleet, count = Fleet(driver), driver.scaled(self.jobs_per_second * self.seconds)
        fleet.add("g0", Behaviour(slots=128))
        await fleet.wait_until_connected()
        before = await driver.usage()
        await submit_at_rate(driver, Jobs(random_ids=True), count, self.jobs_per_second)
        await fleet.wait_for_jobs(count)
        return costs_per_job(fleet, before, await driver.usage()) | start_delays(fleet)
