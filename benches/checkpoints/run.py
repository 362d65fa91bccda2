#!/usr/bin/env python3
"""Compares ten checkpointed steps in Python with Restate and DBOS, counts side effects after kills, and measures parked runs' memory.

setup.sh installs the peers, and a missing one is skipped with the reason. The output ends with one line of JSON. The exit status is 1
if a result is wrong or a target is missed. benches/README.md explains the method.
"""

import argparse
import json
import shutil
import signal
import statistics
import sys
from pathlib import Path
from typing import Any

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "sdk/python/src"))

from python_harness import SDK
from python_harness.arguments import (
    executable,
    names_among,
    positive_float,
    positive_int,
)
from python_harness.peer_servers import describe_host
from workflow_peers import installation
from workflow_peers.job import KillPoint
from workflow_peers.launcher import run_system
from workflow_peers.settings import STEPS, Options

from checkpoints import memory
from checkpoints.client import KILL_POINTS

SYSTEMS = ("raftsman", "restate", "dbos")
WORKLOADS = ("speed", "kills", "memory")
TINY = {"rounds": 1, "samples": 2, "runs": 4, "parked": 30}
PARKED_BYTES_MAX = 500
#: A system that needs longer for one workload is assumed to hang.
TIME_LIMIT_SECONDS = 300


class Benchmark:
    def __init__(self, arguments: argparse.Namespace) -> None:
        self.arguments = arguments
        #: The versions of each system, or the reason why it is skipped.
        self.systems: dict[str, str] = {}
        self.problems: list[str] = []

    def speed(self) -> dict[str, Any]:
        rounds: dict[str, list[dict[str, float]]] = {}
        order = list(self.arguments.only)
        for number in range(1, self.arguments.rounds + 1):
            for system in order:
                if figures := self._run(system, "speed").get("speed"):
                    rounds.setdefault(system, []).append(figures)
                    print(f"round {number}: {system}: {describe(figures)}", flush=True)
            order.append(order.pop(0))
        summary = {system: medians(values) for system, values in rounds.items()}
        own = rounds.pop("raftsman", None)
        for peer, values in rounds.items() if own else ():
            pairs = zip(own or (), values, strict=True)
            ratios = summary[f"raftsman/{peer}"] = medians([{name: ours[name] / theirs[name] for name in ours} for ours, theirs in pairs])
            if ratios["p50_ms"] > 1 or ratios["runs_per_second"] < 1:
                self._miss_target(f"Raftsman is slower than {peer}")
        for name, figures in summary.items():
            print(f"median of {name}: {describe(figures)}")
        return summary

    def kills(self) -> dict[str, Any]:
        expected = [2 if KILL_POINTS.get(step) is KillPoint.AFTER_EFFECT else 1 for step in range(STEPS)]
        summary = {}
        for system in self.arguments.only:
            if system != "restate" and (effects := self._run(system, "kills").get("effects")):
                summary[system] = effects
                print(f"{system}: {sum(effects)} effects after {len(KILL_POINTS)} kills; by step: {effects}", flush=True)
                if effects != expected:
                    self.problems.append(f"{system} had the effects {effects} instead of {expected}")
        return summary

    def memory(self) -> dict[str, Any]:
        if reason := memory.reason_to_skip(self.arguments.binary):
            print(f"memory: skipped: {reason}")
            return {"skipped": reason}
        figures = memory.measure(self.arguments.binary, self.arguments.parked)
        print(f"memory: {describe(figures)}")
        if figures["bytes_per_run"] > PARKED_BYTES_MAX:
            self._miss_target(f"a parked run takes more than {PARKED_BYTES_MAX} bytes")
        return figures

    def _run(self, system: str, workload: str) -> dict[str, Any]:
        given = self.arguments
        options = Options(str(given.binary), str(SDK), [workload], chains=given.samples, dbos_poll=given.dbos_poll)
        result = run_system(system, options, TIME_LIMIT_SECONDS, "checkpoints.client", [str(given.runs)])
        if "error" in result:
            raise SystemExit(f"{system} failed: {result['error']}; its data and logs are in {result['folder']}")
        if "folder" in result:
            shutil.rmtree(result["folder"], ignore_errors=True)
        self.systems[system] = result.get("versions") or f"skipped: {result['skipped']}"
        return result

    def _miss_target(self, problem: str) -> None:
        if not self.arguments.tiny:
            self.problems.append(problem)


def main() -> int:
    arguments = parse_arguments()
    # The exception ends the running system's processes.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    installation.FOLDER.mkdir(parents=True, exist_ok=True)
    host, benchmark = describe_host(), Benchmark(arguments)
    print(host, flush=True)
    results = {name: getattr(benchmark, name)() for name in arguments.workloads}
    for system, description in benchmark.systems.items():
        print(f"{system}: {description}")
    for problem in benchmark.problems:
        print(f"FAILED: {problem}")
    print(json.dumps({"bench": "checkpoints", "host": host, "systems": benchmark.systems, **results}))
    return 1 if benchmark.problems else 0


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    add = parser.add_argument
    add("binary", type=executable, help="the raftsman binary")
    add("--only", type=names_among(SYSTEMS), default=",".join(SYSTEMS), help="the systems to run")
    add("--workloads", type=names_among(WORKLOADS), default=",".join(WORKLOADS), help="the workloads to run")
    add("--tiny", action="store_true", help="use tiny sizes and no targets, only to check that everything works")
    add("--rounds", type=positive_int, default=3, help="how often the speed of each system is measured")
    add("--samples", type=positive_int, default=30, help="the number of lone runs per round, for the latency")
    add("--runs", type=positive_int, default=200, help="the number of runs per round, for the throughput")
    add("--parked", type=positive_int, default=45_000, help="the number of parked runs")
    add("--dbos-poll", type=positive_float, default=0.01, help="seconds between DBOS's polls; its own default is 1")
    arguments = parser.parse_args()
    vars(arguments).update(TINY if arguments.tiny else {})
    return arguments


def medians(rounds: list[dict[str, float]]) -> dict[str, float]:
    return {name: round(statistics.median(figures[name] for figures in rounds), 3) for name in rounds[0]}


def describe(figures: dict[str, float]) -> str:
    return ", ".join(f"{name} {round(value, 2)}" for name, value in figures.items())


if __name__ == "__main__":
    sys.exit(main())
