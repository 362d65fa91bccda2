#!/usr/bin/env python3
"""Compares the outbox with River's transactional insert on PostgreSQL: jobs per second from commit to finish, and idle latency.

The output ends with one line of JSON. The exit status is 1 if a job is lost or starts twice. benches/README.md explains the method.
"""

import argparse
import contextlib
import json
import os
import random
import signal
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

from python_harness import peer_servers
from python_harness.arguments import (
    executable,
    names_among,
    positive_float,
    positive_int,
)
from python_harness.cluster import Cluster, ClusterOptions
from python_harness.figures import Figures, medians, percentile, print_row
from python_harness.usage import tree_cpu_seconds
from python_kit import HOST, Processes, exit_on_signals, reserve_port, run, wait_until
from sdk_peers.client import Client, Load
from sdk_peers.systems import BUILDS, count_rows

CLIENT = BUILDS / "go/client"
RIVER = "river"
#: The warm-up takes this share of the measured time.
WARM_UP_SHARE = 0.25
#: A random pause of up to twice the outbox's polling interval keeps the samples from locking onto it.
PROBE_PAUSE_SECONDS = (0.02, 0.12)


@dataclass(frozen=True)
class Deployment:
    client: Client
    postgres_port: int
    #: The processes whose CPU time is reported, by role.
    roles: dict[str, list[int]]
    #: Returns the number of jobs whose success the system has recorded.
    finished: Callable[[], int]

    def finish(self) -> int:
        """Stops the producers, and returns the number of jobs so far once all are recorded as successful."""
        jobs = self.client.drain()
        wait_until(lambda: self.finished() == jobs, f"the success of {jobs} jobs is recorded")
        return jobs


def main() -> None:
    arguments = parse_arguments()
    exit_on_signals()
    if reason := peer_servers.reason_to_skip("postgres"):
        sys.exit(reason)
    if not (CLIENT.parent / "ready").exists():
        sys.exit(f"the client is not built; run benches/outbox/setup.sh, and see {CLIENT.parent}/setup.log")
    host = f"{peer_servers.describe_host()}, {peer_servers.postgres_version()}"
    print(host)
    systems = {f"outbox x{nodes}": int(nodes) for nodes in arguments.nodes} | {RIVER: 0}
    results: dict[str, list[Figures]] = {name: [] for name in systems}
    for number in range(arguments.rounds):
        for name in list(systems)[:: -1 if number % 2 else 1]:
            with deploy(arguments.binary, systems[name]) as deployment:
                results[name].append(measure(deployment, arguments.seconds, arguments.probes))
            print_row(f"round {number + 1}, {name}", results[name][-1])
    summary = {name: medians(rounds) for name, rounds in results.items()}
    for name in list(systems)[:-1]:
        pairs = zip(results[name], results[RIVER])
        ratios = [{key: own[key] / peer[key] for key in ("jobs_per_second", "p50_ms")} for own, peer in pairs]
        summary[f"{name} / {RIVER}"] = medians(ratios)
    for name, figures in summary.items():
        print_row(f"median, {name}", figures)
    print(json.dumps({"bench": "outbox", "host": host, **summary}))


def measure(deployment: Deployment, seconds: float, probes: int) -> Figures:
    def load(duration: float) -> int:
        deployment.client.send("load")
        time.sleep(duration)
        return deployment.finish()

    def probe() -> float:
        time.sleep(random.uniform(*PROBE_PAUSE_SECONDS))
        deployment.client.send("probe")
        return float(deployment.client.receive())

    def cpu_seconds() -> dict[str, float]:
        return {role: tree_cpu_seconds(pids) for role, pids in deployment.roles.items()}

    load(seconds * WARM_UP_SHARE)
    # Autovacuum starts only after a minute, so PostgreSQL would keep its plans for an empty table.
    peer_servers.query_postgres(deployment.postgres_port, "VACUUM ANALYZE")
    latencies = [probe() for _ in range(probes)]
    earlier_jobs, before, began = deployment.finish(), cpu_seconds(), time.monotonic()
    jobs = load(seconds) - earlier_jobs
    duration, after = time.monotonic() - began, cpu_seconds()
    return {
        "jobs_per_second": jobs / duration,
        "p50_ms": percentile(latencies, 50),
        "p90_ms": percentile(latencies, 90),
        **{f"{role}_cpu_ms": 1000 * (after[role] - before[role]) / jobs for role in after},
    }


@contextlib.contextmanager
def deploy(binary: Path, nodes: int) -> Iterator[Deployment]:
    """Starts PostgreSQL with a cluster of this size, or with River if `nodes` is 0."""
    with contextlib.ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="data-", dir=peer_servers.PEERS)))
        database, port, load = Processes(folder), reserve_port(), Load()
        # After SIGKILL, PostgreSQL would leave its children and its shared memory behind.
        stack.callback(database.stop, signal.SIGQUIT)
        peer_servers.start_postgres(database, port)
        url, roles = f"postgres://bench@{HOST}:{port}/bench?sslmode=disable", {"postgres": database.pids}
        finished: Callable[[], int]
        if nodes:
            peer_servers.query_postgres(port, run(binary, "outbox", "schema", "postgres"))
            (folder / "url").write_text(url)
            settings = [f"outbox.url_files=bench={folder}/url", f"outbox.node_groups=bench={load.group}", "outbox.kinds=bench=noop"]
            cluster = Cluster(binary, folder, ClusterOptions(nodes=nodes, settings=settings))
            stack.callback(cluster.stop)
            cluster.start()
            cluster.initialize()
            roles["cluster"] = cluster.processes.pids
            command, finished = ("outbox", cluster.addresses), lambda: cluster.run_counts(load.group)["succeeded"]
        else:
            command, finished = ("river-transactions", f"{HOST}:{port}"), lambda: count_rows(port, "river_job WHERE state = 'completed'")
        clients = stack.enter_context(Processes(folder))
        client = Client(clients, (CLIENT, *command), {"PATH": os.environ["PATH"], "DATABASE_URL": url}, load)
        yield Deployment(client, port, roles | {"client": clients.pids}, finished)


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    add = parser.add_argument
    add("binary", type=executable, help="the raftsman binary")
    add("--rounds", type=positive_int, default=3, help="the number of runs of each system")
    add("--seconds", type=positive_float, default=20, help="the time for which the producers run")
    add("--probes", type=positive_int, default=100, help="the number of lone jobs that are timed")
    add("--nodes", type=names_among(("1", "3")), default="1,3", help="the sizes of the cluster")
    return parser.parse_args()


if __name__ == "__main__":
    main()
