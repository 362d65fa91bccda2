"""The time from submit to start, with and without a concurrent search of the finished runs' input."""

import asyncio
import time
from dataclasses import dataclass

from python_harness.figures import percentile

from ..connection import Connection, Json
from ..driver import Driver
from ..figures import Figures
from ..submitter import Jobs, Submitter, submit_one
from ..tasktracker import Behaviour, Fleet
from .base import Scenario

TASKTRACKERS = 4
#: Random payloads have no hyphens, so they contain neither text.
MARKER, ABSENT = "order-4711", "order-4712"
#: The payload of every job with a multiple of this number ends with the marker, and so does that of the last job.
MARKER_INTERVAL = 1000
#: The two phases alternate this often, because a host's speed drifts.
ROUNDS = 5
PROBES_PER_PHASE = 60
PROBE_PAUSE_SECONDS = 0.01


@dataclass(frozen=True)
class SearchDelay(Scenario):
    count: int

    async def run(self, driver: Driver) -> Figures:
        count, connection = driver.scaled(self.count), driver.connect()
        marked = await fill_history(driver, count)
        if (found := await search(connection, MARKER)) != marked:
            raise RuntimeError(f"the search found {len(found)} runs instead of the {len(marked)} marked ones")
        probe = TimedJobs(driver)
        await probe.start()
        quiet: list[float] = []
        searching: list[float] = []
        searches_ms: list[float] = []

        async def search_until(probes: int) -> None:
            while len(searching) < probes:
                began = time.monotonic()
                if await search(connection, ABSENT):
                    raise RuntimeError(f"the search found {ABSENT}, which no job contains")
                searches_ms.append((time.monotonic() - began) * 1000)

        before = await driver.usage()
        for _ in range(ROUNDS):
            quiet += [await probe.start_delay_ms() for _ in range(PROBES_PER_PHASE)]
            searches = asyncio.create_task(search_until(len(searching) + PROBES_PER_PHASE))
            while not searches.done():
                searching.append(await probe.start_delay_ms())
            await searches
        after = await driver.usage()
        if (total := (await connection.get("/v1/jobs", queue="FINISHED", node_group="g0", page_size=1))["total"]) != count:
            raise RuntimeError(f"the history has {total} runs instead of {count}")
        phases = {"quiet": quiet, "searching": searching}
        return {
            "start_p50_ratio": percentile(searching, 50) / percentile(quiet, 50),
            "start_p99_ratio": percentile(searching, 99) / percentile(quiet, 99),
            **{f"{name}_p{percent}_ms": percentile(delays, percent) for name, delays in phases.items() for percent in (50, 99)},
            "searched_runs": count,
            "searches": len(searches_ms),
            "search_p50_ms": percentile(searches_ms, 50),
            "elections": after.term - before.term,
        }


class TimedJobs:
    """Runs one job at a time, in a node group that is not searched."""

    def __init__(self, driver: Driver) -> None:
        self._fleet, self._connection = Fleet(driver), driver.connect()

    async def start(self) -> None:
        self._fleet.add("probes", Behaviour(slots=4))
        await self._fleet.wait_until_connected()

    async def start_delay_ms(self) -> float:
        await asyncio.sleep(PROBE_PAUSE_SECONDS)
        number, submitted = len(self._fleet.succeeded), time.time()
        await submit_one(self._connection, Jobs().make(number) | {"node_group": "probes"})
        await self._fleet.wait_for_jobs(number + 1)
        return (self._fleet.last_start_epoch_seconds - submitted) * 1000


async def fill_history(driver: Driver, count: int) -> set[str]:
    """Runs the jobs, and returns the task ids of those with the marker."""
    fleet, jobs, marked = Fleet(driver), Jobs(random_ids=True), set()

    def make(number: int) -> Json:
        job = jobs.make(number)
        if number % MARKER_INTERVAL == 0 or number == count - 1:
            job["payload"] += MARKER
            marked.add(job["task_id"])
        return job

    for _ in range(TASKTRACKERS):
        fleet.add("g0", Behaviour(slots=512))
    await Submitter().submit(driver, make, count, fleet)
    await fleet.wait_for_jobs(count)
    return marked


async def search(connection: Connection, text: str) -> set[str]:
    """Reads all pages without a pause, and returns the task ids of the matches."""
    found: set[str] = set()
    token = ""
    while True:
        page = await connection.get("/v1/jobs", queue="FINISHED", node_group="g0", input_contains=text, page_token=token)
        found.update(job["spec"]["task_id"] for job in page["jobs"])
        if not (token := page.get("next_page_token", "")):
            return found
