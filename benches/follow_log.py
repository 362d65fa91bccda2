#!/usr/bin/env python3
"""Measures the JobTracker's CPU time while `job logs --follow` shows a long log, against a log with a tenth of its lines.

The output ends with one line of JSON. The exit status is 1 if the median ratio exceeds 12.
"""

import argparse
import json
import sys
from pathlib import Path

sys.dont_write_bytecode = True

from python_harness.arguments import executable, positive_int
from python_harness.cluster import ClusterOptions, running_cluster
from python_harness.figures import medians, print_row
from python_harness.usage import cpu_seconds
from python_kit import exit_on_signals, wait_until

GROUP = "bench"
#: The job prints this many lines, and then pauses.
BURST_LINES = 1_000
BURST_PAUSE_SECONDS = 0.2
LENGTH_RATIO = 10
RATIO_MAX = 12
TIMEOUT_SECONDS = 120


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("binary", type=executable, help="the raftsman binary")
    parser.add_argument("--rounds", type=positive_int, default=3, help="the number of pairs of runs")
    parser.add_argument("--bursts", type=positive_int, default=2, help="the length of the short log, in thousands of lines")
    arguments = parser.parse_args()
    exit_on_signals()
    lengths = {"short_cpu_ms": arguments.bursts, "long_cpu_ms": arguments.bursts * LENGTH_RATIO}
    rounds = []
    for number in range(arguments.rounds):
        row = {name: follow(arguments.binary, lengths[name]) for name in sorted(lengths, reverse=number % 2 == 0)}
        rounds.append(row | {"ratio": row["long_cpu_ms"] / row["short_cpu_ms"]})
        print_row(f"round {number + 1}", rounds[-1])
    summary = medians(rounds)
    print_row("all rounds", summary)
    print(json.dumps({"bench": "follow_log", **summary}))
    if summary["ratio"] > RATIO_MAX:
        sys.exit(f"{LENGTH_RATIO} times as many lines cost {summary['ratio']:.1f} times the CPU time; at most {RATIO_MAX} is allowed")


def follow(binary: Path, bursts: int) -> float:
    """Returns the CPU milliseconds from the first burst until the follower has shown every line. They include storing the lines."""
    with running_cluster(binary, ClusterOptions(nodes=1)) as cluster:
        cluster.start_tasktracker("--node-group", GROUP, "--runner", "shell", "--script-from-payload")
        go = cluster.folder / "go"
        script = (
            f"echo started; until [ -e '{go}' ]; do sleep 0.05; done; "
            f"for n in $(seq {bursts}); do sleep {BURST_PAUSE_SECONDS}; seq -f 'imported row %g' {BURST_LINES}; done"
        )
        cluster.output("job", "submit", "sh", "--node-group", GROUP, "--task-id", "import", "--payload", script)
        follower = cluster.start_command("follower", "job", "logs", "import", "--node-group", GROUP, "--follow", "--plain")
        follower.wait_for_output("^started$")
        pid = cluster.jobtrackers[0].pid
        before = cpu_seconds(pid)
        go.touch()
        wait_until(
            lambda: follower.output().count("imported row") == bursts * BURST_LINES,
            "the follower has shown every line",
            timeout_seconds=TIMEOUT_SECONDS,
            check=cluster.processes.check_running,
        )
        return (cpu_seconds(pid) - before) * 1000


if __name__ == "__main__":
    main()
