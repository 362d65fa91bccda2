#!/usr/bin/env python3
"""Compares the throughput of CPU-bound Python jobs in threads and in child processes.

The script starts a one-node cluster and runs the worker command with each pool in alternating rounds. It reports the median of each
pool, and exits with status 1 if processes are less than `--ratio-min` times as fast. The output ends with one line of JSON.
"""

from __future__ import annotations

import argparse
import json
import os
import statistics
import subprocess
import sys
import time
from pathlib import Path

sys.dont_write_bytecode = True

from python_harness import SDK
from python_harness.arguments import executable
from python_harness.cluster import ClusterOptions, running_cluster

sys.path.insert(0, str(SDK))

from raftsman import Job, JobClient, Rejected, TaskTracker

TIMEOUT = 600
tracker = TaskTracker("bench")


@tracker.job("compute")
def compute(iterations: int) -> int:
    """Runs pure Python code, which needs the GIL throughout."""
    value = 0
    for number in range(iterations):
        value = (value * 31 + number) % 1_000_003
    return value


def run_jobs(client: JobClient, count: int, iterations: int) -> float:
    """Submits a batch, waits for all its jobs and returns the jobs per second."""
    start = time.monotonic()
    # The last job ends last, so waiting for it first keeps this process idle.
    for job in reversed(client.submit_many([Job(compute, iterations) for _ in range(count)])):
        if isinstance(job, Rejected):
            raise job
        job.result(TIMEOUT)
    return count / (time.monotonic() - start)


def measure(client: JobClient, addresses: str, pool: str, options: argparse.Namespace) -> float:
    """Starts a worker, warms it up and returns its throughput."""
    command = [sys.executable, "-B", "-m", "raftsman", "worker", f"{Path(__file__).stem}:tracker", "--log-level", "WARNING"]
    command += ["--pool", pool, "--concurrency", str(options.concurrency)]
    environment = {**os.environ, "PYTHONPATH": str(SDK), "PYTHONDONTWRITEBYTECODE": "1", "RAFTSMAN_ADDR": addresses}
    with subprocess.Popen(command, cwd=Path(__file__).parent, env=environment) as worker:
        try:
            run_jobs(client, options.concurrency, options.iterations)
            return run_jobs(client, options.jobs, options.iterations)
        finally:
            worker.terminate()


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("raftsman", type=executable, help="the raftsman binary")
    parser.add_argument("--jobs", type=int, default=40, help="jobs in each round")
    parser.add_argument("--iterations", type=int, default=3_000_000, help="loop iterations in each job")
    parser.add_argument("--concurrency", type=int, default=2)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--ratio-min", type=float, default=1.7)
    options = parser.parse_args()
    rates: dict[str, list[float]] = {"threads": [], "processes": []}
    # Settings for another cluster, such as its token, must not apply to this one.
    for name in [name for name in os.environ if name.startswith("RAFTSMAN_")]:
        del os.environ[name]
    with running_cluster(options.raftsman, ClusterOptions(nodes=1)) as cluster, JobClient(cluster.addresses) as client:
        for _ in range(options.rounds):
            for pool, values in rates.items():
                values.append(measure(client, cluster.addresses, pool, options))
                print(f"{pool}: {values[-1]:.2f} jobs/s", flush=True)
    threads, processes = (statistics.median(values) for values in rates.values())
    figures = {"threads_jobs_per_second": threads, "processes_jobs_per_second": processes, "ratio": processes / threads}
    print(json.dumps({"bench": "sdk_python_cpu", "cores": os.cpu_count(), **{name: round(value, 2) for name, value in figures.items()}}))
    return 0 if processes / threads >= options.ratio_min else 1


if __name__ == "__main__":
    sys.exit(main())
