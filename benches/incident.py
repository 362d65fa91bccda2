#!/usr/bin/env python3
"""Measures the server's CPU time to cancel a flood of waiting jobs against submitting it, and that of the Overview before and after.

The output ends with one line of JSON. benches/README.md explains the method.
"""

import argparse
import base64
import functools
import json
import sys
import time
from pathlib import Path

sys.dont_write_bytecode = True

from python_harness.arguments import executable, positive_int
from python_harness.cluster import Cluster, ClusterOptions, running_cluster
from python_harness.figures import Figures, compared, medians, print_row
from python_harness.overview import overview_cpu_seconds
from python_harness.usage import cpu_seconds
from python_kit import exit_on_signals

GROUP = "flood"
BATCH = 1_000
PAYLOAD = base64.b64encode(b"x" * 200).decode()
#: The schedules that the cluster has before the flood, so that its Overview is not empty.
SCHEDULES = 100
#: A phase includes the flush of its last write buffer.
SETTLE_SECONDS = 3
CANCEL_TIMEOUT_SECONDS = 1_800
LIMITS = {"cancel_ratio": 4, "overview_ratio": 2}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    add = parser.add_argument
    add("binary", type=executable, help="the raftsman binary")
    add("--baseline", type=executable, metavar="OLD", help="a release up to 0.1.2, with which each round is compared")
    add("--jobs", type=positive_int, default=500_000, help="the jobs of the flood")
    add("--rounds", type=positive_int, default=3, help="the number of floods, each in a new cluster")
    arguments = parser.parse_args()
    exit_on_signals()
    rounds = []
    for number in range(arguments.rounds):
        rounds.append(compared(functools.partial(measure, arguments), (arguments.binary, arguments.baseline), number, "cancel_seconds"))
        print_row(f"round {number + 1}", rounds[-1])
    summary = medians(rounds)
    print_row("all rounds", summary)
    print(json.dumps({"bench": "incident", "jobs": arguments.jobs, **summary}))
    if missed := [f"{name} is above {limit}" for name, limit in LIMITS.items() if summary[name] > limit]:
        sys.exit(", and ".join(missed))


def measure(arguments: argparse.Namespace, binary: Path) -> Figures:
    is_release = binary != arguments.binary
    with running_cluster(binary, ClusterOptions(nodes=1)) as cluster:
        cluster.leadership()
        pid = cluster.jobtrackers[0].pid

        def settled_cpu_seconds() -> float:
            time.sleep(SETTLE_SECONDS)
            return cpu_seconds(pid)

        submit(cluster, range(SCHEDULES), {"node_group": "reports", "cron": {"expression": "@yearly"}})
        time.sleep(SETTLE_SECONDS)
        overview_before = overview_cpu_seconds(cluster, is_release=is_release)
        began = cpu_seconds(pid)
        submit(cluster, range(arguments.jobs), {"node_group": GROUP})
        submitted = settled_cpu_seconds()
        commands = cancel(cluster, is_release=is_release)
        cancelled = settled_cpu_seconds()
        overview_after = overview_cpu_seconds(cluster, is_release=is_release)
        if (count := cluster.run_counts(GROUP)["cancelled"]) != arguments.jobs:
            raise RuntimeError(f"{count} of {arguments.jobs} jobs were cancelled")
    return {
        "submit_seconds": submitted - began,
        "cancel_seconds": cancelled - submitted,
        "cancel_ratio": (cancelled - submitted) / (submitted - began),
        "commands": commands,
        "overview_before_ms": overview_before * 1000,
        "overview_after_ms": overview_after * 1000,
        "overview_ratio": overview_after / overview_before,
    }


def submit(cluster: Cluster, numbers: range, fields: dict[str, object]) -> None:
    for first in range(0, len(numbers), BATCH):
        jobs = [{"task_id": f"{number:07}", "kind": "send", "payload": PAYLOAD, **fields} for number in numbers[first : first + BATCH]]
        if rejected := [result for result in cluster.call("jobs/batch", {"jobs": jobs})["results"] if not result.get("job_id")]:
            raise RuntimeError(f"a job was rejected: {rejected[0]}")


def cancel(cluster: Cluster, *, is_release: bool) -> int:
    """Cancels the flood, and returns the number of commands that it took. A release cancels only 100,000 jobs with each."""
    commands = 0
    while commands == 0 or (is_release and not cluster.is_drained(GROUP)):
        cluster.output("job", "bulk", "cancel", "-g", GROUP, "--state", "ready", "--yes", timeout_seconds=CANCEL_TIMEOUT_SECONDS)
        commands += 1
    return commands


if __name__ == "__main__":
    main()
