"""A light stream of jobs that shows when a cluster stops and resumes work.

A real TaskTracker runs them, so the times include its reconnection. Its HTTP runner calls this process, which records each start.
"""

import asyncio
import contextlib
import itertools
import json
import time
import uuid

from python_kit import HOST, reserve_port

from .connection import Connection
from .driver import Driver

GROUP = "probes"
#: The pause between the submits to one node, and thus the resolution of the measured gaps.
PAUSE_SECONDS = 0.01
#: A submit that waits for a failed leader is abandoned after this time. It may still be committed.
SUBMIT_TIMEOUT_SECONDS = 1.0


class Probes:
    def __init__(self, driver: Driver) -> None:
        self._driver = driver
        #: Monotonic times, in ascending order.
        self._starts: list[float] = []

    async def start(self) -> None:
        """Starts submitting through the followers, and waits until jobs have run for a second."""
        port = reserve_port()
        server = await asyncio.start_server(self._record_starts, HOST, port)
        self._driver.spawn(keep_open(server))
        self._driver.cluster.start_tasktracker("--node-group", GROUP, "--runner", "http", "--url", f"http://{HOST}:{port}/")
        for node in self._driver.followers:
            self._driver.spawn(self._submit_forever(node))
        await self.first_start_after(await self.first_start_after(0) + 1)

    async def first_start_after(self, moment: float) -> float:
        while not self._starts or self._starts[-1] <= moment:
            self._driver.cluster.processes.check_running()
            await asyncio.sleep(PAUSE_SECONDS)
        return next(start for start in self._starts if start > moment)

    def longest_gap_ms(self, since: float, until: float) -> float:
        times = [since, *(start for start in self._starts if since < start <= until)]
        return max(later - earlier for earlier, later in itertools.pairwise(times)) * 1000

    async def _submit_forever(self, node: int) -> None:
        with contextlib.closing(Connection(self._driver.cluster.nodes[node].client_port)) as connection:
            while True:
                job = json.dumps({"task_id": uuid.uuid4().hex, "node_group": GROUP, "kind": "k"}).encode()
                try:
                    async with asyncio.timeout(SUBMIT_TIMEOUT_SECONDS):
                        await connection.request("POST", "/v1/jobs", job)
                except (OSError, asyncio.IncompleteReadError):
                    connection.close()
                await asyncio.sleep(PAUSE_SECONDS)

    async def _record_starts(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.closing(writer), contextlib.suppress(OSError, asyncio.IncompleteReadError, asyncio.CancelledError):
            # A probe has no payload, so its request ends with the headers.
            while await reader.readuntil(b"\r\n\r\n"):
                self._starts.append(time.monotonic())
                writer.write(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n")


async def keep_open(server: asyncio.Server) -> None:
    """Unlike `serve_forever`, it does not wait for the TaskTracker to disconnect when it is cancelled."""
    with contextlib.closing(server):
        await asyncio.Event().wait()
