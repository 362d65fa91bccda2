"""The driver's side of one cluster: its connections, its background tasks, and readings of what the nodes have used."""

import asyncio
import time
from collections.abc import Coroutine
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from python_harness.cluster import Cluster
from python_harness.usage import cpu_seconds, written_bytes

from .connection import Connection

#: The default of `schedule_runs_min`.
SCHEDULE_RUNS_MIN = 20


@dataclass(frozen=True)
class RunOptions:
    binary: Path
    #: Multiplies the job counts.
    scale: float
    #: Multiplies the timeouts.
    timeout_scale: float


@dataclass(frozen=True)
class Usage:
    """Totals at one moment. The follower's are the mean of both followers."""

    epoch_seconds: float
    leader_cpu_seconds: float
    follower_cpu_seconds: float
    follower_written_bytes: float
    last_log_index: float
    term: float


class Driver:
    def __init__(self, cluster: Cluster, options: RunOptions) -> None:
        self.cluster, self.options = cluster, options
        #: The index of the node that `find_leader` found last.
        self.leader = 0
        self._connections: list[Connection] = []
        self._tasks: list[asyncio.Task[None]] = []

    @property
    def followers(self) -> list[int]:
        count = len(self.cluster.nodes)
        return [(self.leader + offset) % count for offset in range(1, count)]

    def scaled(self, count: int) -> int:
        return max(1, int(count * self.options.scale))

    def connect(self) -> Connection:
        """Returns a new connection to the leader."""
        self._connections.append(Connection(self.cluster.nodes[self.leader].client_port))
        return self._connections[-1]

    def spawn(self, work: Coroutine[Any, Any, None]) -> None:
        self._tasks.append(asyncio.create_task(work))

    async def find_leader(self, among: list[int] | None = None) -> None:
        """Waits until one of the nodes leads."""
        while True:
            for node in among or range(len(self.cluster.nodes)):
                if (await self.metrics(node)).get("raftsman_raft_is_leader"):
                    self.leader = node
                    return
            await asyncio.sleep(0.02)

    async def set_limits(self, limits: dict[str, int]) -> None:
        """Also restores `schedule_runs_min`, which a lower retention limit turns off."""
        limits = limits | {"schedule_runs_min": SCHEDULE_RUNS_MIN}
        await self.connect().post("/v1/limits", {"changes": [{"name": name, "value": value} for name, value in limits.items()]})

    async def metrics(self, node: int) -> dict[str, float]:
        connection = Connection(self.cluster.nodes[node].client_port)
        try:
            _, text = await connection.request("GET", "/metrics")
        finally:
            connection.close()
        rows = (line.split() for line in text.decode().splitlines() if not line.startswith("#"))
        return {row[0]: float(row[1]) for row in rows if len(row) == 2}

    async def usage(self) -> Usage:
        self.cluster.processes.check_running()
        # A follower serves the metrics, so that their cost is not charged to the leader.
        metrics = await self.metrics(self.followers[0])
        followers = [self.cluster.jobtrackers[node].pid for node in self.followers]
        return Usage(
            epoch_seconds=time.time(),
            leader_cpu_seconds=cpu_seconds(self.cluster.jobtrackers[self.leader].pid),
            follower_cpu_seconds=sum(map(cpu_seconds, followers)) / len(followers),
            follower_written_bytes=sum(map(written_bytes, followers)) / len(followers),
            last_log_index=metrics["raftsman_raft_last_log_index"],
            term=metrics["raftsman_raft_term"],
        )

    async def close(self) -> None:
        """Ends the background tasks, and raises the error of the first one that failed."""
        for task in self._tasks:
            task.cancel()
        outcomes = await asyncio.gather(*self._tasks, return_exceptions=True)
        for connection in self._connections:
            connection.close()
        for outcome in outcomes:
            if isinstance(outcome, Exception):
                raise outcome
