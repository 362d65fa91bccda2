#!/usr/bin/env python3
"""Measures the time to restore a cluster, from `snapshot restore` until the new cluster responds.

One job in a hundred is overdue, and the others are waiting. The script then takes a snapshot of the restored cluster.
It fails if the job digests differ from those of the first snapshot, or if any overdue run is ready.
"""

import argparse
import json
import sys
import tempfile
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

sys.dont_write_bytecode = True

from python_harness.arguments import executable, positive_int
from python_harness.cluster import Cluster, ClusterOptions, running_cluster

ONE_NODE = ClusterOptions(nodes=1)
BATCH = 1_000
OVERDUE_ONE_OF = 100
PAYLOAD = "x" * 200
# A restore leaves these tables unchanged. The others change when it skips overdue runs.
COMPARED = ("jobs", "task_ids")


def submit(cluster: Cluster, numbers: range) -> None:
    def job(number: int) -> dict[str, Any]:
        when = {} if number % OVERDUE_ONE_OF == 0 else {"trigger_delay": "2592000s"}
        return {"task_id": f"{number:09}", "node_group": "bench", "kind": "noop", "payload": PAYLOAD, **when}

    body = json.dumps({"jobs": [job(number) for number in numbers]}).encode()
    request = urllib.request.Request(f"http://{cluster.nodes[0].address}/v1/jobs/batch", body, {"content-type": "application/json"})
    urllib.request.urlopen(request).close()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("raftsman", type=executable)
    parser.add_argument("--jobs", type=positive_int, default=1_000_000)
    given = parser.parse_args()
    with tempfile.TemporaryDirectory() as name:
        file = Path(name) / "snapshot"
        with running_cluster(given.raftsman, ONE_NODE) as old, ThreadPoolExecutor(2) as callers:
            batches = (range(first, min(first + BATCH, given.jobs)) for first in range(0, given.jobs, BATCH))
            list(callers.map(lambda numbers: submit(old, numbers), batches))
            began = time.monotonic()
            before = old.command("snapshot", "save", file)
            print(f"{before['tables']['jobs']['rows']} jobs saved in {time.monotonic() - began:.1f} s")
        new = Cluster(given.raftsman, Path(name) / "new", ONE_NODE)
        began = time.monotonic()
        new.command("snapshot", "restore", file, *new.node_arguments(new.nodes[0]))
        try:
            new.start()
            new.command("group", "list")
            print(f"restored and serving requests after {time.monotonic() - began:.1f} s")
            after = new.command("snapshot", "save", file)
        finally:
            new.stop()
    if before["tables"]["jobs"]["rows"] != given.jobs or any(before["tables"][table] != after["tables"][table] for table in COMPARED):
        raise SystemExit(f"the tables differ:\n{before['tables']}\n{after['tables']}")
    was, now = before["queues"]["bench"], after["queues"]["bench"]
    if now["ready"] or now["waiting"] != was["waiting"]:
        raise SystemExit(f"the queue was {was} and is {now}")
    print(f"the digests are the same; {was['ready']} overdue runs were skipped, {now['waiting']} wait")


if __name__ == "__main__":
    main()
