#!/usr/bin/env python3
"""Measures short jobs on one Java TaskTracker, beside three JobTrackers on the same host.

It first submits 2,000 jobs per second, and then as many as possible at three levels of concurrency. A job occupies its slot until the
cluster has synced its result, so concurrency limits the throughput before the CPU does.
"""

import argparse
import os
import sys

sys.dont_write_bytecode = True

from python_harness import ROOT
from python_harness.arguments import executable, positive_float
from python_harness.cluster import ClusterOptions, running_cluster
from python_kit import run

#: The job count, concurrency and jobs per second of each run. A rate of 0 means unlimited.
RUNS = [(30_000, 256, 2_000), (20_000, 64, 0), (20_000, 256, 0), (20_000, 1_024, 0)]
TIMEOUT_SECONDS = 600


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("binary", type=executable, help="the raftsman binary")
    parser.add_argument("--scale", type=positive_float, default=1.0, help="multiplies the job counts")
    arguments = parser.parse_args()
    with running_cluster(arguments.binary, ClusterOptions()) as cluster:
        sources, classes = ROOT / "sdk/java/raftsman/src/main/java/io/github/raftsman", cluster.folder / "classes"
        # The other packages of the SDK need third-party libraries.
        files = [*sources.glob("*.java"), *sources.glob("internal/*.java"), ROOT / "benches/sdk_java/Jobs.java"]
        run("javac", "-encoding", "UTF-8", "-d", classes, *files, timeout_seconds=TIMEOUT_SECONDS)
        environment = {name: value for name, value in os.environ.items() if not name.startswith("RAFTSMAN_")}
        environment["RAFTSMAN_ADDR"] = cluster.addresses
        for jobs, concurrency, rate in RUNS:
            command = ["java", "-cp", classes, "Jobs", round(jobs * arguments.scale), concurrency, rate]
            print(run(*command, env=environment, timeout_seconds=TIMEOUT_SECONDS), end="", flush=True)


if __name__ == "__main__":
    main()
