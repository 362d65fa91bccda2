"""How a cluster copes with a hanging disk, slow disks, a killed leader and a stopped member."""

import asyncio
import time
from dataclasses import dataclass

from python_harness.sync_delay import HANGS_MS
from python_kit import read_log

from ..driver import Driver
from ..figures import Figures
from ..probes import Probes
from ..submitter import Jobs
from .base import Scenario

#: Together, these batches fill the default write buffers several times.
FILL_BATCHES, FILL_BATCH_JOBS = 400, 500


@dataclass(frozen=True)
class HangingDisk(Scenario):
    """The leader's state hangs, and optionally its log. Batches of other jobs fill the write buffers, which blocks the leader."""

    log_hangs: bool

    async def run(self, driver: Driver) -> Figures:
        probes = Probes(driver)
        await probes.start()
        await driver.find_leader()
        began = time.monotonic()
        driver.cluster.disks[driver.leader].set(log_ms=HANGS_MS if self.log_hangs else 0, state_ms=HANGS_MS)
        driver.spawn(fill_write_buffers(driver))
        return await measure_failover(driver, probes, began)


@dataclass(frozen=True)
class KilledLeader(Scenario):
    #: The time that is added to every sync of every node. It needs `delays_syncs`.
    sync_ms: int = 0

    async def run(self, driver: Driver) -> Figures:
        probes = Probes(driver)
        await probes.start()
        for disk in driver.cluster.disks:
            disk.set(log_ms=self.sync_ms, state_ms=self.sync_ms)
        # The cluster first works on the slow disks for a few syncs.
        await probes.first_start_after(time.monotonic() + 5 * self.sync_ms / 1000)
        await driver.find_leader()
        began = time.monotonic()
        await asyncio.to_thread(driver.cluster.kill, driver.leader)
        return await measure_failover(driver, probes, began)


@dataclass(frozen=True)
class StoppedMember(Scenario):
    """Counts what the other two nodes of an idle cluster log, from the moment at which a follower is killed."""

    seconds: int

    async def run(self, driver: Driver) -> Figures:
        def lines() -> int:
            return sum(read_log(driver.cluster.folder / f"{node.name}.log").count("\n") for node in driver.cluster.nodes)

        # The messages about the new cluster end within this time.
        await asyncio.sleep(3)
        await driver.find_leader()
        before, seconds = lines(), driver.scaled(self.seconds)
        driver.cluster.kill(driver.followers[0])
        await asyncio.sleep(seconds)
        driver.cluster.processes.check_running()
        return {"log_lines_per_minute": (lines() - before) * 60 / seconds}


async def fill_write_buffers(driver: Driver) -> None:
    connection, leader, jobs = driver.connect(), driver.leader, Jobs(random_ids=True)
    for _ in range(FILL_BATCHES):
        if driver.leader != leader:
            return
        await connection.post("/v1/jobs/batch", {"jobs": [jobs.make(number) for number in range(FILL_BATCH_JOBS)]})


async def measure_failover(driver: Driver, probes: Probes, began: float) -> Figures:
    """Waits until another node leads and jobs start again."""
    await driver.find_leader(among=driver.followers)
    elected = time.monotonic()
    # A job that the old leader dispatched can still start just after the election.
    resumed = await probes.first_start_after(elected + 0.2)
    return {
        "job_gap_ms": probes.longest_gap_ms(began, resumed),
        "new_leader_ms": (elected - began) * 1000,
        "term": (await driver.metrics(driver.leader))["raftsman_raft_term"],
    }
