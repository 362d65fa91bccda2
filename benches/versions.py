#!/usr/bin/env python3
"""Runs Rust benchmarks on a binary and on a baseline in alternating pairs, with the same clients and TaskTrackers.

It prints the ratio of the binary's result to the baseline's for each pair, and the median ratio. A host's speed drifts by more than a
typical regression, so only ratios within a pair count, and the two binaries alternate in going first.
"""

import argparse
import json
import os
import statistics
import subprocess
import sys
from pathlib import Path
from typing import Any

sys.dont_write_bytecode = True

from python_harness import ROOT
from python_harness.arguments import executable, names_among, positive_int

#: The compared figures of each benchmark, as paths in its JSON summary.
FIGURES = {
    "end_to_end": ["peak.jobs_per_second", "unloaded.ack_ms.p50", "unloaded.start_ms.p50", "half.ack_ms.p50", "half.start_ms.p50"],
    "failover": ["kill.p50_ms", "shutdown.p50_ms"],
    "steady_state": ["percent.100.jobs_per_second", "percent.50.start_ms.p99"],
}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("binary", type=executable, help="the raftsman binary")
    add("--baseline", type=executable, metavar="OLD", help="the binary to compare it with (default: the same binary)")
    add("--secure", action="store_true", help="enable TLS and tokens for the binary, but not for the baseline")
    add("--only", type=names_among(FIGURES), default="end_to_end,failover", help=f"among {','.join(FIGURES)} (default: %(default)s)")
    add("--pairs", type=positive_int, default=10, help="runs of each benchmark with each binary (default: 10)")
    add("--seconds", type=positive_int, default=4, help="the duration of each phase of end_to_end (default: 4)")
    arguments = parser.parse_args()
    options = {
        "end_to_end": ["--seconds", str(arguments.seconds)],
        "failover": ["--kills", "5", "--freezes", "0", "--shutdowns", "5"],
        "steady_state": ["--percent", "100,50"],
    }
    sides = [("old", arguments.baseline or arguments.binary, []), ("new", arguments.binary, ["--secure"] if arguments.secure else [])]
    pairs: dict[str, list[tuple[float, float]]] = {}
    for number in range(1, arguments.pairs + 1):
        for name in arguments.only:
            summaries = {side: run_benchmark(name, binary, options[name] + flags) for side, binary, flags in sides}
            for path in FIGURES[name]:
                old, new = figure(summaries["old"], path), figure(summaries["new"], path)
                pairs.setdefault(path, []).append((old, new))
                print(f"pair {number}: {path} {old:.3f} -> {new:.3f}, ratio {new / old:.3f}", flush=True)
        sides.reverse()
    for path, values in pairs.items():
        ratios = sorted(new / old for old, new in values)
        old, new = (statistics.median(side) for side in zip(*values, strict=True))
        print(f"{path}: {old:.3f} -> {new:.3f}, median ratio {statistics.median(ratios):.3f}, from {ratios[0]:.3f} to {ratios[-1]:.3f}")


def run_benchmark(name: str, binary: Path, options: list[str]) -> Any:
    """Returns a benchmark's JSON summary. A run that missed a time limit has one, but a run that lost a job does not."""
    command = [str(ROOT / "benches/run.sh"), name, *options]
    result = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=False, env=os.environ | {"BINARY": str(binary)})
    lines = [line for line in result.stdout.splitlines() if line.startswith("{")]
    if not lines:
        raise SystemExit(f"{name} failed with {binary}:\n{result.stdout[-2000:]}")
    return json.loads(lines[-1])


def figure(summary: Any, path: str) -> float:
    for name in path.split("."):
        summary = summary[name]
    return float(summary)


if __name__ == "__main__":
    main()
