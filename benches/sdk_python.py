#!/usr/bin/env python3
"""Measures short jobs on one Python TaskTracker that shares a Linux host with the cluster.

The script starts three JobTrackers (RAFTSMAN_BINARY, default settings) and a TaskTracker whose jobs do nothing. It
submits batches at `--rate` jobs per second for `--seconds`, and then as fast as possible. The output ends with one
line of JSON.

On two cores, of which other processes used 1.4, the TaskTracker ran 500 jobs per second on 0.13 cores and started each
job 10 ms after its submit. The peak was 1,600 jobs per second. The bottleneck was not Python: the 64 slots waited for
the cluster, which shared the same cores.
"""

from __future__ import annotations

import argparse
import contextlib
import json
import os
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

SDK = Path(__file__).resolve().parent.parent / "sdk/python/src"
sys.dont_write_bytecode = True
sys.path.insert(0, str(SDK))

from raftsman import Job, JobClient, JobContext, RaftsmanError, TaskTracker

GROUP = "bench"
SLOTS = 64
#: Jobs that wait at most while as many as go are run.
WINDOW = 2_000
#: How often jobs are submitted at a steady rate.
BATCHES_A_SECOND = 50


def worker() -> None:
    """Runs until SIGTERM, and tells how long after its submit each job began."""
    waited: list[float] = []
    tracker = TaskTracker(GROUP, slots=SLOTS)

    @tracker.job("nothing")
    def nothing(ctx: JobContext) -> None:
        due = ctx.planned_time
        assert due
        waited.append((time.time() - due.timestamp()) * 1000)

    @tracker.job("told")
    def told() -> list[float]:
        """The median and the 99th of a hundred since it was asked last."""
        some, waited[:] = sorted(waited) or [0.0], []
        return [round(some[len(some) * part // 100], 1) for part in (50, 99)]

    tracker.run()


@contextlib.contextmanager
def cluster() -> Iterator[list[int]]:
    """Three JobTrackers; gives their processes. RAFTSMAN_ADDR says where they are."""
    program = os.environ.get("RAFTSMAN_BINARY", "raftsman")
    ports = [free_port() for _ in range(6)]
    join = ",".join(f"127.0.0.1:{port}" for port in ports[3:])
    with tempfile.TemporaryDirectory(prefix="raftsman-bench-") as data, contextlib.ExitStack() as stack:
        pids = []
        for number, (client, peer) in enumerate(zip(ports[:3], ports[3:])):
            listens = ["--listen-client", f"127.0.0.1:{client}", "--listen-peer", f"127.0.0.1:{peer}"]
            node = [program, "jobtracker", "--node-name", f"n{number}", "--data-dir", f"{data}/n{number}", "--insecure"]
            log = stack.enter_context(open(f"{data}/n{number}.log", "w", encoding="utf-8"))
            process = subprocess.Popen([*node, *listens, "--join", join], stderr=log, stdout=log)
            stack.callback(end, process, signal.SIGKILL)
            pids.append(process.pid)
        os.environ["RAFTSMAN_ADDR"] = ",".join(f"127.0.0.1:{port}" for port in ports[:3])
        while subprocess.run([program, "cluster", "init"], capture_output=True, check=False).returncode:
            time.sleep(0.2)
        yield pids


def free_port() -> int:
    with socket.socket() as free:
        free.bind(("127.0.0.1", 0))
        port: int = free.getsockname()[1]
        return port


def end(process: subprocess.Popen[bytes], how: signal.Signals) -> None:
    process.send_signal(how)
    process.wait()


def cpu(pids: list[int]) -> float:
    """Seconds of processor time that they have used."""
    fields = [Path(f"/proc/{pid}/stat").read_text(encoding="utf-8").rpartition(")")[2].split() for pid in pids]
    return sum(int(one[11]) + int(one[12]) for one in fields) / os.sysconf("SC_CLK_TCK")


def busy() -> float:
    """The same of the whole machine."""
    ticks = Path("/proc/stat").read_text(encoding="utf-8").splitlines()[0].split()[1:]
    return sum(int(one) for at, one in enumerate(ticks[:8]) if at not in (3, 4)) / os.sysconf("SC_CLK_TCK")


def done(client: JobClient) -> int:
    """Jobs that have succeeded."""
    total: dict[str, Any] = client._transport.call("GET", f"/v1/jobs/counts?node_group={GROUP}", timeout=30).value["total"]
    return int(total.get("succeeded", 0))


def submit(client: JobClient, count: int) -> None:
    refused = [one for one in client.submit_many([Job("nothing") for _ in range(count)]) if isinstance(one, RaftsmanError)]
    assert not refused, refused[0]


def steady(client: JobClient, rate: int, seconds: int) -> int:
    """Submits at a rate, and gives how many."""
    began = time.monotonic()
    for batch in range(BATCHES_A_SECOND * seconds):
        time.sleep(max(began + batch / BATCHES_A_SECOND - time.monotonic(), 0))
        submit(client, rate // BATCHES_A_SECOND)
    return rate // BATCHES_A_SECOND * BATCHES_A_SECOND * seconds


def flat_out(client: JobClient, seconds: int) -> int:
    """Keeps some waiting all the time."""
    began, before, submitted = time.monotonic(), done(client), 0
    while time.monotonic() < began + seconds:
        if submitted - (done(client) - before) < WINDOW // 2:
            submit(client, WINDOW // 2)
            submitted += WINDOW // 2
        else:
            time.sleep(0.05)
    return submitted


def measure(name: str, client: JobClient, jobtrackers: list[int], tracker: int, work: Any) -> dict[str, Any]:
    """Does some work to its end, and tells what it took."""
    before = done(client)
    began, used, others = time.monotonic(), (cpu(jobtrackers), cpu([tracker]), cpu([os.getpid()])), busy()
    count = work()
    while done(client) < before + count:
        time.sleep(0.01)
    took = time.monotonic() - began
    nodes, python, own = (now - then for now, then in zip((cpu(jobtrackers), cpu([tracker]), cpu([os.getpid()])), used))
    median, high = client.submit("told").result(30)
    told = {
        "jobs_per_second": round(count / took),
        "tasktracker_us_a_job": round(python / count * 1e6),
        "jobtrackers_us_a_job": round(nodes / count * 1e6),
        "tasktracker_cores": round(python / took, 2),
        "begins_after_ms": median,
        "begins_after_ms_p99": high,
        "others_cores": round((busy() - others - nodes - python - own) / took, 2),
    }
    print(f"{name}: " + ", ".join(f"{key} {value}" for key, value in told.items()), flush=True)
    return told


def main() -> None:
    reader = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    reader.add_argument("--rate", type=int, default=500)
    reader.add_argument("--seconds", type=int, default=20)
    reader.add_argument("--worker", action="store_true", help=argparse.SUPPRESS)
    asked = reader.parse_args()
    if asked.worker:
        worker()
        return
    with cluster() as jobtrackers, contextlib.ExitStack() as stack:
        tracker = subprocess.Popen([sys.executable, __file__, "--worker"], stderr=subprocess.DEVNULL)
        stack.callback(end, tracker, signal.SIGTERM)
        client = JobClient(node_group=GROUP)
        submit(client, 500)
        client.submit("told").result(30)
        how = (client, jobtrackers, tracker.pid)
        calm = measure("steady", *how, lambda: steady(client, asked.rate, asked.seconds))
        most = measure("flat out", *how, lambda: flat_out(client, asked.seconds))
    print(json.dumps({"bench": "sdk_python", "steady": calm, "flat_out": most}))


if __name__ == "__main__":
    main()
