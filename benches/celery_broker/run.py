#!/usr/bin/env python3
"""Compares one Celery application on three JobTrackers, on one Redis with `appendfsync always`, and on a Redis that waits for a replica.

setup.sh installs Celery and Redis. The output ends with one line of JSON. The exit status is 1 if Raftsman runs fewer tasks per second
than one Redis, or takes longer to send a group. With --baseline, it compares the checkout's SDK with another one instead, and the exit status is 1 if
its client and worker together take over 1.05 times the CPU time. benches/README.md explains the method.
"""

import argparse
import contextlib
import json
import os
import statistics
import sys
import tempfile
from pathlib import Path

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

from python_harness import ROOT, SDK
from python_harness.arguments import executable, positive_int
from python_harness.cluster import ClusterOptions, running_cluster
from python_harness.peer_servers import (
    add_redis_replicas,
    describe_host,
    reason_to_skip,
    start_redis,
)
from python_kit import HOST, Processes, exit_on_signals, reserve_port, run
from workflow_peers.installation import PYTHON

from celery_broker import COUNTERS_FILE, GROUP_SIZE, PROCESSES, WAITING_PEER

APPLICATION = "celery_broker.application"
TIME_LIMIT_SECONDS = 1800
CPU_RATIO_MAX = 1.05


def measure(broker: str, binary: Path, tasks: int, sdk: Path) -> dict[str, float]:
    with contextlib.ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="raftsman-bench-")))
        if broker not in ("redis", WAITING_PEER):
            cluster = stack.enter_context(running_cluster(binary, ClusterOptions()))
            servers, url = cluster.processes, f"raftsman://{cluster.addresses}"
        else:
            servers, port = stack.enter_context(Processes(folder)), reserve_port()
            start_redis(servers, port)
            if broker == WAITING_PEER:
                add_redis_replicas(servers, port, 2)
            url = f"redis://{HOST}:{port}"
        (folder / COUNTERS_FILE).write_bytes(bytes(8 + max(tasks, GROUP_SIZE) + PROCESSES))
        environment = {name: value for name, value in os.environ.items() if not name.startswith(("RAFTSMAN_", "CELERY_"))}
        environment.update(CELERY_BROKER_URL=url, PYTHONPATH=f"{sdk}:{ROOT / 'benches'}", PYTHONDONTWRITEBYTECODE="1")
        command = (PYTHON, "-m", "celery", "-A", APPLICATION, "worker", "--concurrency", PROCESSES)
        worker = stack.enter_context(Processes(folder)).spawn("worker", *command, env=environment, start_new_session=True)
        output = run(PYTHON, "-m", APPLICATION, broker, tasks, worker.pid, *servers.pids, cwd=folder, env=environment, timeout_seconds=TIME_LIMIT_SECONDS)
    return {f"{task} {name}": value for task, figures in json.loads(output).items() for name, value in figures.items()}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("binary", type=executable, help="the raftsman binary")
    parser.add_argument("--rounds", type=positive_int, default=3, help="how often each broker is measured")
    parser.add_argument("--tasks", type=positive_int, default=2000, help="the number of tasks for each rate, at least 100")
    parser.add_argument("--baseline", type=Path, metavar="SDK", help="a wheel or source folder of the SDK, which takes the place of Redis")
    arguments = parser.parse_args()
    if arguments.tasks < 100:
        parser.error("--tasks must be at least 100")
    if arguments.baseline and not (arguments.baseline.is_file() or (arguments.baseline / "raftsman").is_dir()):
        parser.error(f"--baseline {arguments.baseline} is neither a wheel nor a folder with the package raftsman")
    if not arguments.baseline and (reason := reason_to_skip("redis-server")):
        raise SystemExit(reason)
    exit_on_signals()
    print(host := describe_host(), flush=True)
    sdks = {"raftsman": SDK, **({"baseline": arguments.baseline.resolve()} if arguments.baseline else {"redis": SDK, WAITING_PEER: SDK})}
    rounds: dict[str, list[dict[str, float]]] = {name: [] for name in sdks}
    for number in range(arguments.rounds):
        for broker in sorted(rounds, reverse=number % 2 == 1):
            print(f"round {number + 1}: {broker}", flush=True)
            rounds[broker].append(measure(broker, arguments.binary, arguments.tasks, sdks[broker]))
    for column, other in zip(("ratio", f"{WAITING_PEER}_ratio"), list(sdks)[1:], strict=False):
        pairs = zip(rounds["raftsman"], rounds[other], strict=True)
        rounds[column] = [{name: ours[name] / theirs[name] for name in ours} for ours, theirs in pairs]
    medians = {
        name: {column: round(statistics.median(figures[name] for figures in values), 2) for column, values in rounds.items()}
        for name in rounds["ratio"][0]
    }
    if arguments.baseline:
        missed = [name for name, row in medians.items() if name.endswith("python_cpu_ms") and row["ratio"] > CPU_RATIO_MAX]
    else:
        missed = [name for name, row in medians.items() if name.endswith("_per_second") and row["ratio"] < 1]
        missed += [name for name, row in medians.items() if name.endswith("group_ms") and row["ratio"] > 1]
    for name, row in medians.items():
        print(f"{name:<26}", *(f"{column} {value:<9}" for column, value in row.items()), "FAILED" if name in missed else "")
    print(json.dumps({"bench": "celery_broker", "host": host, **medians}))
    return 1 if missed else 0


if __name__ == "__main__":
    sys.exit(main())
