"""The site of all voters is lost under load, and the cluster is recovered on a learner in a second site."""

import asyncio
import itertools
import signal
import time
from dataclasses import dataclass

from python_harness.cluster import ClusterOptions

from ..connection import Connection
from ..driver import Driver
from ..figures import Figures
from ..submitter import Jobs, Submitter
from .base import Scenario

LEARNER = 3
LOAD_SECONDS = 3
CALLERS = 8


@dataclass(frozen=True)
class LostSite(Scenario):
    #: The jobs that the cluster holds before the load begins.
    stored_jobs: int

    def cluster_options(self) -> ClusterOptions:
        return ClusterOptions(nodes=LEARNER + 1, learners=1, round_trip_ms=self.round_trip_ms)

    async def run(self, driver: Driver) -> Figures:
        await Submitter().submit(driver, Jobs().make, driver.scaled(self.stored_jobs))
        acknowledged = await submit_until_the_site_is_lost(driver)
        lost_at = time.monotonic()
        cluster, learner = driver.cluster, driver.cluster.jobtrackers[LEARNER]
        learner.send_signal(signal.SIGTERM)
        cluster.processes.wait_for_exit(learner)
        recover = ("cluster", "recover", "--data-dir", cluster.folder / cluster.nodes[LEARNER].name)
        cluster.local_command(*recover, "--yes", cluster.local_command(*recover)["cluster_id"])
        cluster.jobtrackers[LEARNER] = cluster.start_node(LEARNER)
        cluster.processes.wait_for_port(cluster.nodes[LEARNER].client_port)
        await driver.find_leader(among=[LEARNER])
        connection = driver.connect()
        await connection.post("/v1/jobs", {"task_id": "first", "node_group": "load", "kind": "k"})
        recovery_ms = (time.monotonic() - lost_at) * 1000
        lost = [at for at, job in acknowledged if (await connection.request("GET", f"/v1/jobs/{job}"))[0] == 404]
        return {
            "recovery_ms": recovery_ms,
            "jobs_per_second": len(acknowledged) / LOAD_SECONDS,
            "lost_jobs": len(lost),
            "lost_ms": (acknowledged[-1][0] - min(lost)) * 1000 if lost else 0,
        }


async def submit_until_the_site_is_lost(driver: Driver) -> list[tuple[float, str]]:
    """Returns the time and the job id of each acknowledged submit. The bytes on their way to the learner are lost too."""
    acknowledged: list[tuple[float, str]] = []
    numbers = itertools.count()

    async def submit_repeatedly(connection: Connection) -> None:
        for number in numbers:
            response = await connection.post("/v1/jobs", {"task_id": f"load-{number}", "node_group": "load", "kind": "k"})
            acknowledged.append((time.monotonic(), response["job_id"]))

    callers = [asyncio.create_task(submit_repeatedly(driver.connect())) for _ in range(CALLERS)]
    await asyncio.sleep(LOAD_SECONDS)
    for caller in callers:
        caller.cancel()
    for process in [driver.cluster.proxy, *driver.cluster.jobtrackers[:LEARNER]]:
        if process:
            process.kill()
            driver.cluster.processes.wait_for_exit(process)
    return acknowledged
