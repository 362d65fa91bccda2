#!/usr/bin/env python3
"""Measures the CPU time per child of a shell fan-out that follows another fan-out of the same size.

Every child of the second fan-out has all children of the first as its inputs. The figure covers the JobTracker, the
TaskTracker and the scripts. The benchmark fails if a child of the large size costs over 1.3 times one of the small size.
"""

import argparse
import json
import statistics
import sys
from pathlib import Path

sys.dont_write_bytecode = True

from python_harness.arguments import executable, positive_int
from python_harness.cluster import ClusterOptions, running_cluster
from python_harness.usage import tree_cpu_seconds
from python_kit import wait_until

RATIO_MAX = 1.3
TIMEOUT_SECONDS = 1_800
# Each `extract` returns 200 bytes and emits one item. The last `load` verifies that its inputs are complete.
SCRIPT = """
case $RAFTSMAN_KIND in
  list) seq "$(cat)" > "$RAFTSMAN_ITEMS" ;;
  extract) printf '%0200d' 0; echo item > "$RAFTSMAN_ITEMS" ;;
  load) [ $((RAFTSMAN_SHARD_INDEX + 1)) -lt "$RAFTSMAN_SHARD_TOTAL" ] ||
    [ "$(wc -l < "$RAFTSMAN_INPUTS")" -eq "$RAFTSMAN_SHARD_TOTAL" ] ;;
esac
"""


def cpu_ms_per_child(binary: Path, items: int) -> float:
    """Runs both fan-outs on a new cluster. The second waits in a paused node group until the measurement starts."""
    steps = [
        {"name": "list", "kind": "list", "payload": str(items)},
        {"name": "extract", "kind": "extract", "items_from": "list"},
        {"name": "load", "kind": "load", "items_from": "extract", "node_group": "second"},
    ]
    with running_cluster(binary, ClusterOptions(nodes=1)) as cluster:
        options = ("--runner", "shell", "--command", SCRIPT, "--concurrency", "8")
        cluster.start_tasktracker("-g", "first", "--identity", "first", *options)
        worker = cluster.start_tasktracker("-g", "second", "--identity", "second", *options)
        cluster.command("group", "pause", "second")
        file = cluster.folder / "job.json"
        file.write_text(json.dumps({"task_id": "flow", "node_group": "first", "steps": steps}))
        job = cluster.command("job", "submit", "-f", file)["job_id"]
        wait_until(
            lambda: cluster.command("job", "steps", job, "--step", "load", "-n", "1"),
            "the first fan-out has ended",
            timeout_seconds=TIMEOUT_SECONDS,
            pause_seconds=1,
            check=cluster.processes.check_running,
        )
        pids = [cluster.jobtrackers[0].pid, worker.pid]
        before = tree_cpu_seconds(pids)
        cluster.command("group", "resume", "second")
        cluster.command("job", "wait", job)
        return (tree_cpu_seconds(pids) - before) / items * 1_000


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("raftsman", type=executable)
    parser.add_argument("--small", type=positive_int, default=1_000)
    parser.add_argument("--large", type=positive_int, default=10_000)
    parser.add_argument("--rounds", type=positive_int, default=3)
    given = parser.parse_args()
    ratios = []
    for _ in range(given.rounds):
        small, large = (cpu_ms_per_child(given.raftsman, items) for items in (given.small, given.large))
        print(f"CPU per child: {small:.2f} ms at {given.small} items, {large:.2f} ms at {given.large} items", flush=True)
        ratios.append(large / small)
    ratio = statistics.median(ratios)
    print(f"ratio: {ratio:.2f} (from {min(ratios):.2f} to {max(ratios):.2f})")
    if ratio > RATIO_MAX:
        raise SystemExit(f"the ratio exceeds the target of {RATIO_MAX}")


if __name__ == "__main__":
    main()
