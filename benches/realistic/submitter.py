"""Generates jobs and submits them, in a closed loop or at a fixed rate."""

import asyncio
import time
import uuid
from collections.abc import Callable
from dataclasses import dataclass, field

from .connection import Connection, Json
from .driver import Driver
from .tasktracker import Fleet
from .values import random_text

#: A caller submits in spite of a full window after this long, so that a stalled cluster ends as an incomplete row.
WINDOW_TIMEOUT_SECONDS = 20


@dataclass(frozen=True)
class Jobs:
    """Jobs are spread evenly over the groups g0, g1, ... and the kinds k0, k1, ..."""

    groups: int = 1
    kinds: int = 1
    payload_bytes: int = 200
    #: UUIDs instead of ascending numbers.
    random_ids: bool = False
    more_fields: Json = field(default_factory=dict)

    def make(self, number: int) -> Json:
        return {
            "task_id": uuid.uuid4().hex if self.random_ids else f"{number:09}",
            "node_group": f"g{number % self.groups}",
            "kind": f"k{number // self.groups % self.kinds}",
            "payload": random_text(self.payload_bytes),
            **self.more_fields,
        }


@dataclass(frozen=True)
class Submitter:
    """A closed loop: each caller waits for its response before it submits again."""

    #: A batch of 1 uses the route for single jobs, with an idempotency key.
    batch: int = 500
    callers: int = 2
    #: The limit on unfinished jobs. It applies if `submit` is given the fleet that runs them.
    window: int = 4000

    async def submit(self, driver: Driver, make: Callable[[int], Json], count: int, fleet: Fleet | None = None) -> None:
        firsts = iter(range(0, count, self.batch))

        async def call_repeatedly() -> None:
            connection = driver.connect()
            for first in firsts:
                deadline = time.monotonic() + WINDOW_TIMEOUT_SECONDS
                while fleet and first - len(fleet.succeeded) > self.window and time.monotonic() < deadline:
                    await asyncio.sleep(0.002)
                if self.batch == 1:
                    await submit_one(connection, make(first))
                else:
                    await submit_batch(connection, [make(number) for number in range(first, min(count, first + self.batch))])
            connection.close()

        await asyncio.gather(*(call_repeatedly() for _ in range(self.callers)))


async def submit_at_rate(driver: Driver, jobs: Jobs, count: int, jobs_per_second: int) -> None:
    """An open loop: it submits one job per call on schedule, however slow the responses are."""
    idle: list[Connection] = []

    async def call(number: int) -> None:
        connection = idle.pop() if idle else driver.connect()
        await submit_one(connection, jobs.make(number))
        idle.append(connection)

    began, calls = time.monotonic(), []
    for number in range(count):
        await asyncio.sleep(max(0, began + number / jobs_per_second - time.monotonic()))
        calls.append(asyncio.create_task(call(number)))
    await asyncio.gather(*calls)


async def submit_one(connection: Connection, job: Json) -> None:
    await connection.post("/v1/jobs", job, uuid.uuid4().hex)


async def submit_batch(connection: Connection, jobs: list[Json]) -> None:
    for result in (await connection.post("/v1/jobs/batch", {"jobs": jobs}))["results"]:
        if "refusal" in result:
            raise RuntimeError(f"a job was rejected: {result['refusal']}")
