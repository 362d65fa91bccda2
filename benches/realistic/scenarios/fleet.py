"""The cost of jobs that are dispatched among idle TaskTrackers."""

import asyncio
from dataclasses import dataclass, replace

from ..driver import Driver, RunOptions
from ..figures import Figures, costs_per_job, start_delays
from ..submitter import Jobs
from ..tasktracker import Behaviour, Fleet
from .base import Scenario

#: Long polls keep the idle TaskTrackers' own cost out of the cost of a job.
LONG_POLLS = ("scheduler.session_heartbeat=60s", "scheduler.stop_working_after=180s", "scheduler.reclaim_after=200s")
SERIAL_JOBS = 300
SLOTS = 4


@dataclass(frozen=True, kw_only=True)
class SerialJobs(Scenario):
    """Runs one job at a time in group g0, so that no two jobs share a log entry."""

    #: The number of TaskTrackers besides the one that g0 always has.
    idle: int
    kinds: int
    idle_group: str = "g0"
    settings: tuple[str, ...] = LONG_POLLS

    async def run(self, driver: Driver) -> Figures:
        fleet, connection = await self._start_fleet(driver), driver.connect()
        await asyncio.sleep(0.3)
        before, jobs = await driver.usage(), Jobs(kinds=self.kinds, random_ids=True)
        for number in range(driver.scaled(SERIAL_JOBS)):
            await connection.post("/v1/jobs", jobs.make(number))
            await fleet.wait_for_jobs(number + 1, interval_seconds=0.001)
        return costs_per_job(fleet, before, await driver.usage()) | start_delays(fleet)

    async def _start_fleet(self, driver: Driver) -> Fleet:
        fleet, kinds = Fleet(driver), tuple(f"k{number}" for number in range(self.kinds))
        fleet.add("g0", Behaviour(SLOTS, kinds))
        for number in range(self.idle):
            fleet.add(self.idle_group, Behaviour(SLOTS, kinds))
            # The pauses keep the connections from overflowing the listen queue.
            await asyncio.sleep(0.02 if number % 50 == 0 else 0)
        # A poll may stay open for a minute, so only the leader's count shows when all are connected.
        while (await driver.metrics(driver.leader)).get('raftsman_tasktrackers{state="online"}', 0) < fleet.size:
            await asyncio.sleep(0.1)
        return fleet


class FleetRatio(SerialJobs):
    """Compares the leader's CPU time per job with that in a second cluster, whose idle TaskTrackers are in another group."""

    def measure(self, options: RunOptions) -> Figures:
        same = super().measure(options)
        other = Scenario.measure(replace(self, idle_group="other"), options)
        return {
            "leader_cpu_ratio": same["leader_cpu_us"] / other["leader_cpu_us"],
            "same_group_leader_cpu_us": same["leader_cpu_us"],
            "other_group_leader_cpu_us": other["leader_cpu_us"],
            "jobs": same["jobs"],
            "elections": same["elections"] + other["elections"],
        }
