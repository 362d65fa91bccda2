"""The time from SIGSTOP of the leader until another node leads, and until that node starts a job."""

import asyncio
import signal
import statistics
import time
import uuid

from ..driver import Driver
from ..figures import Figures
from ..tasktracker import Behaviour, Fleet
from .base import Scenario

ROUNDS = 3


class FrozenLeader(Scenario):
    async def run(self, driver: Driver) -> Figures:
        rounds = [await freeze_once(driver, f"g{number}") for number in range(ROUNDS)]
        starts_ms = [start_ms for _, start_ms in rounds]
        return {
            "job_start_ms": statistics.median(starts_ms),
            "job_start_min_ms": min(starts_ms),
            "job_start_max_ms": max(starts_ms),
            "new_leader_ms": statistics.median(leader_ms for leader_ms, _ in rounds),
        }


async def freeze_once(driver: Driver, group: str) -> tuple[float, float]:
    """Returns the milliseconds until there is a new leader, and until a job that the frozen one acknowledged has started."""
    await driver.find_leader()
    await driver.connect().post("/v1/jobs", {"task_id": uuid.uuid4().hex, "node_group": group, "kind": "k"})
    await asyncio.sleep(0.3)
    frozen, began = driver.cluster.jobtrackers[driver.leader], time.time()
    frozen.send_signal(signal.SIGSTOP)
    await driver.find_leader(among=driver.followers)
    leader_ms = (time.time() - began) * 1000
    # This TaskTracker connects to the new leader directly, so the time that an SDK needs to find it is not included.
    fleet = Fleet(driver)
    fleet.add(group, Behaviour(slots=1))
    await fleet.wait_for_jobs(1)
    frozen.send_signal(signal.SIGCONT)
    await asyncio.sleep(0.5)
    return leader_ms, (fleet.last_start_epoch_seconds - began) * 1000
