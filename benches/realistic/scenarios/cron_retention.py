"""Cron jobs that each run every second, while retention cleanup purges their runs at the same rate."""

import asyncio
import statistics
import time
from dataclasses import dataclass

from ..connection import Connection
from ..driver import SCHEDULE_RUNS_MIN, Driver
from ..figures import Figures, costs_per_job
from ..submitter import Jobs, Submitter
from ..tasktracker import Behaviour, Fleet
from .base import Scenario

TASKTRACKERS = 4
#: Cleanup runs every ten seconds. By this time, it has purged runs that were neither retained nor among the latest of their schedule.
WARM_UP_SECONDS = 40
#: A multiple of the interval of cleanup, so that every measurement includes it equally often.
MEASURED_SECONDS = 30
#: If a smaller share of the occurrences ran, the cluster has not kept up with the rate.
COMPLETED_SHARE_MIN = 0.9
#: Cleanup works in steps, so the purged runs only approximate the completed ones.
PURGED_SHARE_MIN = 0.5
#: The number of schedules whose history is read.
SAMPLES = 10


@dataclass(frozen=True)
class History:
    """The finished runs that one schedule has."""

    purged: int
    retained: int


@dataclass(frozen=True)
class CronRetention(Scenario):
    runs_per_second: int
    #: `finished_runs_max` allows this many runs of each schedule.
    retained_per_schedule: int

    async def run(self, driver: Driver) -> Figures:
        fleet, schedules, connection = Fleet(driver), driver.scaled(self.runs_per_second), driver.connect()
        await driver.set_limits({"finished_runs_max": schedules * self.retained_per_schedule})
        for _ in range(TASKTRACKERS):
            fleet.add("g0", Behaviour(slots=512))
        await fleet.wait_until_connected()
        # By default, a stall of the host would skip occurrences, and the two binaries would do different work.
        jobs = Jobs(more_fields={"cron": {"expression": "* * * * * ?"}, "rely_on_previous_cycle": False})
        await Submitter().submit(driver, jobs.make, schedules)
        samples = [jobs.make(number)["task_id"] for number in range(0, schedules, max(1, schedules // SAMPLES))]

        # The readings are taken late in a second, when its runs have finished.
        began = int(time.time()) + WARM_UP_SECONDS + 0.9
        await asyncio.sleep(began - 1 - time.time())
        first = [await read_history(connection, task_id) for task_id in samples]
        await asyncio.sleep(began - time.time())
        before, completed_before = await driver.usage(), fleet.completions
        await asyncio.sleep(began + MEASURED_SECONDS - time.time())
        after, completed = await driver.usage(), fleet.completions - completed_before
        last = [await read_history(connection, task_id) for task_id in samples]

        if completed < (due := schedules * MEASURED_SECONDS) * COMPLETED_SHARE_MIN:
            raise RuntimeError(f"only {completed} of {due} occurrences ran; lower --scale, or use an idle host")
        purged = [new.purged - old.purged for old, new in zip(first, last, strict=True)]
        if min(purged) < MEASURED_SECONDS * PURGED_SHARE_MIN:
            raise RuntimeError(f"cleanup purged only {min(purged)} runs of a schedule in {MEASURED_SECONDS} s")
        if (retained := min(history.retained for history in first + last)) < SCHEDULE_RUNS_MIN:
            raise RuntimeError(f"a schedule has only {retained} runs, although schedule_runs_min is {SCHEDULE_RUNS_MIN}")
        history = {"purged_per_schedule": statistics.mean(purged), "retained_per_schedule_min": retained}
        return costs_per_job(fleet, before, after, completed) | history


async def read_history(connection: Connection, task_id: str) -> History:
    """Runs are numbered from 0 and purged in order, so the number of the oldest one is also the count of those purged."""
    runs = (await connection.get(f"/v1/groups/g0/tasks/{task_id}/runs", page_size=1000))["runs"]
    if not runs:
        raise RuntimeError(f"the schedule {task_id} has no runs")
    return History(purged=int(runs[0]["run_id"].rpartition("/")[2]), retained=sum("end_time" in run for run in runs))
