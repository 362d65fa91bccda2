"""The two workloads. Each checks that every job ran and returned the right result."""

import math
import random
import time

from .job import ledger
from .settings import SLOTS, STEPS
from .systems.base import System

Figures = dict[str, float]

#: A slow system takes fewer samples, so that it stays within the time budget.
CHAIN_SECONDS_MAX = 30
WARM_UP_ROUNDS = 3


class Workloads:
    def __init__(self, system: System) -> None:
        self.system, self.options = system, system.options
        #: Every job has its own number, which is its position in the ledger.
        self._next_number = 0

    async def warm_up(self) -> None:
        for _ in range(WARM_UP_ROUNDS):
            await self.system.chain(self._take(STEPS).start)
            await self.system.fan_out(self._take(SLOTS).start, SLOTS)
        await self.system.sleep(0.5)

    async def run(self, name: str) -> Figures:
        workload = {"chain": self._chain, "fan-out": self._fan_out}[name]
        first = self._next_number
        figures = await workload()
        runs = list(ledger.runs[first : self._next_number])
        if 0 in runs:
            raise RuntimeError(f"{runs.count(0)} of {len(runs)} jobs never ran")
        return figures | {"jobs": len(runs), "duplicates": sum(runs) - len(runs)}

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

    async def _pause(self) -> None:
        """The length is random, so that the samples do not lock onto a polling interval."""
        await self.system.sleep(random.uniform(0.005, 0.025))

    def _take(self, count: int) -> range:
        self._next_number += count
        return range(self._next_number - count, self._next_number)


def percentile(values: list[float], percent: int) -> float:
    return sorted(values)[math.ceil(len(values) * percent / 100) - 1]


def expect(result: object, expected: int) -> None:
    if result != expected:
        raise RuntimeError(f"the result was {result!r} instead of {expected}")
