"""The compared systems: for each language, the client's command and the servers that it runs on."""

import contextlib
import dataclasses
import os
import signal
import sys
import tempfile
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from python_harness import SDK, peer_servers
from python_harness.cluster import Cluster, ClusterOptions
from python_harness.peer_servers import PEERS, query_postgres, query_redis
from python_kit import HOST, Processes, reserve_port, wait_until

from .client import Client, Load

LANGUAGES = ("python", "typescript", "go", "java", "rust")
#: setup.sh builds the clients here.
BUILDS = PEERS / "sdk"
RAFTSMAN, BASELINE = "raftsman", "baseline"


@dataclass(frozen=True)
class Peer:
    name: str
    server: str
    #: Given the server's port and the number of jobs, returns whether the server has recorded the success of all.
    has_finished: Callable[[int, int], bool]


#: Celery and db-scheduler retain nothing of a job that has succeeded.
PEER_OF = {
    "python": Peer("celery", "redis-server", lambda port, _: int(query_redis(port, "exists", "bench", "unacked")) == 0),
    "typescript": Peer("bullmq", "redis-server", lambda port, jobs: int(query_redis(port, "zcard", "bull:bench:completed")) == jobs),
    "go": Peer("river", "postgres", lambda port, jobs: count_rows(port, "river_job WHERE state = 'completed'") == jobs),
    "java": Peer("db-scheduler", "postgres", lambda port, _: count_rows(port, "scheduled_tasks") == 0),
}


def count_rows(port: int, table: str) -> int:
    return int(query_postgres(port, f"SELECT count(*) FROM {table}"))


@dataclass(frozen=True)
class System:
    language: str
    #: RAFTSMAN, BASELINE or the name of the language's peer.
    name: str
    binary: Path
    rust_client: Path | None
    python_sdk: Path = SDK

    @property
    def peer(self) -> Peer | None:
        return None if self.name in (RAFTSMAN, BASELINE) else PEER_OF[self.language]

    def reason_to_skip(self) -> str | None:
        if self.language == "rust":
            return None if self.rust_client else "it needs --rust-client, which `make bench` passes"
        # Raftsman's Python SDK needs no installation.
        if not (BUILDS / self.language / "ready").exists() and (self.peer or self.language != "python"):
            return f"its client is not built; run benches/sdk_peers/setup.sh, and see {BUILDS / self.language}/setup.log"
        return peer_servers.reason_to_skip(self.peer.server) if self.peer else None

    def command(self) -> Sequence[object]:
        build = BUILDS / self.language
        programs: dict[str, Sequence[object]] = {
            "python": (build / "venv/bin/python" if self.peer else sys.executable, Path(__file__).parent / "clients/python/client.py"),
            "typescript": ("node", "--expose-gc", build / "client.mjs"),
            "go": (build / "client",),
            "java": ("java", "-cp", f"{build}/classes:{build}/libraries/*", "Client"),
            "rust": (self.rust_client,),
        }
        return (*programs[self.language], self.name if self.peer else RAFTSMAN)


def systems_of(own: System, baseline: tuple[Path, Path] | None) -> list[System]:
    """Returns Raftsman, and the systems with which it is compared in its language."""
    systems = [own]
    if own.language in PEER_OF:
        systems.append(dataclasses.replace(own, name=PEER_OF[own.language].name))
    if own.language == "python" and baseline:
        systems.append(dataclasses.replace(own, name=BASELINE, binary=baseline[0], python_sdk=baseline[1]))
    return systems


class Deployment:
    """The servers of one system with new data, and the clients that use them."""

    def __init__(self, system: System, folder: Path) -> None:
        self.system, self.clients = system, Processes(folder)
        self._port = reserve_port()
        self._cluster = None if system.peer else Cluster(system.binary, folder, ClusterOptions())
        self.servers = self._cluster.processes if self._cluster else Processes(folder)

    def start(self) -> None:
        if self._cluster:
            self._cluster.start()
            self._cluster.initialize()
        elif self._uses_postgres():
            peer_servers.start_postgres(self.servers, self._port)
        else:
            peer_servers.start_redis(self.servers, self._port)

    def start_client(self, load: Load) -> Client:
        address = self._cluster.addresses if self._cluster else f"{HOST}:{self._port}"
        # None of the caller's variables may point an SDK at another server or a proxy.
        environment = {"PATH": os.environ["PATH"], "PYTHONDONTWRITEBYTECODE": "1", "PYTHONPATH": str(self.system.python_sdk)}
        return Client(self.clients, (*self.system.command(), address), environment, load)

    def end_warm_up(self) -> None:
        """Autovacuum starts only after a minute, so PostgreSQL would keep its plans for an empty table."""
        if self._uses_postgres():
            query_postgres(self._port, "VACUUM ANALYZE")

    def verify(self, group: str, jobs: int) -> None:
        def has_finished() -> bool:
            if self._cluster:
                groups = self._cluster.command("group", "list")
                return any(each["name"] == group and int(each["counts"]["succeeded"]) == jobs for each in groups)
            return PEER_OF[self.system.language].has_finished(self._port, jobs)

        wait_until(has_finished, f"the server has recorded the success of {jobs} jobs", pause_seconds=0.2)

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
