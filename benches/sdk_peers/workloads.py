"""The measurements of one round. Each starts new servers, and fails if a job is lost or starts twice."""

import contextlib
import math
import random
import statistics
import time
from collections.abc import Iterator

from python_harness.figures import Figures, percentile
from python_harness.usage import (
    cpu_seconds,
    host_cpu_seconds,
    resident_bytes,
    tree_cpu_seconds,
)

from .client import Client, Load
from .deployments import Deployment, deploy
from .systems import FLOOR, System

WARM_UP_SECONDS, THROUGHPUT_SECONDS = 6, 20
#: On two busy cores, the JVM takes this long to compile the code of a job.
JAVA_WARM_UP_SECONDS = 40
LATENCY_JOBS = 200
STANDARD_LOAD = Load()
#: The concurrency of a worker that sets none.
DEFAULT_SLOTS = 4
#: The standard load of the Rust benchmarks. Its backlog would take a second to drain.
FLOOD = Load("flood", producers=4_000, concurrency=4_000, backlog=20_000, pad_bytes=170)
SMALL_GROUP_JOBS_PER_SECOND = 10
IDLE_SECONDS, FLOOD_SECONDS = 30, 90
MEMORY_JOBS = (50_000, 500_000)
QUEUES, AWAIT_ROUNDS = 40, 5
#: Idle workers run their code so rarely that V8 takes this long to compile it.
SETTLE_SECONDS = 120


def speed(system: System, scale: float, seconds: float | None = None, load: Load = STANDARD_LOAD) -> Figures:
    """The time from submit to start on an idle system, and then the sustained throughput. The floor has only the former."""
    seconds = seconds or THROUGHPUT_SECONDS * scale
    with deploy(system) as deployment:
        client = deployment.start_client(load)
        if system.side == FLOOR:
            return idle_latency(client, scale)
        client.send("load")
        time.sleep((JAVA_WARM_UP_SECONDS if system.language == "java" else WARM_UP_SECONDS) * scale)
        deployment.verify("bench", client.drain())
        deployment.end_warm_up()
        leader = deployment.leader_pid()
        followers = [pid for pid in deployment.servers.pids if pid != leader]
        with counting(deployment, client) as lone:
            latency = idle_latency(client, scale)

        def read() -> tuple[float, ...]:
            count, now = client.ask("count"), time.monotonic()
            return count, now, *map(tree_cpu_seconds, (deployment.clients.pids, [leader], followers)), host_cpu_seconds()

        readings = []
        with counting(deployment, client) as loaded:
            client.send("load")
            for pause in (scale, seconds / 2, seconds / 2):
                time.sleep(pause)
                readings.append(read())
        if deployment.leader_pid() != leader:
            print("  the leader changed, so the next row attributes CPU time to the wrong roles")
    first, middle, last = readings
    jobs, duration, client_cpu, leader_cpu, followers_cpu, host_cpu = (after - before for before, after in zip(first, last))
    server_cpu = leader_cpu + followers_cpu
    return {
        "jobs_per_second": jobs / duration,
        "second_half": (last[0] - middle[0]) / (last[1] - middle[1]) / (jobs / duration),
        **latency,
        "client_cpu_ms": 1000 * client_cpu / max(jobs, 1),
        "server_cpu_ms": 1000 * server_cpu / max(jobs, 1),
        "leader_cpu_ms": 1000 * leader_cpu / max(jobs, 1),
        "follower_cpu_ms": 1000 * followers_cpu / max(jobs * len(followers), 1),
        "other_cores": max(host_cpu - client_cpu - server_cpu, 0) / duration,
        **loaded,
        **{f"lone_{name}": lone[name] for name in ("entries_per_job", "requests_per_job") if lone},
    }


def slots(system: System, scale: float, seconds: float | None) -> Figures:
    """The servers' CPU time per job for a worker with the default slots, against one with those of the standard load."""
    few, many = (speed(system, scale, seconds, load) for load in (Load(concurrency=DEFAULT_SLOTS), STANDARD_LOAD))
    return {
        "jobs_per_second": few["jobs_per_second"],
        "server_cpu_ms": few["server_cpu_ms"],
        "against_many_slots": few["server_cpu_ms"] / many["server_cpu_ms"],
    }


