#!/usr/bin/env python3
"""Measures a worker that makes the calls of `raftsman.http` jobs over TLS.

Its CPU time per call is compared with that of the `--url` runner of release 9f09b2fb, in alternating rounds. Both post the same body to
the same receiver, and only the new worker signs. Its peak memory is then measured while the receiver holds many calls open. The benchmark
fails above half the CPU time, or at 200 MiB.
"""

import argparse
import asyncio
import base64
import contextlib
import json
import re
import resource
import secrets
import ssl
import statistics
import sys
import threading
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

sys.dont_write_bytecode = True

from python_harness import ROOT
from python_harness.arguments import executable, positive_int
from python_harness.cluster import Cluster, ClusterOptions, running_cluster
from python_harness.usage import cpu_seconds
from python_kit import HOST, Process, run, wait_until

BASELINE_RELEASE = "9f09b2fb"
RATIO_MAX = 0.5
MEBIBYTES_MAX = 200
CONCURRENCY = 64
BATCH = 500
BODY = {"text": "x" * 200}
RESPONSE = b"HTTP/1.1 200 OK\r\ncontent-length: 200\r\n\r\n" + b"y" * 200
TIMEOUT_SECONDS = 600


class Receiver:
    """An HTTPS server on loopback with keep-alive and session resumption. It runs in a thread until the process exits."""

    def __init__(self, folder: Path) -> None:
        self.certificate, key = folder / "receiver.pem", folder / "receiver.key"
        algorithm = ("-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes")
        names = ("-subj", "/CN=receiver", "-addext", f"subjectAltName=IP:{HOST}")
        run("openssl", "req", "-x509", *algorithm, *names, "-keyout", key, "-out", self.certificate)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(self.certificate, key)
        self.calls = self.connections = 0
        self._loop, self._may_respond = asyncio.new_event_loop(), asyncio.Event()
        self._may_respond.set()
        self._server = self._loop.run_until_complete(asyncio.start_server(self._serve, HOST, 0, ssl=context, backlog=4096))
        self.url = f"https://{HOST}:{self._server.sockets[0].getsockname()[1]}/"
        threading.Thread(target=self._loop.run_forever, daemon=True).start()

    @contextlib.contextmanager
    def holding_calls(self) -> Iterator[None]:
        self._loop.call_soon_threadsafe(self._may_respond.clear)
        yield
        self._loop.call_soon_threadsafe(self._may_respond.set)

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.connections += 1
        with contextlib.closing(writer), contextlib.suppress(OSError, asyncio.IncompleteReadError):
            head = b""
            while b"connection: close" not in head:
                head = (await reader.readuntil(b"\r\n\r\n")).lower()
                await reader.readexactly(int(re.findall(rb"content-length: (\d+)", head)[0]))
                self.calls += 1
                await self._may_respond.wait()
                writer.write(RESPONSE)


@dataclass(frozen=True)
class Worker:
    """A binary with the flags that select its runner, and the jobs that make it call the receiver."""

    binary: Path
    flags: list[str]
    kind: str
    payload: dict[str, Any]


