"""Simulated TaskTrackers, each with one poll loop and one loop of batched completions. Their jobs take no time."""

import asyncio
import collections
import time
import uuid
from dataclasses import dataclass

from .connection import Json
from .driver import Driver
from .values import format_time, parse_time, random_text

#: Bounds the size of one request.
RESULTS_PER_CALL_MAX = 1000
LOG_LINE_BYTES = 100
#: An execution id is the index of the log entry that dispatched it, followed by this many bits.
EXECUTION_POSITION_BITS = 20


@dataclass(frozen=True)
class Behaviour:
    slots: int
    #: No kinds means every kind.
    kinds: tuple[str, ...] = ()
    log_lines: int = 0
    result_bytes: int = 0


class Fleet:
    """TaskTrackers whose jobs are counted together."""

    def __init__(self, driver: Driver) -> None:
        self.driver = driver
        self.size = 0
        #: The number of TaskTrackers whose first poll has returned.
        self.connected = 0
        #: Task ids, so that a job that ran twice cannot hide one that was lost.
        self.succeeded: set[str] = set()
        #: Unlike `succeeded`, it counts every run of a cron job.
        self.completions = 0
        self.last_start_epoch_seconds = 0.0
        self.last_completion_epoch_seconds = 0.0
        #: For each execution, the time from its due time to its arrival, and the log entry that dispatched it.
        self.delays_ms: list[float] = []
        self.log_indexes: list[int] = []

    def add(self, group: str, behaviour: Behaviour) -> None:
        tasktracker = TaskTracker(self, group, behaviour)
        self.driver.spawn(tasktracker.complete_forever())
        self.driver.spawn(tasktracker.poll_forever())
        self.size += 1

    async def wait_until_connected(self) -> None:
        while self.connected < self.size:
            await asyncio.sleep(0.02)

    async def wait_for_jobs(self, count: int, timeout_seconds: float = 30, interval_seconds: float = 0.005) -> None:
        """Fails unless `count` jobs have succeeded in time."""
        timeout_seconds *= self.driver.options.timeout_scale
        deadline = time.monotonic() + timeout_seconds
        while len(self.succeeded) < count:
            if time.monotonic() > deadline:
                raise RuntimeError(f"only {len(self.succeeded)} of {count} jobs succeeded within {timeout_seconds:g} s")
            await asyncio.sleep(interval_seconds)


class TaskTracker:
    def __init__(self, fleet: Fleet, group: str, behaviour: Behaviour) -> None:
        self._fleet, self._behaviour = fleet, behaviour
        self._session = {"node_group": group, "identity": uuid.uuid4().hex, "start_number": 1}
        self._running: set[str] = set()
        self._finished: collections.deque[Json] = collections.deque()
        self._has_finished = asyncio.Event()

    async def poll_forever(self) -> None:
        connection = self._fleet.driver.connect()
        poll = {**self._session, "capacity": self._behaviour.slots, "kinds": self._behaviour.kinds}
        number, seen = 0, set()
        while True:
            number += 1
            response = await connection.post("/v1/poll", {**poll, "poll_number": number, "running": list(self._running)})
            if number == 1:
                self._fleet.connected += 1
            now = time.time()
            for job in response.get("jobs", ()):
                if job["execution"] not in seen:
                    seen.add(job["execution"])
                    self._start(job, now)

    async def complete_forever(self) -> None:
        connection = self._fleet.driver.connect()
        while True:
            while not self._finished:
                self._has_finished.clear()
                await self._has_finished.wait()
            jobs = [self._finished.popleft() for _ in range(min(len(self._finished), RESULTS_PER_CALL_MAX))]
            if self._behaviour.log_lines:
                now = format_time(time.time())
                await connection.post("/v1/report", {**self._session, "logs": [self._log(job, now) for job in jobs]})
            await connection.post("/v1/complete", {**self._session, "results": [self._result(job) for job in jobs]})
            self._running.difference_update(job["execution"] for job in jobs)
            self._fleet.succeeded.update(job["task_id"] for job in jobs)
            self._fleet.completions += len(jobs)
            self._fleet.last_completion_epoch_seconds = time.time()

    def _start(self, job: Json, now: float) -> None:
        self._running.add(job["execution"])
        self._fleet.delays_ms.append((now - parse_time(job["planned_time"])) * 1000)
        self._fleet.log_indexes.append(int(job["execution"]) >> EXECUTION_POSITION_BITS)
        self._fleet.last_start_epoch_seconds = now
        self._finished.append(job)
        self._has_finished.set()

    def _log(self, job: Json, now: str) -> Json:
        numbers = range(1, self._behaviour.log_lines + 1)
        lines = [{"number": number, "time": now, "level": "INFO", "text": random_text(LOG_LINE_BYTES)} for number in numbers]
        return {"execution": job["execution"], "lines": lines}

    def _result(self, job: Json) -> Json:
        return {"execution": job["execution"], "action": "EXECUTE_SUCCESS", "result": random_text(self._behaviour.result_bytes)}
