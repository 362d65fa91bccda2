#!/usr/bin/env python3
"""Measures the share of a core that the leader spends on the health of idle schedules.

Two single-node clusters hold the same schedules and run side by side, but only one evaluates the alarm rules. The
measurement lasts until that one has reported a stale job that was submitted last, so it covers most of a sweep. The
benchmark fails if the difference exceeds 2% of a core.
"""

import argparse
import sys
import time
from pathlib import Path
from typing import Any

sys.dont_write_bytecode = True

from python_harness.arguments import executable, positive_int
from python_harness.cluster import ClusterOptions, running_cluster
from python_harness.usage import cpu_seconds
from python_kit import wait_until

PERCENT_MAX = 2.0
BATCH = 1_000
#: Long enough for the planning of the new schedules and for the first flush to end.
SETTLE_SECONDS = 20
TIMEOUT_SECONDS = 7_200


def schedule(name: str, no_success_for: str = "720h") -> dict[str, Any]:
    notify = {"no_success_for": no_success_for, "finish_within": "4h"}
    job = {"task_id": name, "node_group": "idle", "kind": "report", "payload": "x" * 200, "notify": notify}
    return job | {"cron": {"expression": "0 0 2 29 2 ?"}}


def measure(binary: Path, count: int) -> tuple[float, float, float]:
    """Returns the duration of the measurement, and the CPU time with and without the evaluation."""
    with (
        running_cluster(binary, ClusterOptions(nodes=1)) as evaluating,
        running_cluster(binary, ClusterOptions(nodes=1, settings=["alarms.evaluate_every=24h"])) as resting,
    ):
        clusters = (evaluating, resting)
        for first in range(0, count, BATCH):
            for cluster in clusters:
                cluster.call("jobs/batch", {"jobs": [schedule(f"s{n}") for n in range(first, min(first + BATCH, count))]})
        time.sleep(SETTLE_SECONDS)
        began, before = time.monotonic(), [cpu_seconds(cluster.jobtrackers[0].pid) for cluster in clusters]
        for cluster in clusters:
            cluster.call("jobs", schedule("last", no_success_for="1ms"))
        # Both clusters are asked, so that the questions cost them the same.
        wait_until(
            lambda: any(cluster.call("alarms?rule=job_stale").get("alarms") for cluster in (resting, evaluating)),
            "the sweep has reached the last job",
            timeout_seconds=TIMEOUT_SECONDS,
            pause_seconds=5,
            check=evaluating.processes.check_running,
        )
        with_rules, without = (cpu_seconds(cluster.jobtrackers[0].pid) - start for cluster, start in zip(clusters, before, strict=True))
        return time.monotonic() - began, with_rules, without


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("raftsman", type=executable)
    parser.add_argument("--schedules", type=positive_int, default=100_000)
    given = parser.parse_args()
    seconds, with_rules, without = measure(given.raftsman, given.schedules)
    percent = (with_rules - without) / seconds * 100
    print(f"CPU time in {seconds:.0f} s: {with_rules:.2f} s with the evaluation, {without:.2f} s without it")
    print(f"health evaluation of {given.schedules} schedules: {percent:.2f}% of a core")
    if percent > PERCENT_MAX:
        raise SystemExit(f"that exceeds the target of {PERCENT_MAX}%")


if __name__ == "__main__":
    main()
