"""A cluster of JobTracker processes on loopback, with real data directories.

The host's configuration file and the caller's RAFTSMAN_ variables do not apply, so every setting has its default unless it is given.
The exception is `limits.disk_free_min_percent`, which is 0, because the host's disk may be nearly full.
"""

import contextlib
import json
import os
import signal
import sys
import tempfile
import urllib.request
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import python_kit
from python_kit import (
    HOST,
    CommandError,
    Process,
    Processes,
    reserve_port,
    run,
    wait_until,
)

from .sync_delay import SyncDelay

#: This exceeds the request timeout of a command.
COMMAND_TIMEOUT_SECONDS = 180


@dataclass(frozen=True)
class ClusterOptions:
    nodes: int = 3
    #: `KEY=VALUE` for every node.
    settings: Sequence[str] = ()
    #: The round trip between nodes. Unless it is 0, a proxy delays their traffic. Clients are not delayed.
    round_trip_ms: float = 0
    #: Whether the nodes run with the library through which `Cluster.disks` delays their syncs.
    delays_syncs: bool = False
    #: Additional environment variables of every node.
    environment: Mapping[str, str] = field(default_factory=dict)
    #: How many of the nodes are learners. If there are any, only the traffic to them is delayed, as if they were in a second site.
    learners: int = 0


@dataclass(frozen=True)
class Node(python_kit.Node):
    #: The port of the proxy that delays the traffic from the other nodes, if there is one.
    proxy_port: int | None = None

    @property
    def advertised_port(self) -> int:
        return self.proxy_port or self.peer_port


class Cluster:
    """Keeps its data and logs in `folder`. Most benchmarks need only `running_cluster`."""

    def __init__(self, binary: Path, folder: Path, options: ClusterOptions) -> None:
        self.binary, self.folder, self.options = binary, folder, options
        self.voters = options.nodes - options.learners
        delayed = range(self.voters if options.learners else 0, options.nodes if options.round_trip_ms else 0)
        self.nodes = [Node(f"n{n}", proxy_port=reserve_port() if n in delayed else None) for n in range(options.nodes)]
        self.processes = Processes(folder)
        #: The JobTrackers' processes, in the order of `nodes`.
        self.jobtrackers: list[Process] = []
        self.proxy: Process | None = None
        self._environment = {name: value for name, value in os.environ.items() if not name.startswith("RAFTSMAN_")}
        folder.mkdir(exist_ok=True)
        self.disks = [SyncDelay(folder, node.name) for node in self.nodes if options.delays_syncs]

    @property
    def addresses(self) -> str:
        """The client addresses, in the form that the SDKs take."""
        return ",".join(node.address for node in self.nodes)

    def start(self) -> None:
        """Starts the processes without waiting for them."""
        if self.options.round_trip_ms:
            routes = [f"{node.advertised_port}:{node.peer_port}" for node in self.nodes if node.proxy_port]
            proxy = Path(__file__).with_name("delay_proxy.py")
            self.proxy = self.processes.spawn("proxy", sys.executable, proxy, HOST, self.options.round_trip_ms, *routes)
        self.jobtrackers = [self.start_node(number) for number in range(len(self.nodes))]

    def start_node(self, number: int) -> Process:
        node = self.nodes[number]
        join = ",".join(f"{HOST}:{voter.advertised_port}" for voter in self.nodes[: self.voters])
        environment = self._environment | dict(self.options.environment) | (self.disks[number].environment if self.disks else {})
        flags = ["--advertise", f"{HOST}:{node.advertised_port}", "--join", join]
        command = node.command(self.binary, self.folder, *flags, settings=self.options.settings)
        return self.processes.spawn(node.name, *command, env=environment)

    def initialize(self) -> None:
        """Waits for the started nodes, and forms a new cluster of them."""
        for node in self.nodes:
            self.processes.wait_for_port(node.client_port)
            self.processes.wait_for_port(node.advertised_port)
        wait_until(
            lambda: run(self.binary, "cluster", "init", "--addr", self.nodes[0].address, "--output", "json", env=self._environment),
            "the cluster is initialized",
            tolerate=(CommandError,),
            check=self.processes.check_running,
        )
        for learner in self.nodes[self.voters :]:
            self.output("cluster", "add", f"{HOST}:{learner.advertised_port}")

    def start_tasktracker(self, *arguments: str) -> Process:
        words = ("--addr", self.addresses, "tasktracker", "run", *arguments)
        return self.processes.spawn("tasktracker", self.binary, *words, env=self._environment)

    def kill(self, node: int) -> None:
        self.jobtrackers[node].kill()
        self.processes.wait_for_exit(self.jobtrackers[node])

    def stop(self) -> None:
        # SIGKILL also ends a node that a benchmark has frozen. An instrumented binary writes its profile only when it exits by itself.
        self.processes.stop(signal.SIGTERM if "LLVM_PROFILE_FILE" in self._environment else signal.SIGKILL)
        self.jobtrackers.clear()

    def command(self, *words: object) -> Any:
        """Runs a `raftsman` command against this cluster, and returns its JSON output."""
        return json.loads(self.output(*words))

    def output(self, *words: object, timeout_seconds: float = COMMAND_TIMEOUT_SECONDS) -> str:
        """Like `command`, but returns the output as text."""
        options = ("--addr", self.addresses, "--request-timeout", "120s", "--output", "json")
        return run(self.binary, *options, *words, timeout_seconds=timeout_seconds, env=self._environment)

    def local_command(self, *words: object) -> Any:
        """Like `command`, for a command that opens a data directory and needs no address."""
        return json.loads(run(self.binary, "--output", "json", *words, timeout_seconds=COMMAND_TIMEOUT_SECONDS, env=self._environment))

    def call(self, path: str, body: object = None) -> Any:
        """Calls the HTTP API of the first node. A call with a body is a POST."""
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(f"http://{self.nodes[0].address}/v1/{path}", data, {"content-type": "application/json"})
        with urllib.request.urlopen(request, timeout=COMMAND_TIMEOUT_SECONDS) as response:
            return json.load(response)

    def metrics(self, node: Node) -> dict[str, float]:
        """The values of a node's Prometheus series, by their names with labels."""
        with urllib.request.urlopen(f"http://{node.address}/metrics", timeout=COMMAND_TIMEOUT_SECONDS) as response:
            return parse_metrics(response.read().decode())

    def leadership(self) -> tuple[Node, int]:
        """Waits for a leader, and returns it with its term."""
        leader = wait_until(lambda: [row for row in self.command("cluster", "status") if row["role"] == "leader"], "a node leads")[0]
        return next(node for node in self.nodes if node.name == leader["name"]), int(leader["term"])

    def run_counts(self, group: str) -> dict[str, int]:
        """The number of a node group's runs in each state."""
        counts = next(each["counts"] for each in self.command("group", "list") if each["name"] == group)
        return {state: int(count) for state, count in counts.items()}

    def is_drained(self, group: str) -> bool:
        counts = self.run_counts(group)
        return counts["ready"] + counts["executing"] == 0


def parse_metrics(text: str) -> dict[str, float]:
    samples = [line.rpartition(" ") for line in text.splitlines() if line and not line.startswith("#")]
    return {series: float(value) for series, _, value in samples}


@contextlib.contextmanager
def running_cluster(binary: Path, options: ClusterOptions) -> Iterator[Cluster]:
    """Runs a new cluster in a temporary folder."""
    with tempfile.TemporaryDirectory(prefix="raftsman-bench-") as folder:
        cluster = Cluster(binary, Path(folder), options)
        try:
            cluster.start()
            cluster.initialize()
            yield cluster
        finally:
            cluster.stop()
