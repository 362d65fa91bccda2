#!/usr/bin/env python3
"""Measures the share of a core that the leader spends on the health of idle schedules.

Two single-node clusters hold the same schedules and run side by side, but only one evaluates the alarm rules. The
measurement lasts until that one has reported a stale job that was submitted last, so it covers most of a sweep. The
benchmark fails if the difference exceeds 2% of a core.

With --overview-against, it measures the CPU time of the console's Overview instead, in alternating rounds with that
release. It fails if the Overview misses the stale job, or costs more than twice as much as in the release.
"""

import argparse
import statistics
import sys
import time
from pathlib import Path
from typing import Any

sys.dont_write_bytecode = True

from python_harness.arguments import executable, positive_int
from python_harness.cluster import Cluster, ClusterOptions, running_cluster
from python_harness.overview import load_overview, overview_cpu_seconds
from python_harness.usage import cpu_seconds
from python_kit import wait_until

PERCENT_MAX = 2.0
OVERVIEW_RATIO_MAX = 2.0
ROUNDS = 3
BATCH = 1_000
#: Long enough for the planning of the new schedules and for the first flush to end.
SETTLE_SECONDS = 20
TIMEOUT_SECONDS = 7_200


def schedule(name: str, no_success_for: str = "720h") -> dict[str, Any]:
    notify = {"no_success_for": no_success_for, "finish_within": "4h"}
    job = {"task_id": name, "node_group": "idle", "kind": "report", "payload": "x" * 200, "notify": notify}
    return job | {"cron": {"expression": "0 0 2 29 2 ?"}}


def fill(clusters: tuple[Cluster, ...], count: int) -> None:
    for first in range(0, count, BATCH):
        for cluster in clusters:
            cluster.call("jobs/batch", {"jobs": [schedule(f"s{n}") for n in range(first, min(first + BATCH, count))]})
    time.sleep(SETTLE_SECONDS)


def compare_overview(binary: Path, release: Path, count: int) -> None:
    # No alarm is evaluated, so only the search itself can find the stale job.
    options = ClusterOptions(nodes=1, settings=["alarms.evaluate_every=24h"])
    with running_cluster(binary, options) as current, running_cluster(release, options) as released:
        fill((current, released), count)
        for cluster in (current, released):
            cluster.call("jobs", schedule("last", no_success_for="1ms"))
        rounds = [(overview_cpu_seconds(current), overview_cpu_seconds(released, is_release=True)) for _ in range(ROUNDS)]
        listed = load_overview(current)
    now, before = (statistics.median(seconds) for seconds in zip(*rounds, strict=True))
    print(f"Overview with {count} schedules: {now * 1000:.1f} ms of CPU time, {now / before:.2f} times the release's {before * 1000:.1f} ms")
    if [problem["task_id"] for problem in listed["problems"]] != ["last"] or listed["incomplete"]:
        raise SystemExit(f"the Overview must list exactly the stale job, but got {listed}")
    if now > OVERVIEW_RATIO_MAX * before:
        raise SystemExit(f"that exceeds the target of {OVERVIEW_RATIO_MAX} times")


def measure(binary: Path, count: int) -> tuple[float, float, float]:
    """Returns the duration of the measurement, and the CPU time with and without the evaluation."""
    with (
        running_cluster(binary, ClusterOptions(nodes=1)) as evaluating,
        running_cluster(binary, ClusterOptions(nodes=1, settings=["alarms.evaluate_every=24h"])) as resting,
    ):
        clusters = (evaluating, resting)
        fill(clusters, count)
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
    parser.add_argument("--overview-against", type=executable, metavar="RELEASE")
    given = parser.parse_args()
    if given.overview_against:
        compare_overview(given.raftsman, given.overview_against, given.schedules)
        return
    seconds, with_rules, without = measure(given.raftsman, given.schedules)
    percent = (with_rules - without) / seconds * 100
    print(f"CPU time in {seconds:.0f} s: {with_rules:.2f} s with the evaluation, {without:.2f} s without it")
    print(f"health evaluation of {given.schedules} schedules: {percent:.2f}% of a core")
    if percent > PERCENT_MAX:
        raise SystemExit(f"that exceeds the target of {PERCENT_MAX}%")


if __name__ == "__main__":
    main()
