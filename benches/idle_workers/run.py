#!/usr/bin/env python3
"""Counts the log entries that idle workers add per minute, over HTTP and over gRPC, and measures what the HTTP workers cost.

Two single-node clusters run side by side. One has workers of the Go SDK, which share a process. The other has `raftsman
tasktracker run` processes. Those take 10 MiB each, so there are fewer by default, which only makes the comparison stricter. The
benchmark fails unless each worker adds one command per minute, and the HTTP workers add no more entries than the Rust workers.
"""

import argparse
import json
import sys
import time
from collections import Counter
from pathlib import Path
from typing import Any

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

from python_harness.arguments import executable, positive_int
from python_harness.cluster import Cluster, ClusterOptions, running_cluster
from python_harness.go_programs import build_go_program
from python_harness.usage import cpu_seconds, resident_bytes
from python_kit import exit_on_signals, wait_until

GROUP = "idle"
#: Workers send their samples early in a minute, so a measurement that starts in these seconds splits no minute's samples.
QUIET_SECONDS = range(25, 55)


def wait_for_workers(cluster: Cluster, count: int) -> None:
    def is_complete() -> bool:
        return any(group["name"] == GROUP and int(group["tasktrackers_online"]) == count for group in cluster.command("group", "list"))

    wait_until(is_complete, f"{count} workers are online", pause_seconds=0.5, check=cluster.processes.check_running)


def applied_index(cluster: Cluster) -> int:
    return int(cluster.command("cluster", "status")[0]["applied_index"])


def is_from_worker(command: dict[str, Any]) -> bool:
    """An idle JobTracker itself records the time, expires old rows and writes its own statistics."""
    return command.keys().isdisjoint({"tick", "expire"}) and ("stats" not in command or bool(command["stats"]["trackers"]))


def count_entries(cluster: Cluster, after: int, samples: int) -> int:
    """Counts the entries after an index that hold a worker's command. There must be one command for each sample, and no other."""
    entries = [json.loads(line) for line in cluster.output("log", "export", "--from", after + 1).splitlines()]
    by_entry = [[each["command"] for each in entry["commands"] if is_from_worker(each["command"])] for entry in entries]
    commands = Counter(name for entry in by_entry for command in entry for name in command)
    if commands != {"stats": samples}:
        raise SystemExit(f"expected {samples} stats commands, but found {dict(commands)}; an overloaded host can end sessions")
    return sum(map(bool, by_entry))


def measure(given: argparse.Namespace) -> tuple[int, int]:
    """Prints the JobTracker's cost per HTTP worker, and returns the entries of the HTTP workers and of the Rust workers."""
    options = ClusterOptions(nodes=1, settings=given.set)
    with running_cluster(given.raftsman, options) as http, running_cluster(given.raftsman, options) as rust:
        fleet = build_go_program(Path(__file__).resolve().with_name("fleet.go"), http.folder)
        server = http.jobtrackers[0].pid
        bytes_before = resident_bytes([server])
        http.processes.spawn("fleet", fleet, http.addresses, GROUP, given.http_workers, env={})
        for number in range(given.rust_workers):
            rust.start_tasktracker("--node-group", GROUP, "--identity", f"w{number}", "--runner", "shell", "--command", "true")
        wait_for_workers(http, given.http_workers)
        wait_for_workers(rust, given.rust_workers)
        wait_until(lambda: time.gmtime().tm_sec in QUIET_SECONDS, "the minute's samples have arrived", timeout_seconds=60)
        http_start, rust_start = applied_index(http), applied_index(rust)
        cpu_before = cpu_seconds(server)
        time.sleep(60 * given.minutes)
        cores = (cpu_seconds(server) - cpu_before) / (60 * given.minutes)
        print(f"idle HTTP workers per core: {given.http_workers / cores:,.0f}")
        print(f"KiB per HTTP worker: {(resident_bytes([server]) - bytes_before) / given.http_workers / 1024:.0f}")
        return (
            count_entries(http, http_start, given.http_workers * given.minutes),
            count_entries(rust, rust_start, given.rust_workers * given.minutes),
        )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("raftsman", type=executable)
    parser.add_argument("--http-workers", type=positive_int, default=1_000)
    parser.add_argument("--rust-workers", type=positive_int, default=20)
    parser.add_argument("--minutes", type=positive_int, default=1)
    parser.add_argument("--set", action="append", default=[], metavar="KEY=VALUE", help="a setting of both JobTrackers")
    given = parser.parse_args()
    exit_on_signals()
    http, rust = measure(given)
    print(f"entries per minute of {given.http_workers} HTTP workers: {http / given.minutes:g}")
    print(f"entries per minute of {given.rust_workers} Rust workers: {rust / given.minutes:g}")
    if http > rust:
        raise SystemExit("the HTTP workers add more entries than the Rust workers")


if __name__ == "__main__":
    main()
