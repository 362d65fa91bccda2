#!/usr/bin/env python3
"""Measures the time to restore a cluster, from `snapshot restore` until the new cluster responds.

    benches/restore.py RAFTSMAN [--jobs 1000000]

One job in a hundred is overdue, and the others are waiting. The script then takes a snapshot of the restored cluster.
It fails if the job digests differ from those of the first snapshot, or if any overdue run is ready.
"""

import argparse
import contextlib
import json
import socket
import subprocess
import tempfile
import time
import urllib.request
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

BATCH = 1_000
OVERDUE_ONE_OF = 100
PAYLOAD = "x" * 200
# What a restore leaves as it is; runs that it skips change the others.
COMPARED = ("jobs", "task_ids")


def free_address() -> str:
    with socket.create_server(("127.0.0.1", 0)) as taken:
        return f"127.0.0.1:{taken.getsockname()[1]}"


class Node:
    """A cluster of one JobTracker in a directory."""

    def __init__(self, binary: str, directory: Path) -> None:
        self.binary, self.address = binary, free_address()
        self.settings = ["--node-name", "n1", "--data-dir", str(directory)]
        self.settings += ["--listen-client", self.address, "--listen-peer", free_address()]

    def ask(self, *words: str) -> Any:
        command = [self.binary, "--addr", self.address, "--patience", "120s", "-o", "json", *words]
        return json.loads(subprocess.run(command, check=True, stdout=subprocess.PIPE).stdout)

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        with subprocess.Popen([self.binary, "jobtracker", *self.settings], stderr=subprocess.DEVNULL) as process:
            try:
                yield
            finally:
                process.terminate()

    def submit(self, numbers: range) -> None:
        def job(number: int) -> dict[str, Any]:
            when = {} if number % OVERDUE_ONE_OF == 0 else {"trigger_delay": "2592000s"}
            return {"task_id": f"{number:09}", "node_group": "bench", "kind": "noop", "payload": PAYLOAD, **when}

        body = json.dumps({"jobs": [job(number) for number in numbers]}).encode()
        request = urllib.request.Request(f"http://{self.address}/v1/jobs/batch", body, {"content-type": "application/json"})
        urllib.request.urlopen(request).close()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("raftsman")
    parser.add_argument("--jobs", type=int, default=1_000_000)
    given = parser.parse_args()
    with tempfile.TemporaryDirectory() as name:
        directory = Path(name)
        old, new = Node(given.raftsman, directory / "old"), Node(given.raftsman, directory / "new")
        file = str(directory / "snapshot")
        with old.running(), ThreadPoolExecutor(2) as callers:
            old.ask("cluster", "init")
            list(callers.map(old.submit, (range(first, min(first + BATCH, given.jobs)) for first in range(0, given.jobs, BATCH))))
            began = time.monotonic()
            before = old.ask("snapshot", "save", file)
            print(f"{before['tables']['jobs']['rows']} jobs saved in {time.monotonic() - began:.1f} s")
        began = time.monotonic()
        new.ask("snapshot", "restore", file, *new.settings)
        with new.running():
            new.ask("group", "list")
            print(f"restored and answering after {time.monotonic() - began:.1f} s")
            after = new.ask("snapshot", "save", file)
    if before["tables"]["jobs"]["rows"] != given.jobs or any(before["tables"][table] != after["tables"][table] for table in COMPARED):
        raise SystemExit(f"the tables differ:\n{before['tables']}\n{after['tables']}")
    was, now = before["queues"]["bench"], after["queues"]["bench"]
    if now["ready"] or now["waiting"] != was["waiting"]:
        raise SystemExit(f"the queue was {was} and is {now}")
    print(f"the digests are the same; {was['ready']} overdue runs were skipped, {now['waiting']} wait")


if __name__ == "__main__":
    main()
