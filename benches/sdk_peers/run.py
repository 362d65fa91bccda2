#!/usr/bin/env python3
"""Compares each SDK with the library that its language's users would otherwise choose, and measures isolation and memory.

setup.sh installs the peers, and a missing one is skipped with the reason. The output ends with one line of JSON. The exit status is 1
if a job is lost or starts twice. benches/README.md explains the method and its caveats.
"""

import argparse
import json
import statistics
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
from python_harness.peer_servers import describe_host
from python_kit import exit_on_signals

from sdk_peers import workloads
from sdk_peers.systems import LANGUAGES, RAFTSMAN, System, systems_of
from sdk_peers.workloads import Figures

WORKLOADS = {"speed": workloads.speed, "isolation": workloads.isolation, "memory": workloads.memory}


def main() -> None:
    arguments = parse_arguments()
    exit_on_signals()
    host = describe_host()
    print(host)
    summary = {}
    for workload in arguments.workloads:
        # Only the Rust client can saturate the cluster.
        for language in ["rust"] if workload == "isolation" else arguments.only:
            own = System(language, RAFTSMAN, arguments.binary, arguments.rust_client)
            systems = systems_of(own, arguments.python_baseline) if workload == "speed" and not arguments.no_peers else [own]
            summary[f"{workload}/{language}"] = compare(workload, systems, arguments.rounds, arguments.scale)
    print(json.dumps({"bench": "sdk_peers", "host": host, **summary}))


def compare(workload: str, systems: list[System], rounds: int, scale: float) -> dict[str, Figures]:
    """Runs the systems in alternating order. Returns each one's medians, and the medians of Raftsman's ratios within a round."""
    print(f"\n{workload}, {systems[0].language}")
    results: dict[str, list[Figures]] = {}
    for system in systems:
        if reason := system.reason_to_skip():
            print(f"  skipped {system.name}: {reason}")
        else:
            results[system.name] = []
    for number in range(rounds):
        for system in systems[:: -1 if number % 2 else 1]:
            if system.name in results:
                results[system.name].append(WORKLOADS[workload](system, scale))
                print_row(f"round {number + 1}, {system.name}", results[system.name][-1])
    for other in [name for name in results if name != RAFTSMAN and RAFTSMAN in results]:
        pairs = zip(results[RAFTSMAN], results[other])
        results[f"{RAFTSMAN} / {other}"] = [{name: own[name] / peer[name] for name in ("jobs_per_second", "p50_ms")} for own, peer in pairs]
    medians = {name: {key: round(statistics.median(row[key] for row in rows), 3) for key in rows[0]} for name, rows in results.items()}
    for name, figures in medians.items():
        print_row(f"median, {name}", figures)
    return medians


def print_row(label: str, figures: Figures) -> None:
    cells = (f"{name} {value:,.{0 if value >= 100 else 2}f}" for name, value in figures.items())
    print(f"  {label + ':':<33}", "  ".join(cells), flush=True)


def existing_path(text: str) -> Path:
    if not Path(text).exists():
        raise argparse.ArgumentTypeError(f"{text} does not exist")
    return Path(text).resolve()


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    add = parser.add_argument
    add("binary", type=executable, help="the raftsman binary")
    add("--only", type=names_among(LANGUAGES), default=",".join(LANGUAGES), help="the languages")
    add("--workloads", type=names_among(WORKLOADS), default="speed", help=f"among {', '.join(WORKLOADS)}, or all")
    add("--rounds", type=positive_int, default=3, help="the number of runs of each system")
    add("--scale", type=positive_float, default=1.0, help="multiplies the durations and job counts")
    add("--no-peers", action="store_true", help="measure only Raftsman")
    add("--python-baseline", type=existing_path, nargs=2, metavar=("BINARY", "WHEEL"), help="also compare Python with another release")
    add("--rust-client", type=executable, help="the program built from clients/rust; `make bench` passes it")
    return parser.parse_args()


if __name__ == "__main__":
    main()