@dataclass
class Bench:
    cluster: Cluster
    receiver: Receiver
    groups: int = 0
    jobs: int = 0

    @property
    def group(self) -> str:
        """Each worker has a node group of its own."""
        return f"calls-{self.groups}"

    def microseconds_per_call(self, worker: Worker, calls: int) -> float:
        with self.running(worker, CONCURRENCY) as process:
            self.call(worker, CONCURRENCY)
            self.wait_for_results()
            before = cpu_seconds(process.pid)
            self.call(worker, calls)
            self.wait_for_results()
            return (cpu_seconds(process.pid) - before) / calls * 1e6

    def peak_mebibytes(self, worker: Worker, calls: int) -> float:
        with self.running(worker, calls) as process:
            with self.receiver.holding_calls():
                self.call(worker, calls)
            self.wait_for_results()
            return int(re.findall(r"VmHWM:\s+(\d+)", Path(f"/proc/{process.pid}/status").read_text("utf-8"))[0]) / 1024

    @contextlib.contextmanager
    def running(self, worker: Worker, concurrency: int) -> Iterator[Process]:
        self.groups += 1
        common = ("--addr", self.cluster.addresses, "-g", self.group, "--concurrency", concurrency)
        flags = (*common, "--url-ca-file", self.receiver.certificate, *worker.flags)
        process = self.cluster.processes.spawn(self.group, worker.binary, "tasktracker", "run", *flags, env={})
        yield process
        process.terminate()
        self.cluster.processes.wait_for_exit(process)

    def call(self, worker: Worker, calls: int) -> None:
        """Submits jobs, and waits until the receiver has their calls."""
        expected = self.receiver.calls + calls
        job = {"node_group": self.group, "kind": worker.kind, "payload": json.dumps(worker.payload), "run_timeout": f"{TIMEOUT_SECONDS}s"}
        numbers = range(self.jobs, self.jobs + calls)
        self.jobs += calls
        for first in range(0, calls, BATCH):
            self.cluster.call("jobs/batch", {"jobs": [job | {"task_id": f"call-{number}"} for number in numbers[first : first + BATCH]]})
        wait_until(
            lambda: self.receiver.calls >= expected,
            "all calls have arrived",
            timeout_seconds=TIMEOUT_SECONDS,
            pause_seconds=0.5,
            check=self.check_for_failures,
        )

    def wait_for_results(self) -> None:
        wait_until(lambda: self.cluster.is_drained(self.group), "all runs have ended", pause_seconds=0.2)
        self.check_for_failures()

    def check_for_failures(self) -> None:
        self.cluster.processes.check_running()
        if failed := self.cluster.call(f"jobs?node_group={self.group}&states=FAILED&states=DEAD&page_size=1").get("jobs"):
            raise SystemExit(f"a call failed: {failed}")


def measure(given: argparse.Namespace, baseline: Path) -> tuple[float, float]:
    """Returns the median ratio of the CPU times, and the peak memory."""
    with running_cluster(given.jobtracker or given.raftsman, ClusterOptions(nodes=1)) as cluster:
        receiver, keys = Receiver(cluster.folder), cluster.folder / "keys"
        keys.write_bytes(b"whsec_" + base64.b64encode(secrets.token_bytes(32)))
        url, bench = receiver.url, Bench(cluster, receiver)
        workers = {
            "--url": Worker(baseline, ["--runner", "http", "--url", url], "post", BODY),
            "requests": Worker(
                given.raftsman, ["--allow-url", url, "--url-signing-keys", f"{url}={keys}"], "raftsman.http", {"url": url, "json": BODY}
            ),
        }
        ratios = []
        for number in range(given.rounds):
            costs = {}
            for name in sorted(workers, reverse=number % 2 == 1):
                connections = receiver.connections
                costs[name] = bench.microseconds_per_call(workers[name], given.calls)
                connections = receiver.connections - connections
                print(f"round {number + 1}, {name}: {costs[name]:.0f} µs of CPU time per call, {connections} connections", flush=True)
            ratios.append(costs["requests"] / costs["--url"])
        return statistics.median(ratios), bench.peak_mebibytes(workers["requests"], given.slow_calls)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("raftsman", type=executable, help="the worker to measure")
    parser.add_argument("--baseline", type=executable, help=f"the worker with the --url runner (default: release {BASELINE_RELEASE})")
    parser.add_argument("--jobtracker", type=executable, help="the JobTracker (default: the measured binary)")
    parser.add_argument("--calls", type=positive_int, default=5_000, help="per worker and round (default: %(default)s)")
    parser.add_argument("--rounds", type=positive_int, default=3, help="(default: %(default)s)")
    parser.add_argument("--slow-calls", type=positive_int, default=1_000, help="at most 4,096 (default: %(default)s)")
    given = parser.parse_args()
    baseline = given.baseline or Path(run(ROOT / "tests/released/binary.sh", BASELINE_RELEASE, timeout_seconds=7_200).strip())
    _, open_files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (open_files_max, open_files_max))
    ratio, mebibytes = measure(given, baseline)
    print(f"CPU time per call: {ratio:.2f} of the --url runner's (target: at most {RATIO_MAX})")
    print(f"peak memory with {given.slow_calls} concurrent calls: {mebibytes:.0f} MiB (target: under {MEBIBYTES_MAX})")
    if ratio > RATIO_MAX or mebibytes >= MEBIBYTES_MAX:
        raise SystemExit("a target was missed")


if __name__ == "__main__":
    main()
