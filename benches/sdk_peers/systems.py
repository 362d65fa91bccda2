"""The compared systems: for each language, the client's command and the servers that it runs on."""

import sys
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path

from python_harness import SDK, peer_servers
from python_harness.peer_servers import PEERS, query_postgres, query_redis

LANGUAGES = ("python", "typescript", "go", "java", "rust")
#: setup.sh builds the clients here.
BUILDS = PEERS / "sdk"
FLOOR_PROGRAM = BUILDS / "floor/floor"
#: This is the order of a round, in which Raftsman runs between the systems that share its workload. WAITING_PEER is a peer on
#: Redis whose submits wait for a replica.
SIDES = RELEASE, RAFTSMAN, PEER, WAITING_PEER, FLOOR = "release", "raftsman", "peer", "wait", "floor"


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
    side: str
    copies: int
    binary: Path
    rust_client: Path | None
    #: The commit that the side RELEASE runs.
    release: str | None

    def __str__(self) -> str:
        return f"{self.name} x{self.copies}"

    @property
    def name(self) -> str:
        if self.side == RELEASE:
            return str(self.release)
        if self.side == WAITING_PEER:
            return f"{PEER_OF[self.language].name}-{WAITING_PEER}"
        return self.peer.name if self.peer else self.side

    @property
    def peer(self) -> Peer | None:
        return PEER_OF[self.language] if self.side in (PEER, WAITING_PEER) else None

    @property
    def build(self) -> Path:
        return (BUILDS / self.name if self.side == RELEASE else BUILDS) / self.language

    @property
    def python_sdk(self) -> Path:
        return self.build / "raftsman" if self.side == RELEASE else SDK

    def reason_to_skip(self) -> str | None:
        if self.language == "rust" and not self.rust_client:
            return "it needs --rust-client, which `make bench` passes"
        step = FLOOR if self.side == FLOOR else self.language
        # Raftsman's Python SDK needs no installation.
        if not (BUILDS / step / "ready").exists() and (self.peer or step not in ("python", "rust")):
            return f"its client is not built; run benches/sdk_peers/setup.sh, and see {BUILDS / step}/setup.log"
        return peer_servers.reason_to_skip(self.peer.server) if self.peer else None

    def command(self) -> Sequence[object]:
        if self.side == FLOOR:
            return FLOOR_PROGRAM, "client"
        build = self.build
        programs: dict[str, Sequence[object]] = {
            "python": (build / "venv/bin/python" if self.peer else sys.executable, Path(__file__).parent / "clients/python/client.py"),
            "typescript": ("node", "--expose-gc", build / "client.mjs"),
            "go": (build / "client",),
            "java": ("java", "-cp", f"{build}/classes:{build}/libraries/*", "Client"),
            "rust": (self.rust_client,),
        }
        return (*programs[self.language], self.name if self.peer else RAFTSMAN)
