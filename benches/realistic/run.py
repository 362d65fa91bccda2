#!/usr/bin/env python3
"""Runs realistic workloads on new three-node clusters, and compares a binary with a baseline in alternating pairs.

It prints every run, then the median of each workload's main measure, then one line of JSON. It exits with status 1 if a job is lost
or a run is incomplete. benches/README.md explains the method.
"""

import argparse
import json
import os
import resource
import signal
import sys
from pathlib import Path

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

from python_harness.arguments import (
    executable,
    names_among,
    positive_float,
    positive_int,
)
from python_kit import WaitTimeoutError

from realistic.driver import RunOptions
from realistic.report import Results, format_figures, print_table
from realistic.workloads import MAIN, WORKLOADS


def main() -> int:
    arguments = parse_arguments()
    # Each of 1,000 TaskTrackers has its own connections, and the JobTrackers inherit the limit.
    _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    # The exception stops the running cluster and removes its data.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    print(f"{os.cpu_count()} cores, load average {os.getloadavg()[0]:.1f} at the start", flush=True)
    summaries = {name: run_pairs(name, arguments).summary() for name in arguments.only}
    print()
    print_table(summaries)
    print(json.dumps({"bench": "realistic", "pairs": arguments.pairs, "scale": arguments.scale, "workloads": summaries}))
    return 1 if any("error" in summary for summary in summaries.values()) else 0


def parse_arguments() -> argparse.Namespace:
    workloads = "\n".join(f"  {name:<21}{workload.description}" for name, workload in WORKLOADS.items())
    parser = argparse.ArgumentParser(
        description=__doc__, epilog=f"workloads:\n{workloads}", formatter_class=argparse.RawDescriptionHelpFormatter
    )
    add = parser.add_argument
    add("binary", type=executable, help="the raftsman binary")
    add("--baseline", type=executable, metavar="OLD", help="the binary to compare it with")
    add("--only", type=names_among(WORKLOADS), default=list(MAIN), help=f"workloads, or all (default: {','.join(MAIN)})")
    add("--pairs", type=positive_int, default=3, help="runs of each workload with each binary (default: 3)")
    add("--scale", type=positive_float, default=1.0, help="multiplies the job counts; figures of different scales do not compare")
    add("--timeout-scale", type=positive_float, default=1.0, help="multiplies the timeouts, for a busy host")
    return parser.parse_args()


def run_pairs(name: str, arguments: argparse.Namespace) -> Results:
    """Runs one workload until its first failure. The binaries alternate in going first."""
    workload = WORKLOADS[name]
    results = Results(workload.measure)
    sides = [("baseline", arguments.baseline, results.baseline)] if arguments.baseline else []
    sides.append(("binary", arguments.binary, results.binary))
    for pair in range(1, arguments.pairs + 1):
        for side, binary, runs in sides:
            try:
                runs.append(workload.scenario.measure(RunOptions(binary, arguments.scale, arguments.timeout_scale)))
            except (RuntimeError, OSError, EOFError, WaitTimeoutError) as error:
                print(f"{name} {pair} {side}: FAILED: {error}", flush=True)
                results.error = f"{side}: {error}"
                return results
            print(f"{name} {pair} {side}: {format_figures(runs[-1])}", flush=True)
        sides.reverse()
    return results


if __name__ == "__main__":
    sys.exit(main())
