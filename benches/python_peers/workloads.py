"""The four workloads. Each checks that every job ran and returned the right result."""

import asyncio
import itertools
import math
import random
import time
from collections.abc import Callable, Coroutine
from concurrent.futures import ThreadPoolExecutor
from typing import Any, TypeVar

from python_harness.usage import host_cpu_seconds, tree_cpu_seconds

from .job import ledger, payload
from .settings import PRODUCERS, SLOTS, STEPS, WINDOW
from .systems.base import System

T = TypeVar("T")
Figures = dict[str, float]

#: A slow system takes fewer samples, so that it stays within the time budget.
LATENCY_SECONDS_MAX, CHAIN_SECONDS_MAX = 25, 30
#: A job that has not started this long after the last submit counts as lost.
DRAIN_SECONDS_MAX = 30
WARM_UP_JOBS_PER_PRODUCER = 3


class Workloads:
    def __init__(self, system: System) -> None:
        self.system, self.options = system, system.options
        #: Every job has its own number, which is its position in the ledger.
        self._next_number = 0

    async def warm_up(self) -> None:
        async def run_some(producer: int) -> None:
            for number in numbers[producer::PRODUCERS]:
                expect(await self.system.result(await self.system.submit(payload(number))), number + 1)

        numbers = self._take(WARM_UP_JOBS_PER_PRODUCER * PRODUCERS)
        await self._on_each_producer(run_some)
        if "chain" in self.options.workloads:
            await self.system.chain(self._take(STEPS).start)
        if "fan-out" in self.options.workloads:
            await self.system.fan_out(self._take(SLOTS).start, SLOTS)
        await self.system.sleep(0.5)

    async def run(self, name: str) -> Figures:
        workload = {"latency": self._latency, "chain": self._chain, "fan-out": self._fan_out, "throughput": self._throughput}[name]
        first = self._next_number
        figures = await workload()
        runs = list(ledger.runs[first : self._next_number])
        if 0 in runs:
            raise RuntimeError(f"{runs.count(0)} of {len(runs)} jobs never ran")
        return figures | {"jobs": len(runs), "duplicates": sum(runs) - len(runs)}

    async def _latency(self) -> Figures:
        times_ms: list[float] = []
        deadline = time.monotonic() + LATENCY_SECONDS_MAX
        while len(times_ms) < self.options.jobs and time.monotonic() < deadline:
            await self._pause()
            number = self._take(1).start
            job, began = payload(number), time.monotonic()
            expect(await self.system.result(await self.system.submit(job)), number + 1)
            times_ms.append((ledger.started[number] - began) * 1000)
        return {"p50_ms": percentile(times_ms, 50), "p99_ms": percentile(times_ms, 99), "samples": len(times_ms)}

    async def _chain(self) -> Figures:
        times_ms: list[float] = []
        deadline = time.monotonic() + CHAIN_SECONDS_MAX
        while len(times_ms) < self.options.chains and time.monotonic() < deadline:
            await self._pause()
            first, began = self._take(STEPS).start, time.monotonic()
            expect(await self.system.chain(first), first + STEPS)
            times_ms.append((time.monotonic() - began) * 1000)
        return {"p50_ms": percentile(times_ms, 50), "max_ms": max(times_ms), "samples": len(times_ms)}

    async def _fan_out(self) -> Figures:
        times_seconds = []
        for _ in range(self.options.fan_outs):
            numbers, began = self._take(self.options.children), time.monotonic()
            expect(await self.system.fan_out(numbers.start, len(numbers)), sum(numbers) + len(numbers))
            times_seconds.append(time.monotonic() - began)
        return {"seconds": percentile(times_seconds, 50), "samples": len(times_seconds)}

    async def _throughput(self) -> Figures:
        async def read_results(producer: int) -> None:
            for number, handle in submitted[producer]:
                expect(await self.system.result(handle), number + 1)

        # Threads can share `itertools.count`, but not `_take`.
        numbers = itertools.count(self._next_number)
        before, began = self._cpu_seconds(), time.monotonic()
        submitted = await self._on_each_producer(lambda _: self._produce(numbers, began + self.options.seconds))
        seconds, after = time.monotonic() - began, self._cpu_seconds()
        jobs = len(self._take(sum(map(len, submitted))))
        await self._on_each_producer(read_results)
        used = {role: after[role] - before[role] for role in ("server", "worker", "client")}
        used["total"] = sum(used.values())
        return {
            "jobs_per_second": jobs / seconds,
            **{f"{role}_cpu_ms": cpu / jobs * 1000 for role, cpu in used.items()},
            "other_cores": max(after["host"] - before["host"] - used["total"], 0) / seconds,
        }

    async def _produce(self, numbers: "itertools.count[int]", end: float) -> list[tuple[int, Any]]:
        """Submits until `end`, then waits until all its jobs have started and the last has a result. Returns numbers and handles."""

        async def wait_for_start(number: int) -> None:
            while not ledger.runs[number]:
                if time.monotonic() > end + DRAIN_SECONDS_MAX:
                    raise RuntimeError(f"job {number} never ran")
                await self.system.sleep(0.01)

        submitted = []
        while time.monotonic() < end:
            number = next(numbers)
            submitted.append((number, await self.system.submit(payload(number))))
            if len(submitted) >= WINDOW:
                await wait_for_start(submitted[-WINDOW][0])
        for number, _ in submitted[-WINDOW:]:
            await wait_for_start(number)
        if submitted:
            await self.system.result(submitted[-1][1])
        return submitted

    async def _on_each_producer(self, function: Callable[[int], Coroutine[Any, Any, T]]) -> list[T]:
        if not self.system.blocking:
            return await asyncio.gather(*map(function, range(PRODUCERS)))
        with ThreadPoolExecutor(PRODUCERS) as threads:
            return list(threads.map(lambda producer: self.system.run(function(producer)), range(PRODUCERS)))

    async def _pause(self) -> None:
        """The length is random, so that the samples do not lock onto a polling interval."""
        await self.system.sleep(random.uniform(0.005, 0.025))

    def _take(self, count: int) -> range:
        self._next_number += count
        return range(self._next_number - count, self._next_number)

    def _cpu_seconds(self) -> Figures:
        return {
            "server": tree_cpu_seconds(self.system.servers.pids),
            "worker": tree_cpu_seconds(self.system.workers.pids),
            "client": time.process_time(),
            "host": host_cpu_seconds(),
        }


def percentile(values: list[float], percent: int) -> float:
    return sorted(values)[math.ceil(len(values) * percent / 100) - 1]


def expect(result: object, expected: int) -> None:
    if result != expected:
        raise RuntimeError(f"the result was {result!r} instead of {expected}")
