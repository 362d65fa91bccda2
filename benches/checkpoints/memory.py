"""Measures the memory of a parked run as the growth of one JobTracker between two numbers of such runs.

RocksDB's caches and memtables are bounded, but they fill during a short run and would hide the result. RocksDB allocates through glibc,
and the JobTracker's own code through jemalloc. This confines glibc to the mapping `[heap]`, so that the two are counted separately.
"""

import os
import re
import time
from pathlib import Path
from typing import Any, NamedTuple

import raftsman
from python_harness.cluster import Cluster, ClusterOptions, running_cluster
from python_kit import wait_until

ALLOCATORS = {"MALLOC_ARENA_MAX": "1", "MALLOC_MMAP_MAX_": "0", "_RJEM_MALLOC_CONF": "dirty_decay_ms:0,muzzy_decay_ms:0,thp:never"}
#: The smallest write buffers that are allowed.
SETTINGS = ("storage.write_buffer_bytes=1MiB", "storage.flush_bytes=1MiB")
#: It exceeds the age at which a write buffer is sealed.
SETTLE_SECONDS = 3
#: Together they exceed the 16 MiB of the cache of recent log entries.
FILLER_ENTRIES, FILLER_BYTES = 320, 60 << 10
BATCH, SLOTS = 500, 16


class Footprint(NamedTuple):
    own_bytes: int
    rocksdb_bytes: int


def reason_to_skip(binary: Path) -> str | None:
    """Without jemalloc, all memory would count as RocksDB's."""
    return None if b"_RJEM_MALLOC_CONF" in binary.read_bytes() else "the binary has no jemalloc; use one from `make build`"


def measure(binary: Path, runs: int) -> dict[str, float]:
    """The first third of the runs only fills the JobTracker's own bounded buffers."""
    warm_up = runs // 3
    with running_cluster(binary, ClusterOptions(nodes=1, settings=SETTINGS, environment=ALLOCATORS)) as cluster:
        park(cluster, warm_up)
        before = footprint(cluster)
        park(cluster, runs - warm_up)
        after = footprint(cluster)
    return {
        "parked_runs": runs,
        "bytes_per_run": round((after.own_bytes - before.own_bytes) / (runs - warm_up)),
        "own_mib": round(after.own_bytes / 2**20, 1),
        "rocksdb_mib": round(after.rocksdb_bytes / 2**20, 1),
    }


def park(cluster: Cluster, runs: int) -> None:
    """Adds runs that wait for a signal with a timeout. They have no retries, so one that is not parked ends."""
    access = raftsman.Access(addresses=cluster.addresses)
    tracker, client = raftsman.TaskTracker(concurrency=SLOTS, access=access), raftsman.JobClient(access=access)

    @tracker.job("order")
    def order(ctx: raftsman.JobContext) -> None:
        ctx.receive("packed", timeout="3 days")

    def has_any(*states: str) -> bool:
        return next(client.jobs(states=states, page_size=1), None) is not None

    with client, tracker:
        for first in range(0, runs, BATCH):
            handles = client.submit_many([raftsman.Job("order", os.urandom(100).hex()) for _ in range(min(BATCH, runs - first))])
            if rejections := [handle for handle in handles if isinstance(handle, Exception)]:
                raise rejections[0]
            wait_until_parked(cluster, handles[-1])
        wait_until(lambda: not has_any("READY", "EXECUTING"), "all runs are parked")
        if has_any("SUCCEEDED", "FAILED", "DEAD"):
            raise RuntimeError("a run has ended instead of waiting")


def wait_until_parked(cluster: Cluster, job: Any) -> None:
    wait_until(lambda: job.info().run.parked, f"job {job.id} is parked", check=cluster.processes.check_running)


def footprint(cluster: Cluster) -> Footprint:
    """It first replaces one large job many times, so that the cache of log entries has the same size at each reading."""
    with raftsman.JobClient(cluster.addresses) as client:
        for _ in range(FILLER_ENTRIES):
            client.submit("filler", os.urandom(FILLER_BYTES), task_id="filler", on_conflict="REPLACE", delay="3 days")
    time.sleep(SETTLE_SECONDS)
    smaps = Path(f"/proc/{cluster.jobtrackers[0].pid}/smaps").read_text()
    mappings = re.findall(r"^([0-9a-f]+-[^\n]*)\n.*?^Anonymous: +(\d+) kB", smaps, re.MULTILINE | re.DOTALL)
    in_heap = sum(1024 * int(size) for name, size in mappings if name.endswith("[heap]"))
    return Footprint(sum(1024 * int(size) for _, size in mappings) - in_heap, in_heap)
