#!/usr/bin/env python3
"""Measures how late the runs of cron jobs start, at a steady rate and in a burst, each also with a kill of the leader.

The output ends with one line of JSON. The exit status is 1 if a run is missing, repeated or early. benches/README.md explains the method.
"""

import argparse
import contextlib
import functools
import json
import math
import os
import sys
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path
from typing import BinaryIO

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

from python_harness.arguments import executable, names_among, positive_int
from python_harness.cluster import Cluster, ClusterOptions, running_cluster
from python_harness.figures import Figures, compared, medians, percentile, print_row
from python_harness.go_programs import build_go_program
from python_kit import WaitTimeoutError, exit_on_signals, wait_until

WORKLOADS = ("steady", "steady-kill", "burst", "burst-kill")
FAULTS = ("missing", "repeated", "early")
GROUP = "bench"
BATCH = 1_000
#: The period of each job at the steady rate. It must divide a minute.
PERIOD_SECONDS = 10
#: The time between the expected end of the submits and the first measured occurrence.
SETTLE_SECONDS = 3
#: A run counts as missing this long after the last occurrence. The time exceeds the default lease and misfire threshold.
MISSING_AFTER_SECONDS = 120

#: A job's number and a scheduled Unix second.
Occurrence = tuple[int, int]


@dataclass(frozen=True)
class Plan:
    #: The cron expression of each job.
    expressions: list[str]
    #: The Unix seconds whose occurrences are measured.
    window: range
    occurrences: set[Occurrence]

    @property
    def starts_before_kill(self) -> float:
        """The leader dies when half of the runs of the middle second have started."""
        return (len(self.window) // 2 + 0.5) * len(self.occurrences) / len(self.window)


class Starts:
    """Follows the worker's output, and keeps the starts of the plan's occurrences."""

    def __init__(self, output: BinaryIO, plan: Plan) -> None:
        self._output, self._plan, self._partial_line = output, plan, b""
        self._lateness_ms: dict[Occurrence, float] = {}
        self._repeated = 0

    def read(self) -> int:
        """Returns the number of occurrences that have started."""
        *lines, self._partial_line = (self._partial_line + self._output.read()).split(b"\n")
        for line in lines:
            job, second, lateness_us = map(int, line.split())
            if (job, second) in self._lateness_ms:
                self._repeated += 1
            elif (job, second) in self._plan.occurrences:
                self._lateness_ms[job, second] = lateness_us / 1000
        return len(self._lateness_ms)

    def figures(self) -> Figures:
        started, values = self.read(), list(self._lateness_ms.values())
        if not started:
            raise RuntimeError("no run started")
        return {
            "runs": started,
            "p50_ms": percentile(values, 50),
            "p99_ms": percentile(values, 99),
            "max_ms": max(values),
            "missing": len(self._plan.occurrences) - started,
            "repeated": self._repeated,
            "early": sum(value < 0 for value in values),
        }


def main() -> None:
    arguments = parse_arguments()
    exit_on_signals()
    results: dict[str, list[Figures]] = {name: [] for name in arguments.only}
    with tempfile.TemporaryDirectory(prefix="raftsman-bench-") as folder:
        worker = build_go_program(Path(__file__).resolve().with_name("worker.go"), Path(folder))
        for number in range(arguments.rounds):
            for name, rows in results.items():
                run_once = functools.partial(measure, name, worker, arguments)
                rows.append(compared(run_once, (arguments.binary, arguments.baseline), number, "p50_ms"))
                print_row(f"round {number + 1}, {name}", rows[-1])
    summary = {name: summarise(rows) for name, rows in results.items()}
    for name, figures in summary.items():
        print_row(f"all rounds, {name}", figures)
    print(json.dumps({"bench": "cron_lateness", **summary}))
    if any(figures[fault] for figures in summary.values() for fault in FAULTS):
        raise SystemExit("some runs were missing, repeated or early")


def summarise(rounds: list[Figures]) -> Figures:
    """Only the percentiles are medians, because a median would hide one bad round."""
    totals = {name: sum(row[name] for row in rounds) for name in ("runs", *FAULTS)}
    return medians(rounds) | totals | {"max_ms": max(row["max_ms"] for row in rounds)}


def measure(workload: str, worker: Path, arguments: argparse.Namespace, binary: Path) -> Figures:
    with running_cluster(binary, ClusterOptions()) as cluster:
        path = cluster.folder / "starts"
        with path.open("wb") as sink, path.open("rb") as output:
            command = (worker, cluster.addresses, GROUP, arguments.slots)
            cluster.processes.spawn("worker", *command, stdout=sink, env={}).wait_for_output("^ready$")
            plan = steady_plan(arguments) if workload.startswith("steady") else burst_plan(arguments)
            submit(cluster, plan)
            starts, (leader, first_term) = Starts(output, plan), cluster.leadership()

            def wait_for_starts(count: float, pause_seconds: float) -> None:
                timeout, check = plan.window.stop + MISSING_AFTER_SECONDS - time.time(), cluster.processes.check_running
                with contextlib.suppress(WaitTimeoutError):
                    wait_until(lambda: starts.read() >= count, timeout_seconds=timeout, pause_seconds=pause_seconds, check=check)

            if workload.endswith("-kill"):
                wait_for_starts(plan.starts_before_kill, 0.005)
                cluster.kill(cluster.nodes.index(leader))
            wait_for_starts(len(plan.occurrences), 0.25)
            # A run can start again until its result is committed.
            wait_until(lambda: cluster.is_drained(GROUP), "all runs have finished", timeout_seconds=MISSING_AFTER_SECONDS, pause_seconds=0.1)
            terms = cluster.leadership()[1] - first_term
            return starts.figures() | {"new_terms": terms}


def steady_plan(arguments: argparse.Namespace) -> Plan:
    jobs = arguments.rate * PERIOD_SECONDS
    first = first_second(jobs, arguments.submit_rate)
    window = range(first, first + arguments.seconds)
    occurrences = {(job, second) for second in window for job in range(second % PERIOD_SECONDS, jobs, PERIOD_SECONDS)}
    return Plan([f"{job % PERIOD_SECONDS}/{PERIOD_SECONDS} * * * * ?" for job in range(jobs)], window, occurrences)


def burst_plan(arguments: argparse.Namespace) -> Plan:
    due = first_second(arguments.burst, arguments.submit_rate)
    daily = time.strftime("%S %M %H * * ?", time.gmtime(due))
    return Plan([daily] * arguments.burst, range(due, due + 1), {(job, due) for job in range(arguments.burst)})


def first_second(jobs: int, submit_rate: int) -> int:
    return math.ceil(time.time() + jobs / submit_rate + SETTLE_SECONDS)


def submit(cluster: Cluster, plan: Plan) -> None:
    for first in range(0, len(plan.expressions), BATCH):
        jobs = [
            {"task_id": f"{job:08}", "node_group": GROUP, "kind": "noop", "payload": os.urandom(100).hex(), "cron": {"expression": cron}}
            for job, cron in enumerate(plan.expressions[first : first + BATCH], first)
        ]
        for result in cluster.call("jobs/batch", {"jobs": jobs})["results"]:
            if not result.get("job_id"):
                raise RuntimeError(f"a job was rejected: {result}")
    if time.time() > plan.window.start - 1:
        raise RuntimeError("the jobs were not submitted a second before they were due; lower --submit-rate")


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    add = parser.add_argument
    add("binary", type=executable, help="the raftsman binary")
    add("--baseline", type=executable, metavar="OLD", help="a binary with whose p50 each round is compared")
    add("--only", type=names_among(WORKLOADS), default=",".join(WORKLOADS), help="the workloads")
    add("--rounds", type=positive_int, default=3, help="the number of runs of each workload")
    add("--rate", type=positive_int, default=1_000, help="the occurrences per second of the steady workloads")
    add("--seconds", type=positive_int, default=30, help="the duration of the steady workloads")
    add("--burst", type=positive_int, default=100_000, help="the number of jobs that fall due at once")
    add("--slots", type=positive_int, default=4_000, help="the worker's concurrency")
    add("--submit-rate", type=positive_int, default=5_000, help="a low estimate of the submits per second, which places the first occurrence")
    return parser.parse_args()


if __name__ == "__main__":
    main()