@contextlib.contextmanager
def counting(deployment: Deployment, client: Client) -> Iterator[Figures]:
    """Waits for the jobs of the block, and then fills in the figures of their log entries and requests. A peer has none."""
    figures: Figures = {}
    earlier_jobs, before = client.ask("count"), deployment.counts()
    yield figures
    submitted = client.drain()
    deployment.verify("bench", submitted)
    jobs, after = submitted - earlier_jobs, deployment.counts()
    if before and after:
        figures["entries_per_job"] = (after.entries - before.entries) / jobs
        figures["requests_per_job"] = (after.requests - before.requests) / jobs
        figures["jobs_per_submit"] = jobs / (after.submits - before.submits)


def idle_latency(client: Client, scale: float) -> Figures:
    samples = math.ceil(LATENCY_JOBS * scale)
    # The first jobs warm up the code that only a lone job runs.
    latencies = [probe_alone(client) for _ in range(samples // 2 + samples)][-samples:]
    return {"p50_ms": percentile(latencies, 50), "p99_ms": percentile(latencies, 99)}


def probe_alone(client: Client) -> float:
    """The pause is random, so that the samples do not lock onto a polling interval."""
    time.sleep(random.uniform(0.008, 0.016))
    client.send("probe")
    return float(client.receive())


def isolation(system: System, scale: float) -> Figures:
    """The time from submit to start in a small node group, on an idle cluster and then beside another group's flood."""
    with deploy(system) as deployment:
        small, flood = deployment.start_client(Load("small")), deployment.start_client(FLOOD)
        probe_steadily(small, 1)
        idle = probe_steadily(small, IDLE_SECONDS * scale)
        flood.send("load")
        began = time.monotonic()
        flooded = probe_steadily(small, FLOOD_SECONDS * scale)
        flood_rate = flood.ask("count") / (time.monotonic() - began)
        deployment.verify("flood", flood.drain())
        deployment.verify("small", small.drain())
    return {
        "idle_p50_ms": percentile(idle, 50),
        "idle_p99_ms": percentile(idle, 99),
        "flooded_p50_ms": percentile(flooded, 50),
        "flooded_p99_ms": percentile(flooded, 99),
        "flooded_max_ms": max(flooded),
        "p99_ratio": percentile(flooded, 99) / percentile(idle, 99),
        "flood_jobs_per_second": flood_rate,
    }


def probe_steadily(client: Client, seconds: float) -> list[float]:
    """A slow job does not postpone the next submit, so a stall counts for every job that meets it."""
    count, began = math.ceil(seconds * SMALL_GROUP_JOBS_PER_SECOND), time.monotonic()
    for number in range(count):
        time.sleep(max(began + (number + random.random()) / SMALL_GROUP_JOBS_PER_SECOND - time.monotonic(), 0))
        client.send("probe")
    return [float(client.receive()) for _ in range(count)]


def memory(system: System, scale: float) -> Figures:
    """The client's memory after 50,000 and after 500,000 jobs."""
    figures = {}
    with deploy(system) as deployment:
        client = deployment.start_client(Load())
        for name, jobs in zip(("early", "late"), MEMORY_JOBS):
            client.send("load")
            while client.ask("count") < jobs * scale:
                time.sleep(0.1)
            figures[f"{name}_resident_mib"] = resident_bytes(deployment.clients.pids) / 2**20
            deployment.verify("bench", client.drain())
            if heap := client.ask("heap"):
                figures[f"{name}_heap_mib"] = heap / 2**20
    kinds = [kind for kind in ("resident", "heap") if f"late_{kind}_mib" in figures]
    return figures | {f"{kind}_ratio": figures[f"late_{kind}_mib"] / figures[f"early_{kind}_mib"] for kind in kinds}


def queues(system: System, scale: float) -> Figures:
    """The cost of 40 idle workers in one Node process, after each has run a job, and of the application's own `await`s in that process."""
    with deploy(system) as deployment:
        client = deployment.start_client(Load(pad_bytes=0))
        client.ask(f"queues {QUEUES}")
        client.drain()
        time.sleep(SETTLE_SECONDS * scale)
        began, cpu_before = time.monotonic(), cpu_seconds(client.process.pid)
        time.sleep(IDLE_SECONDS * scale)
        cores = (cpu_seconds(client.process.pid) - cpu_before) / (time.monotonic() - began)
        resident = resident_bytes([client.process.pid])
        # This client has run no job, so its own storage is the only one.
        baseline = deployment.start_client(Load("baseline", pad_bytes=0))
        baseline.send("storage")
        costs = [(client.ask("awaits"), baseline.ask("awaits")) for _ in range(AWAIT_ROUNDS)]
    return {
        "idle_resident_mib": resident / 2**20,
        "idle_cpu_percent": 100 * cores,
        "await_ns": statistics.median(own for own, _ in costs),
        "await_against_one_storage": statistics.median(own / other for own, other in costs),
    }
