#!/usr/bin/env python3
"""Measures the command line's peak memory while it lists or exports many schedules, against a tenth as many.

The output ends with one line of JSON. The exit status is 1 if a ratio exceeds 2. benches/README.md explains the method.
"""

import argparse
import json
import subprocess
import sys
import tempfile
from pathlib import Path

sys.dont_write_bytecode = True

from python_harness.arguments import executable, names_among, positive_int
from python_harness.cluster import Cluster, ClusterOptions, running_cluster
from python_harness.figures import Figures, medians, print_row
from python_kit import exit_on_signals

BATCH = 1_000
RATIO_MAX = 2
TIMEOUT_SECONDS = 900
COMMANDS = {
    "list": "job list --all",
    "list-json": "job list --all -o json",
    "schedules": "job schedules --all",
    "export": "job export",
    "upcoming": "job upcoming --all --from 2100-01-01T00:00:00Z --to 2100-01-02T00:00:00Z",
}
#: A child's peak includes what its parent had when it forked, so a new, small interpreter starts the command.
LAUNCHER = """
import os, sys
_, status, usage = os.wait4(os.posix_spawn(sys.argv[1], sys.argv[1:], os.environ), 0)
print(usage.ru_maxrss, file=sys.stderr)
sys.exit(os.waitstatus_to_exitcode(status))
"""


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    add = parser.add_argument
    add("binary", type=executable, help="the raftsman binary")
    add("--only", type=names_among(COMMANDS), default="all", help=f"among {','.join(COMMANDS)}")
    add("--rounds", type=positive_int, default=3, help="the number of runs of each command at each size")
    add("--schedules", type=positive_int, default=100_000, help="the larger number of schedules")
    arguments = parser.parse_args()
    exit_on_signals()
    sizes = {"small": max(arguments.schedules // 10, 1), "large": arguments.schedules}
    options, summary = ClusterOptions(nodes=1), {}
    with running_cluster(arguments.binary, options) as small, running_cluster(arguments.binary, options) as large:
        clusters = {"small": small, "large": large}
        for size, cluster in clusters.items():
            submit_schedules(cluster, sizes[size])
        for name in arguments.only:
            rounds: list[Figures] = []
            for number in range(arguments.rounds):
                order = sorted(sizes, reverse=number % 2 == 0)
                peaks = {size: peak_mib(arguments.binary, clusters[size], COMMANDS[name], sizes[size]) for size in order}
                rounds.append({"small_mib": peaks["small"], "large_mib": peaks["large"], "ratio": peaks["large"] / peaks["small"]})
                print_row(f"round {number + 1}, {name}", rounds[-1])
            summary[name] = medians(rounds)
            print_row(f"all rounds, {name}", summary[name])
    print(json.dumps({"bench": "list_memory", "schedules": arguments.schedules, **summary}))
    sys.exit(int(any(figures["ratio"] > RATIO_MAX for figures in summary.values())))


def submit_schedules(cluster: Cluster, count: int) -> None:
    for first in range(0, count, BATCH):
        jobs = [
            {
                "task_id": f"schedule-{number:07}",
                "node_group": "bench",
                "kind": "report",
                "payload": "x" * 200,
                "cron": {"expression": f"{number % 60} 3 1 1 *", "time_zone": "Europe/Berlin"},
            }
            for number in range(first, min(first + BATCH, count))
        ]
        for result in cluster.call("jobs/batch", {"jobs": jobs})["results"]:
            if not result.get("job_id"):
                raise RuntimeError(f"a job was rejected: {result}")


def peak_mib(binary: Path, cluster: Cluster, command: str, schedules: int) -> float:
    """Runs a command, checks that it prints every schedule, and returns its peak resident memory."""
    words = [sys.executable, "-ISc", LAUNCHER, str(binary), "--addr", cluster.addresses, "--request-timeout", "120s", *command.split()]
    with tempfile.TemporaryFile() as output:
        result = subprocess.run(words, stdout=output, stderr=subprocess.PIPE, text=True, timeout=TIMEOUT_SECONDS, check=False)
        if result.returncode:
            raise RuntimeError(f"`{command}` failed: {result.stderr}")
        output.seek(0)
        # JSON also has the task id as the job's name.
        printed = sum(b"schedule-" in line and b'"name"' not in line for line in output)
    if printed != schedules:
        raise RuntimeError(f"`{command}` printed {printed} of {schedules} schedules")
    return int(result.stderr.split()[-1]) / 1024


if __name__ == "__main__":
    main()
