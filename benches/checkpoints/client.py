"""The client's process of one system. Its arguments are the settings as JSON, and the number of runs for the throughput."""

import itertools
import random
import sys
import time
from concurrent.futures import ThreadPoolExecutor

from workflow_peers import client
from workflow_peers.job import KillPoint, ledger
from workflow_peers.settings import RESULT_TIMEOUT_SECONDS, SLOTS, STEPS
from workflow_peers.systems.base import CheckpointingSystem, System
from workflow_peers.workloads import expect, percentile

#: The steps in which the worker dies. Before the effect of a step, the previous step has just been stored.
KILL_POINTS = {2: KillPoint.BEFORE_EFFECT, 5: KillPoint.AFTER_EFFECT, STEPS - 1: KillPoint.AFTER_EFFECT}

#: The position in the ledger of each run's first step.
first_numbers = itertools.count(0, STEPS)


async def run_workloads(system: System) -> None:
    assert isinstance(system, CheckpointingSystem)
    await system.connect()
    if "speed" in system.options.workloads:
        client.record(system, "speed", await speed(system, int(sys.argv[2])))
    if "kills" in system.options.workloads:
        client.record(system, "effects", await effects_with_kills(system))


async def speed(system: CheckpointingSystem, runs: int) -> dict[str, float]:
    await timed_seconds(system, min(runs, 2 * SLOTS))
    times_ms = []
    for _ in range(system.options.chains):
        # The pause is random, so that the samples do not lock onto a polling interval.
        await system.sleep(random.uniform(0.005, 0.025))
        times_ms.append(1000 * await timed_seconds(system, 1))
    runs_per_second = runs / await timed_seconds(system, runs)
    return {"p50_ms": percentile(times_ms, 50), "p90_ms": percentile(times_ms, 90), "runs_per_second": runs_per_second}


async def timed_seconds(system: CheckpointingSystem, runs: int) -> float:
    """The time from the first submit to the last result. Every step must run exactly once."""
    firsts, began = list(itertools.islice(first_numbers, runs)), time.monotonic()
    results = await system.checkpointed_chains(firsts)
    seconds = time.monotonic() - began
    for first, result in zip(firsts, results, strict=True):
        expect(result, first + STEPS)
        if (effects := list(ledger.runs[first : first + STEPS])) != [1] * STEPS:
            raise RuntimeError(f"the steps of a run started {effects} times instead of once each")
    return seconds


async def effects_with_kills(system: CheckpointingSystem) -> list[int]:
    """How often each step of one run had its effect, if a new worker starts after each kill."""
    first = next(first_numbers)
    for step, point in KILL_POINTS.items():
        ledger.kill_points[first + step] = point

    def replace_workers() -> None:
        for _ in KILL_POINTS:
            system.workers.wait_for_exit(system.worker, RESULT_TIMEOUT_SECONDS)
            system.start_worker()

    with ThreadPoolExecutor(1) as thread:
        replacing = thread.submit(replace_workers)
        (result,) = await system.checkpointed_chains([first])
        replacing.result()
    expect(result, first + STEPS)
    return list(ledger.runs[first : first + STEPS])


if __name__ == "__main__":
    client.main(run_workloads)
