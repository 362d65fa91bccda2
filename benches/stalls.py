#!/usr/bin/env python3
"""Measures the leader's longest stall during a large submit of cron jobs, and the CPU time of the console's Overview.

The output ends with one line of JSON. benches/README.md explains the method.
"""

import argparse
import functools
import http.client
import json
import statistics
import sys
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

sys.dont_write_bytecode = True

from python_harness.arguments import executable, names_among, positive_int
from python_harness.cluster import Cluster, ClusterOptions, Node, running_cluster
from python_harness.figures import Figures, compared, medians, print_row
from python_harness.usage import cpu_seconds
from python_kit import exit_on_signals, wait_until

GROUP = "bench"
BATCH = 1_000
PROBE_PAUSE_SECONDS = 0.005
#: The leader plans the new schedules after it has responded, which can stall it too.
AFTER_SUBMIT_SECONDS = 1
#: Long enough for the write buffer to be flushed and for the alarm rules to see the failures.
SETTLE_SECONDS = 8
REFRESHES = 7
#: The rows that the Overview shows.
ROWS_SHOWN = 20
TIMEOUT_SECONDS = 120


def main() -> None:
    workloads = {"submit": (measure_submit, "stall_ms"), "overview": (measure_overview, "cpu_ms")}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    add = parser.add_argument
    add("binary", type=executable, help="the raftsman binary")
    add("--baseline", type=executable, metavar="OLD", help="a binary with which each round is compared")
    add("--only", type=names_among(workloads), default="all", help=f"among {','.join(workloads)}")
    add("--rounds", type=positive_int, default=3, help="the number of runs of each workload")
    add("--jobs", type=positive_int, default=10_000, help="the cron jobs in the submit")
    add("--schedules", type=positive_int, default=1_000, help="the failing schedules of the Overview")
    arguments = parser.parse_args()
    exit_on_signals()
    summary = {}
    for name in arguments.only:
        (measure, figure), rounds = workloads[name], []
        for number in range(arguments.rounds):
            rounds.append(compared(functools.partial(measure, arguments), (arguments.binary, arguments.baseline), number, figure))
            print_row(f"round {number + 1}, {name}", rounds[-1])
        summary[name] = medians(rounds)
        print_row(f"all rounds, {name}", summary[name])
    print(json.dumps({"bench": "stalls", **summary}))


def measure_submit(arguments: argparse.Namespace, binary: Path) -> Figures:
    crons = ({"expression": f"{number % 60} 3 * * *", "time_zone": "Europe/Berlin"} for number in range(arguments.jobs))
    jobs = [new_job(number) | {"cron": cron} for number, cron in enumerate(crons)]
    # This process must not parse or write JSON while it times the probes.
    body = json.dumps({"jobs": jobs}).encode()
    with running_cluster(binary, ClusterOptions(environment={"TOKIO_WORKER_THREADS": "1"})) as cluster, ThreadPoolExecutor(1) as pool:
        leader, term = cluster.leadership()

        def submit() -> bytes:
            response = fetch(leader, "jobs/batch", body)
            time.sleep(AFTER_SUBMIT_SECONDS)
            return response

        probes = http.client.HTTPConnection(leader.address, timeout=TIMEOUT_SECONDS)
        probe(probes)
        submitting, longest = pool.submit(submit), 0.0
        while not submitting.done():
            longest = max(longest, probe(probes))
            time.sleep(PROBE_PAUSE_SECONDS)
        probes.close()
        require_accepted(json.loads(submitting.result()))
        return {"stall_ms": longest * 1000, "new_terms": cluster.leadership()[1] - term}


def probe(connection: http.client.HTTPConnection) -> float:
    began = time.monotonic()
    connection.request("GET", "/livez")
    connection.getresponse().read()
    return time.monotonic() - began


def measure_overview(arguments: argparse.Namespace, binary: Path) -> Figures:
    with running_cluster(binary, ClusterOptions()) as cluster:
        fail_schedules(cluster, arguments.schedules)
        time.sleep(SETTLE_SECONDS)
        leader, _ = cluster.leadership()
        pid = cluster.jobtrackers[cluster.nodes.index(leader)].pid
        listed = json.loads(fetch(leader, "problems"))
        if len(listed["problems"]) < min(arguments.schedules, BATCH):
            raise RuntimeError(f"only {len(listed['problems'])} problems are listed")
        costs, paths = [], overview_requests(listed)
        for _ in range(REFRESHES):
            before = cpu_seconds(pid)
            for path in paths:
                fetch(leader, path)
            costs.append(cpu_seconds(pid) - before)
        return {"cpu_ms": statistics.median(costs) * 1000, "requests": len(paths)}


def overview_requests(listed: dict[str, Any]) -> list[str]:
    """The requests of the console that belongs to the server which has returned this list of problems."""
    if "search_incomplete" in listed:
        problems = [f"problems?described_max={ROWS_SHOWN}"]
    else:
        problems = ["problems", "problems?code=awaiting_approval"] if listed["incomplete"] else ["problems"]
    return [*problems, "alarms?raised_only=true"]


def fail_schedules(cluster: Cluster, count: int) -> None:
    for first in range(0, count, BATCH):
        # A repeat job runs at once.
        jobs = [new_job(number) | {"repeat": {"interval": "24h"}} for number in range(first, min(first + BATCH, count))]
        require_accepted(cluster.call("jobs/batch", {"jobs": jobs}))
    worker, failed, polls = {"node_group": GROUP, "identity": "worker", "start_number": 1}, 0, 0

    def fail_next() -> bool:
        nonlocal failed, polls
        polls += 1
        started = cluster.call("poll", worker | {"capacity": BATCH, "poll_number": polls}).get("jobs", [])
        results = [{"execution": job["execution"], "action": "EXECUTE_EXCEPTION", "error": "cannot reach the database"} for job in started]
        if results:
            cluster.call("complete", worker | {"results": results})
        failed += len(results)
        return failed >= count

    wait_until(fail_next, "every schedule has failed", timeout_seconds=TIMEOUT_SECONDS)
    cluster.call("poll", worker | {"capacity": BATCH, "poll_number": polls + 1, "draining": True, "leave": True})


def new_job(number: int) -> dict[str, Any]:
    return {"task_id": f"{number:07}", "node_group": GROUP, "kind": "report", "retry": {"retries_max": 0}}


def require_accepted(response: dict[str, Any]) -> None:
    for result in response["results"]:
        if not result.get("job_id"):
            raise RuntimeError(f"a job was rejected: {result}")


def fetch(node: Node, path: str, body: bytes | None = None) -> bytes:
    request = urllib.request.Request(f"http://{node.address}/v1/{path}", body, {"content-type": "application/json"})
    with urllib.request.urlopen(request, timeout=TIMEOUT_SECONDS) as response:
        return bytes(response.read())


if __name__ == "__main__":
    main()
