#!/usr/bin/env python3
"""Compares each SDK with the library that its language's users would otherwise choose, and measures isolation and memory.

setup.sh installs the peers, and a missing one is skipped with the reason. The output ends with one line of JSON. The exit status is 1
if a job is lost or starts twice. benches/README.md explains the method and its caveats.
"""

import argparse
import dataclasses
import functools
import json
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

from python_harness import ROOT
from python_harness.arguments import (
    executable,
    names_among,
    positive_float,
    positive_int,
)
from python_harness.figures import Figures, medians, print_row
from python_harness.peer_servers import describe_host
from python_kit import exit_on_signals

from sdk_peers import workloads
from sdk_peers.client import Load
from sdk_peers.systems import (
    BUILDS,
    FLOOR,
    LANGUAGES,
    PEER_OF,
    RAFTSMAN,
    RELEASE,
    SIDES,
    WAITING_PEER,
    System,
)
from sdk_peers.targets import Ratios, print_targets, ratios_of

WORKLOADS = ("speed", "slots", "isolation", "memory", "queues")
#: Only the Rust client can saturate the cluster, and only the TypeScript client serves several queues.
LANGUAGES_OF = {"isolation": ["rust"], "queues": ["typescript"]}


def main() -> None:
    arguments = parse_arguments()
    exit_on_signals()
    host = describe_host()
    print(host)
    measures: dict[str, Callable[[System], Figures]] = {
        "speed": functools.partial(workloads.speed, scale=arguments.scale, seconds=arguments.seconds, load=Load(log_lines=arguments.log_lines)),
        "slots": functools.partial(workloads.slots, scale=arguments.scale, seconds=arguments.seconds),
        "isolation": functools.partial(workloads.isolation, scale=arguments.scale),
        "memory": functools.partial(workloads.memory, scale=arguments.scale),
        "queues": functools.partial(workloads.queues, scale=arguments.scale),
    }
    summary = {}
    all_ratios: Ratios = {}
    for workload in arguments.workloads:
        for language in LANGUAGES_OF.get(workload, arguments.only):
            print(f"\n{workload}, {language}")
            results = alternate(measures[workload], prepare_systems(workload, language, arguments), arguments.rounds)
            ratios = ratios_of(results)
            rows = {str(system): medians(rounds) for system, rounds in results.items()}
            rows |= {f"{own} / {other}": medians(rounds) for (own, other), rounds in ratios.items()}
            for name, figures in rows.items():
                print_row(f"median, {name}", figures)
            summary[f"{workload}/{language}"] = rows
            if workload == "speed":
                all_ratios |= ratios
    if all_ratios and "3" in arguments.copies:
        print_targets(all_ratios)
    print(json.dumps({"bench": "sdk_peers", "host": host, **summary}))


def prepare_systems(workload: str, language: str, arguments: argparse.Namespace) -> list[System]:
    """Returns the selected systems that can run. Only `speed` and `queues` compare them with peers."""
    sides = [side for side in SIDES if side in arguments.sides and (language != "rust" or side in (RAFTSMAN, FLOOR))]
    counts = [int(count) for count in arguments.copies]
    if workload == "queues":
        sides = [side for side in sides if side not in (FLOOR, WAITING_PEER)]
    elif workload == "slots":
        sides = [side for side in sides if side in (RAFTSMAN, RELEASE)]
    elif workload != "speed":
        sides, counts = [RAFTSMAN], [max(counts)]
    if WAITING_PEER in sides and PEER_OF[language].server != "redis-server":
        sides.remove(WAITING_PEER)
    systems = []
    for side in sides:
        system = System(language, side, counts[0], arguments.binary, arguments.rust_client, arguments.release)
        if reason := system.reason_to_skip():
            print(f"  skipped {system.name}: {reason}")
        else:
            systems.append(install_release(system) if side == RELEASE else system)
    return [dataclasses.replace(system, copies=count) for count in counts for system in systems if count > 1 or system.side != WAITING_PEER]


def install_release(system: System) -> System:
    """Builds the client with the release's SDK, and returns the system with the release's server."""
    script = Path(__file__).with_name("setup-release.sh")
    try:
        subprocess.check_call([script, system.name, system.language, system.build, BUILDS / "java/libraries"])
        binary = subprocess.check_output([ROOT / "tests/released/binary.sh", system.name], text=True)
    except subprocess.CalledProcessError:
        raise SystemExit(f"could not install release {system.name}") from None
    return dataclasses.replace(system, binary=Path(binary.strip()))


def alternate(measure: Callable[[System], Figures], systems: list[System], rounds: int) -> dict[System, list[Figures]]:
    """Every second round runs the systems in reverse order."""
    results: dict[System, list[Figures]] = {system: [] for system in systems}
    for number in range(rounds):
        for system in systems[:: -1 if number % 2 else 1]:
            results[system].append(measure(system))
            print_row(f"round {number + 1}, {system}", results[system][-1])
    return results


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    add = parser.add_argument
    add("binary", type=executable, help="the raftsman binary")
    add("--only", type=names_among(LANGUAGES), default=",".join(LANGUAGES), help="the languages")
    add("--workloads", type=names_among(WORKLOADS), default="speed", help=f"among {', '.join(WORKLOADS)}, or all")
    add("--rounds", type=positive_int, default=3, help="the number of runs of each system")
    add("--scale", type=positive_float, default=1.0, help="multiplies the durations and job counts")
    add("--seconds", type=positive_float, help=f"the time for which `speed` counts starts, in place of {workloads.THROUGHPUT_SECONDS} times --scale")
    add("--log-lines", type=positive_int, default=0, help="the number of lines that each job of `speed` logs; the peers' jobs log none")
    add("--copies", type=names_among(("1", "3")), default="1,3", help="the numbers of copies that each system stores")
    add("--sides", type=names_among([side for side in SIDES if side != RELEASE]), default="raftsman,peer,wait,floor", help="the systems")
    add("--release", metavar="COMMIT", help="also measure the server and the SDKs of this release, except in Rust")
    add("--rust-client", type=executable, help="the program built from clients/rust; `make bench` passes it")
    arguments = parser.parse_args()
    if arguments.release:
        arguments.sides.append(RELEASE)
    return arguments


if __name__ == "__main__":
    main()
