"""Starts the servers of a system with new data, and the clients that use them."""

import contextlib
import os
import re
import signal
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from python_harness import ROOT, peer_servers
from python_harness.cluster import Cluster, ClusterOptions
from python_harness.peer_servers import PEERS, query_postgres
from python_kit import HOST, Processes, reserve_port, wait_until

from .client import Client, Load
from .systems import FLOOR, FLOOR_PROGRAM, PEER_OF, RAFTSMAN, RELEASE, System

#: The series that count the requests of producers and workers. The benchmark's own requests have other methods.
JOB_CALLS = re.compile(r'raftsman_calls_total\{.*method="\w+/(Submit|SubmitJob|Poll|PollMany|Report|Complete|Return)"')


@dataclass(frozen=True)
class Counts:
    """What a cluster has served since its start."""

    entries: float
    requests: float
    submits: float


class Deployment:
    def __init__(self, system: System, folder: Path) -> None:
        self.system, self.clients = system, Processes(folder)
        self._port = reserve_port()
        self._cluster = Cluster(system.binary, folder, ClusterOptions(nodes=system.copies)) if system.side in (RAFTSMAN, RELEASE) else None
        self.servers = self._cluster.processes if self._cluster else Processes(folder)

    def start(self) -> None:
        followers = self.system.copies - 1
        if self._cluster:
            self._cluster.start()
            self._cluster.initialize()
        elif self.system.side == FLOOR:
            addresses = [f"{HOST}:{reserve_port()}" for _ in range(followers)]
            for number, address in enumerate(addresses):
                self.servers.spawn(f"follower{number}", FLOOR_PROGRAM, "follower", address, f"follower{number}").wait_for_output("ready")
            self.servers.spawn("leader", FLOOR_PROGRAM, "leader", f"{HOST}:{self._port}", "leader", *addresses).wait_for_output("ready")
        elif self._uses_postgres():
            peer_servers.start_postgres(self.servers, self._port)
            if followers:
                peer_servers.add_postgres_standbys(self.servers, self._port, followers)
        else:
            peer_servers.start_redis(self.servers, self._port)
            if followers:
                peer_servers.add_redis_replicas(self.servers, self._port, followers)

    def leader_pid(self) -> int:
        """The process of Raftsman's leader, or of a peer's primary."""
        return self.servers.pids[self._cluster.nodes.index(self._cluster.leadership()[0]) if self._cluster else 0]

    def start_client(self, load: Load) -> Client:
        address = self._cluster.addresses if self._cluster else f"{HOST}:{self._port}"
        python_path = f"{self.system.python_sdk}:{ROOT / 'benches'}"
        # None of the caller's variables may point an SDK at another server or a proxy.
        environment = {"PATH": os.environ["PATH"], "PYTHONDONTWRITEBYTECODE": "1", "PYTHONPATH": python_path}
        return Client(self.clients, (*self.system.command(), address), environment, load)

    def counts(self) -> Counts | None:
        """Only Raftsman has these counts."""
        if not self._cluster:
            return None
        nodes = [self._cluster.metrics(node) for node in self._cluster.nodes]
        calls = [(match[1], count) for metrics in nodes for series, count in metrics.items() if (match := JOB_CALLS.match(series))]
        return Counts(
            entries=max(metrics["raftsman_raft_commit_index"] for metrics in nodes),
            requests=sum(count for _, count in calls),
            submits=sum(count for method, count in calls if method.startswith("Submit")),
        )

    def end_warm_up(self) -> None:
        """Autovacuum starts only after a minute, so PostgreSQL would keep its plans for an empty table."""
        if self._uses_postgres():
            query_postgres(self._port, "VACUUM ANALYZE")

    def verify(self, group: str, jobs: int) -> None:
        def has_finished() -> bool:
            if self._cluster:
                return self._cluster.run_counts(group)["succeeded"] == jobs
            return PEER_OF[self.system.language].has_finished(self._port, jobs)

        wait_until(has_finished, f"the server has recorded the success of {jobs} jobs", pause_seconds=0.2)
        self.servers.check_running()

    def stop(self) -> None:
        self.clients.stop()
        # After SIGKILL, PostgreSQL would leave its children and its shared memory behind.
        self.servers.stop(signal.SIGQUIT if self._uses_postgres() else signal.SIGKILL)

    def _uses_postgres(self) -> bool:
        return self.system.peer is not None and self.system.peer.server == "postgres"


@contextlib.contextmanager
def deploy(system: System) -> Iterator[Deployment]:
    with tempfile.TemporaryDirectory(prefix="data-", dir=PEERS) as folder:
        deployment = Deployment(system, Path(folder))
        try:
            deployment.start()
            yield deployment
        finally:
            deployment.stop()
