#!/usr/bin/env python3
"""Compares two raftsman builds by running them alternately as JobTrackers under the same clients and TaskTrackers.

It prints the ratio of the second build's results to the first's for each pair of runs, and the median ratio.

    cargo bench --features server --no-run --bench end_to_end --bench failover    # prints the paths of both programs
    benches/versions.py OLD NEW --end-to-end PROGRAM --failover PROGRAM [--pairs 10] [--seconds 4]
    benches/versions.py BUILD BUILD --closed --end-to-end PROGRAM    # the cost of tokens and of TLS on both ports

A host's speed drifts by more than the regression thresholds of a release. Therefore only ratios within a pair count,
and the builds alternate in going first.
"""

import argparse
import json
import os
import shlex
import statistics
import subprocess
import tempfile
from pathlib import Path

# Each figure of a benchmark's line, and the word for more of it.
FIGURES = {
    "jobs_per_second": "throughput",
    "unloaded_ack_ms.p50": "submit to acknowledgement, median",
    "unloaded_start_ms.p50": "submit to start, median",
    "half_ack_ms.p50": "the same at half load: acknowledgement",
    "half_start_ms.p50": "the same at half load: start",
    "aged_100.jobs_per_second": "throughput that lasts",
    "aged_50.start_ms.p99": "submit to start at half of the peak with old runs, p99",
    "kill_p50_ms": "silence around a killed leader, median",
    "hand_over_p50_ms": "silence around a stopped leader, median",
}


def figure(line: dict, path: str) -> float | None:
    """The value at a path such as `unloaded_ack_ms.p50`."""
    value = line
    for name in path.split("."):
        if not isinstance(value, dict) or name not in value:
            return None
        value = value[name]
    return float(value)


class Build:
    """JobTrackers of one build, and what a program needs to speak to them."""

    def __init__(self, jobtracker: str, options: list[str] | None = None, environment: dict[str, str] | None = None) -> None:
        self.options = ["--jobtracker", jobtracker, *(options or [])]
        self.environment = environment or {}


def closed(build: str, directory: Path) -> Build:
    """The same build with TLS on both ports and tokens."""
    for words in (["ca", "create"], ["cert", "create", "127.0.0.1"]):
        subprocess.run([build, "tls", *words], cwd=directory, check=True, capture_output=True)
    # The benchmark reads /metrics in plain text; its clients speak TLS.
    settings = {"client_mode": "prefer", "peer_mode": "require", "ca_file": "ca.pem", "cert_file": "127.0.0.1.pem"}
    settings |= {"key_file": "127.0.0.1-key.pem", "peer_names": "127.0.0.1"}
    words = [f"tls.{name}={directory / value if name.endswith('file') else value}" for name, value in settings.items()]
    options = shlex.join(word for setting in [*words, "auth.mode=token", "auth.open_metrics=true"] for word in ("--set", setting))
    script = directory / "jobtracker"
    script.write_text(f'#!/bin/sh\n[ "$1" != jobtracker ] || set -- "$@" {options}\nexec {shlex.quote(build)} "$@"\n')
    script.chmod(0o755)
    return Build(str(script), ["--closed"], {"RAFTSMAN_CA_FILE": str(directory / "ca.pem")})


def run(program: str, build: Build, options: list[str]) -> dict:
    """One run of a benchmark; its last line is JSON. A missed bar ends it with an error, and is no reason to stop here."""
    command = [program, *build.options, *options]
    environment = os.environ | build.environment
    ended = subprocess.run(command, capture_output=True, text=True, check=False, env=environment)
    lines = [line for line in ended.stdout.splitlines() if line.startswith("{")]
    if not lines:
        raise SystemExit(f"{' '.join(command)} measured nothing:\n{ended.stdout[-2000:]}{ended.stderr[-2000:]}")
    return json.loads(lines[-1])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("old")
    parser.add_argument("new")
    parser.add_argument("--end-to-end", metavar="PROGRAM")
    parser.add_argument("--failover", metavar="PROGRAM")
    parser.add_argument("--aged", metavar="PROGRAM", help="takes minutes per pair: a million jobs run first")
    parser.add_argument("--closed", action="store_true", help="require TLS and tokens in the second build")
    parser.add_argument("--pairs", type=int, default=10)
    parser.add_argument("--seconds", type=int, default=4)
    given = parser.parse_args()
    with tempfile.TemporaryDirectory() as directory:
        old, new = Build(given.old), closed(given.new, Path(directory)) if given.closed else Build(given.new)
        measure(given, old, new)


def measure(given: argparse.Namespace, old: Build, new: Build) -> None:
    """Runs the pairs and prints them."""
    benches = [
        (given.end_to_end, ["--seconds", str(given.seconds)]),
        (given.failover, ["--kills", "5", "--stops", "0", "--graceful", "5"]),
        (given.aged, ["--percent", "100,50"]),
    ]
    pairs: dict[str, list[tuple[float, float]]] = {}
    for number in range(given.pairs):
        order = ["old", "new"] if number % 2 == 0 else ["new", "old"]
        for program, options in benches:
            if not program:
                continue
            lines = {which: run(program, old if which == "old" else new, options) for which in order}
            for path in FIGURES:
                first, second = figure(lines["old"], path), figure(lines["new"], path)
                if first and second:
                    pairs.setdefault(path, []).append((first, second))
                    print(f"pair {number + 1}: {path} {first:.3f} -> {second:.3f}, {second / first:.3f}", flush=True)
    for path, both in pairs.items():
        ratios = sorted(second / first for first, second in both)
        first, second = (statistics.median(one) for one in zip(*both, strict=True))
        middle = f"{first:.3f} -> {second:.3f}: median ratio {statistics.median(ratios):.3f}"
        print(f"{FIGURES[path]}: {middle}, from {ratios[0]:.3f} to {ratios[-1]:.3f}")


if __name__ == "__main__":
    main()
