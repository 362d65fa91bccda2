#!/usr/bin/env python3
"""Compares the workflows of Raftsman with those of Celery, DBOS, Restate and Temporal, each through its own Python SDK.

setup.sh installs the peers, and a missing one is skipped with the reason. The output ends with one line of JSON. The exit status is 1
if a job is lost, a result is wrong or a time limit is reached. benches/README.md explains the method and its caveats.
"""

import argparse
import dataclasses
import json
import shutil
import signal
import sys
import time
from pathlib import Path

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

from python_harness import SDK
from python_harness.arguments import (
    executable,
    names_among,
    positive_float,
    positive_int,
)
from python_harness.peer_servers import describe_host

from workflow_peers import installation
from workflow_peers.launcher import run_system
from workflow_peers.report import against_best_peer, print_report, problems
from workflow_peers.settings import WORKLOADS, Options
from workflow_peers.systems import SYSTEMS

TINY = {"chains": 2, "children": 20}
#: Each system that has yet to run keeps this share of the budget, so that one that hangs leaves time for the others.
RESERVED_SHARE = 1 / 7


def main() -> int:
    arguments = parse_arguments()
    chosen = {field.name: getattr(arguments, field.name) for field in dataclasses.fields(Options)}
    chosen |= {"binary": str(arguments.binary), "sdk": str(arguments.sdk.resolve()), **(TINY if arguments.tiny else {})}
    options = Options(**chosen)
    # The exception ends the running system's processes.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    installation.FOLDER.mkdir(parents=True, exist_ok=True)
    host = describe_host()
    print(host)
    results, deadline = {}, time.monotonic() + arguments.budget
    for position, system in enumerate(arguments.only, 1):
        print(f"running {system}", flush=True)
        reserved_seconds = arguments.budget * RESERVED_SHARE * (len(arguments.only) - position)
        result = results[system] = run_system(system, options, deadline - time.monotonic() - reserved_seconds)
        if "folder" in result and not problems(result) and not arguments.keep:
            shutil.rmtree(result.pop("folder"), ignore_errors=True)
    print()
    print_report(results, options)
    summary = {"host": host, "options": chosen, "results": results, "against_best_peer": against_best_peer(results)}
    print(json.dumps({"bench": "workflow_peers", **summary}))
    return 1 if any(map(problems, results.values())) else 0


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    add = parser.add_argument
    add("binary", type=executable, help="the raftsman binary")
    add("--sdk", type=Path, default=SDK, help="the folder that contains Raftsman's Python package")
    add("--only", type=names_among(SYSTEMS), default=",".join(SYSTEMS), help="the systems to run")
    add("--workloads", type=names_among(WORKLOADS), default=",".join(WORKLOADS), help="the workloads to run")
    add("--tiny", action="store_true", help="use tiny sizes, only to check that everything works")
    add("--chains", type=positive_int, default=20, help="the number of timed chains")
    add("--fan-outs", type=positive_int, default=Options.fan_outs, help="the number of timed fan-outs")
    add("--children", type=positive_int, default=Options.children, help="the size of a fan-out")
    add("--celery-pool", choices=("prefork", "threads"), default=Options.celery_pool, help="Celery's worker pool")
    add("--redis-fsync", choices=("always", "everysec"), default=Options.redis_fsync, help="Redis's appendfsync")
    add("--dbos-poll", type=positive_float, default=0.01, help="seconds between DBOS's polls; its own default is 1")
    add("--budget", type=positive_float, default=345, help="the time limit of the whole run, in seconds")
    add("--keep", action="store_true", help="keep the data and logs, as after a failure")
    arguments = parser.parse_args()
    if not (arguments.sdk / "raftsman").is_dir():
        parser.error(f"argument --sdk: {arguments.sdk} does not contain the package raftsman")
    return arguments


if __name__ == "__main__":
    sys.exit(main())
