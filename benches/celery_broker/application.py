"""The application and its client. The environment names the broker, and the current folder has the file of shared counters.

As a program, it takes the broker's name, the number of tasks, the worker's pid and the broker's pids, and prints its figures as JSON.
"""

import json
import mmap
import statistics
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import Any

import raftsman.celery
from celery import Celery, group
from python_harness.replica_wait import wait_for_replica_after_pushes
from python_harness.usage import tree_cpu_seconds
from python_kit import wait_until

from . import COUNTERS_FILE, GROUP_SIZE, PROCESSES, WAITING_PEER

PRODUCERS, LONE_TASKS, PAYLOAD = 16, 50, "x" * 200

app = Celery("bench")
raftsman.celery.install(app)

with Path(COUNTERS_FILE).open("r+b") as file:
    memory = memoryview(mmap.mmap(file.fileno(), 0))
last_start, starts = memory[:8].cast("d"), memory[8:]


def work(number: int, _payload: str) -> None:
    last_start[0] = time.monotonic()
    starts[number] += 1


def occupy(number: int) -> None:
    starts[-number] = 1
    while starts[-number]:
        time.sleep(0.02)


TASKS = {"early": app.task(name="early")(work), "late": app.task(name="late", acks_late=True)(work)}
occupy_task = app.task(name="occupy")(occupy)


def publish(task: Any, count: int) -> None:
    def send(first: int) -> None:
        for number in range(first, count, PRODUCERS):
            task.delay(number, PAYLOAD)

    with ThreadPoolExecutor(PRODUCERS) as threads:
        list(threads.map(send, range(PRODUCERS)))


def timed(action: Callable[[], object], count: int) -> tuple[float, float]:
    """Returns the seconds until `action` has returned, and until `count` tasks have started."""
    began = time.monotonic()
    action()
    returned = time.monotonic()
    wait_until(lambda: 0 not in bytes(starts[:count]), "all tasks have started", timeout_seconds=300)
    if set(starts[:count]) != {1}:
        raise SystemExit("a task started more than once")
    starts[:count] = bytes(count)
    return returned - began, last_start[0] - began


def release_processes() -> None:
    starts[-PROCESSES:] = bytes(PROCESSES)


def measure(task: Any, count: int, worker: int, brokers: list[int]) -> dict[str, float]:
    def cpu_seconds() -> dict[str, float]:
        return {"client": time.process_time(), "worker": tree_cpu_seconds([worker]), "broker": tree_cpu_seconds(brokers)}

    timed(partial(publish, task, count // 10), count // 10)
    before = cpu_seconds()
    figures = {"tasks_per_second": count / timed(partial(publish, task, count), count)[1]}
    cpu = {f"{name}_cpu_ms": 1000 * (seconds - before[name]) / count for name, seconds in cpu_seconds().items()}
    cpu["python_cpu_ms"] = cpu["client_cpu_ms"] + cpu["worker_cpu_ms"]
    for number in range(PROCESSES):
        occupy_task.delay(number + 1)
    wait_until(lambda: all(starts[-PROCESSES:]), "all processes are busy")
    publish(task, count)
    figures["backlog_per_second"] = count / timed(release_processes, count)[1]
    members = group(task.s(number, PAYLOAD) for number in range(GROUP_SIZE))
    figures["group_ms"] = 1000 * timed(members.delay, GROUP_SIZE)[0]
    lone = [timed(partial(task.delay, 0, PAYLOAD), 1) for _ in range(LONE_TASKS)]
    figures["delay_ms"], figures["start_ms"] = (1000 * statistics.median(times) for times in zip(*lone, strict=True))
    return figures | cpu


if __name__ == "__main__":
    if sys.argv[1] == WAITING_PEER:
        wait_for_replica_after_pushes()
    task_count, worker_pid, *broker_pids = map(int, sys.argv[2:])
    print(json.dumps({name: measure(task, task_count, worker_pid, broker_pids) for name, task in TASKS.items()}))
