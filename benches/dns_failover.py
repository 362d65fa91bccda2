#!/usr/bin/env python3
"""Compares the time to replace a killed leader with and without DNS, on clusters whose nodes have host names.

Each round starts one cluster for each state of DNS. The outage begins just before the kill, and the failover ends when a surviving
node accepts a submit. It fails if the median without DNS is more than twice the median with it. It needs a C compiler.
"""

import argparse
import contextlib
import json
import statistics
import sys
import time
import urllib.request
import uuid
from pathlib import Path

sys.dont_write_bytecode = True

from python_harness.arguments import executable, positive_int
from python_harness.cluster import ClusterOptions, Node, running_cluster
from python_kit import wait_until

RATIO_MAX = 2
#: A failover that has not ended by then counts as this long.
FAILOVER_SECONDS_MAX = 10
#: The nodes look up a new member within half of this time.
SETTLE_SECONDS = 1
RETRY_SECONDS = 0.002
WORKING, OUTAGES = "answers", ("fails", "hangs")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("raftsman", type=executable)
    parser.add_argument("--rounds", type=positive_int, default=9, help="the number of kills for each state of DNS (default: 9)")
    given = parser.parse_args()
    states = [WORKING, *OUTAGES]
    times: dict[str, list[float]] = {state: [] for state in states}
    for number in range(given.rounds):
        for state in reversed(states) if number % 2 else states:
            times[state].append(failover_seconds(given.raftsman, state))
    ratios = {state: statistics.median(times[state]) / statistics.median(times[WORKING]) for state in states}
    for state in states:
        milliseconds = ", ".join(f"{1000 * seconds:.0f}" for seconds in times[state])
        print(f"DNS {state}: {milliseconds} ms; ratio of the medians {ratios[state]:.2f}")
    if max(ratios.values()) > RATIO_MAX or max(map(max, times.values())) >= FAILOVER_SECONDS_MAX:
        raise SystemExit(f"the limits are a ratio of {RATIO_MAX}, and {FAILOVER_SECONDS_MAX} s for each failover")


def failover_seconds(binary: Path, dns_state: str) -> float:
    with running_cluster(binary, ClusterOptions(has_host_names=True)) as cluster:
        assert cluster.dns
        wait_until(lambda: all(map(accepts_submit, cluster.nodes)), "every node accepts a submit")
        time.sleep(SETTLE_SECONDS)
        leader = cluster.leadership()[0]
        follower = next(node for node in cluster.nodes if node != leader)
        cluster.dns.set_state(dns_state)
        process = cluster.jobtrackers[cluster.nodes.index(leader)]
        killed = time.monotonic()
        process.kill()
        process.wait()
        while not accepts_submit(follower) and time.monotonic() - killed < FAILOVER_SECONDS_MAX:
            time.sleep(RETRY_SECONDS)
        return min(time.monotonic() - killed, FAILOVER_SECONDS_MAX)


def accepts_submit(node: Node) -> bool:
    job = json.dumps({"task_id": uuid.uuid4().hex, "node_group": "g", "kind": "k"}).encode()
    request = urllib.request.Request(f"http://{node.address}/v1/jobs", job, {"content-type": "application/json"})
    with contextlib.suppress(OSError), urllib.request.urlopen(request, timeout=FAILOVER_SECONDS_MAX):
        return True
    return False


if __name__ == "__main__":
    main()
