#!/usr/bin/env python3
"""Measures how long submits fail when the leader becomes unfit, and counts the elections while all disks hover around their limit.

It fails above a gap of 10 s, or above one election. Each node has its own tmpfs, in a private namespace that `unshare` creates.
`stuck-loop` needs a binary with failpoints, which `make fault-binaries` builds, and runs only if --only names it.
"""

import argparse
import contextlib
import json
import os
import random
import shutil
import sys
import tempfile
import time
import urllib.request
import uuid
from collections.abc import Callable, Iterator
from pathlib import Path

sys.dont_write_bytecode = True

from python_harness.arguments import executable, names_among, positive_int
from python_harness.cluster import Cluster, ClusterOptions, Node
from python_kit import run, wait_until

GAP_SECONDS_MAX = 10
DISK_MIB = 400
#: The nodes measure their free space at this interval.
MEASURE_SECONDS = 1
#: The loop blocks its thread at its 100th entry. With a single thread, the whole process would freeze.
STUCK_LOOP = {"FAILPOINTS": "leader::before_propose=99*off->sleep(600000)", "TOKIO_WORKER_THREADS": "4"}
IN_NAMESPACE = "BENCH_HAS_OWN_MOUNTS"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("raftsman", type=executable)
    parser.add_argument("--only", type=names_among(["low-disk", "stuck-loop", "hovering"]), default="low-disk,hovering")
    parser.add_argument("--rounds", type=positive_int, default=5, help="the number of gaps to measure (default: 5)")
    parser.add_argument("--seconds", type=positive_int, default=600, help="the duration of `hovering` (default: 600)")
    given = parser.parse_args()
    if IN_NAMESPACE not in os.environ:
        os.execvpe("unshare", ["unshare", "-rm", sys.executable, *sys.argv], os.environ | {IN_NAMESPACE: "1"})
    for name, measure in (("low-disk", low_disk), ("stuck-loop", stuck_loop)):
        if name in given.only:
            gaps = ", ".join(f"{measure(given.raftsman):.2f}" for _ in range(given.rounds))
            print(f"{name}: the longest gaps between accepted submits were {gaps} s", flush=True)
    if "hovering" in given.only:
        elections = hovering(given.raftsman, given.seconds)
        print(f"hovering: elections in {given.seconds} s: {elections}")
        if elections > 1:
            raise SystemExit("the limit is one election")


def low_disk(binary: Path) -> float:
    with cluster_on_own_disks(binary, ClusterOptions()) as cluster:
        return longest_gap(cluster, lambda leader: set_free_percent(cluster, leader, 8))


def stuck_loop(binary: Path) -> float:
    run(binary, "failpoints")
    with cluster_on_own_disks(binary, ClusterOptions(environment=STUCK_LOOP)) as cluster:
        return longest_gap(cluster, lambda _: None)


def hovering(binary: Path, seconds: int) -> int:
    with cluster_on_own_disks(binary, ClusterOptions()) as cluster:
        first_term, end = cluster.leadership()[1], time.monotonic() + seconds
        while time.monotonic() < end:
            for node in cluster.nodes:
                set_free_percent(cluster, node, random.randint(7, 13))
                accepting_term(node)
            time.sleep(2 * MEASURE_SECONDS)
        return cluster.leadership()[1] - first_term


def longest_gap(cluster: Cluster, inject: Callable[[Node], None]) -> float:
    """Submits through a follower until a later leader has accepted a job."""
    leader, first_term = cluster.leadership()
    follower = next(node for node in cluster.nodes if node != leader)
    inject(leader)
    accepted, gap = time.monotonic(), 0.0
    while time.monotonic() - accepted < GAP_SECONDS_MAX:
        term = accepting_term(follower)
        if term:
            gap, accepted = max(gap, time.monotonic() - accepted), time.monotonic()
        if term > first_term:
            return gap
        time.sleep(0.02)
    raise SystemExit(f"no submit was accepted for {GAP_SECONDS_MAX} s")


def accepting_term(node: Node) -> int:
    """Submits a job, and returns the term of the leader that accepted it, or 0."""
    body = json.dumps({"jobs": [{"task_id": uuid.uuid4().hex, "node_group": "bench", "kind": "noop"}]}).encode()
    request = urllib.request.Request(f"http://{node.address}/v1/jobs/batch", body, {"content-type": "application/json"})
    try:
        with urllib.request.urlopen(request, timeout=GAP_SECONDS_MAX) as response:
            return int(json.load(response)["committed"]["term"])
    except OSError:
        return 0


def set_free_percent(cluster: Cluster, node: Node, percent: int) -> None:
    disk = cluster.folder / node.name
    with (disk / "ballast").open("ab") as ballast:
        size = ballast.tell() + shutil.disk_usage(disk).free - (DISK_MIB << 20) * percent // 100
        ballast.truncate(size)
        os.posix_fallocate(ballast.fileno(), 0, size)


@contextlib.contextmanager
def cluster_on_own_disks(binary: Path, options: ClusterOptions) -> Iterator[Cluster]:
    with tempfile.TemporaryDirectory(prefix="raftsman-bench-") as folder, contextlib.ExitStack() as cleanup:
        cluster = Cluster(binary, Path(folder), options)
        for node in cluster.nodes:
            disk = cluster.folder / node.name
            disk.mkdir()
            run("mount", "-t", "tmpfs", "-o", f"size={DISK_MIB}m", "disk", disk)
            cleanup.callback(run, "umount", "--lazy", disk)
        cleanup.callback(cluster.stop)
        cluster.start()
        cluster.initialize()
        wait_until(lambda: all(accepting_term(node) for node in cluster.nodes), "every node accepts jobs")
        yield cluster


if __name__ == "__main__":
    main()
