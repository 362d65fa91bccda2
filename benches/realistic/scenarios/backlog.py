"""Draining a backlog beside a ready run that has lost TaskTrackers. Two losses make it a suspected poison job."""

from dataclasses import dataclass

from ..connection import Connection
from ..driver import Driver
from ..figures import Figures, costs_per_job
from ..submitter import Jobs, Submitter
from ..tasktracker import Behaviour, Fleet
from .base import Scenario

#: Only the start of the backlog is measured, because the cost of interest grows with its length.
MEASURED_JOBS = 5000
TASKTRACKERS = 32


@dataclass(frozen=True)
class Backlog(Scenario):
    count: int
    losses: int

    async def run(self, driver: Driver) -> Figures:
        connection, fleet, count = driver.connect(), Fleet(driver), driver.scaled(self.count)
        await connection.post("/v1/jobs", {"task_id": "odd", "node_group": "g0", "kind": "odd"})
        for number in range(self.losses):
            await take_and_abandon(connection, f"gone{number}")
        await connection.post("/v1/groups/g0/pause", {})
        await Submitter().submit(driver, Jobs().make, count)
        for _ in range(TASKTRACKERS):
            fleet.add("g0", Behaviour(slots=16, kinds=("k0",)))
        await fleet.wait_until_connected()
        before = await driver.usage()
        await connection.post("/v1/groups/g0/resume", {})
        await fleet.wait_for_jobs(min(count, driver.scaled(MEASURED_JOBS)), timeout_seconds=8)
        return costs_per_job(fleet, before, await driver.usage())


async def take_and_abandon(connection: Connection, identity: str) -> None:
    session = {"node_group": "g0", "identity": identity, "start_number": 1, "kinds": ["odd"]}
    while not (jobs := (await connection.post("/v1/poll", session)).get("jobs")):
        pass
    await connection.post("/v1/poll", {**session, "running": [jobs[0]["execution"]], "leave": True})
