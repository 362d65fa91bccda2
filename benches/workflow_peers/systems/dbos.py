"""DBOS on one PostgreSQL with default settings. A child is a workflow without steps, which is its cheapest unit."""

import signal
from importlib.metadata import version
from typing import Any

from dbos import DBOS, DBOSClient
from python_harness.peer_servers import postgres_version, start_postgres
from python_kit import HOST, wait_until

from ..job import work
from ..settings import SLOTS, STEPS
from .base import CheckpointingSystem


class Dbos(CheckpointingSystem):
    #: PostgreSQL's fast shutdown.
    stop_signal = signal.SIGINT

    @property
    def url(self) -> str:
        return f"postgresql://bench@{HOST}:{self.settings.ports[0]}/bench"

    def versions(self) -> str:
        return f"dbos {version('dbos')} (polling every {self.options.dbos_poll * 1000:g} ms), {postgres_version()}"

    def start(self) -> None:
        start_postgres(self.servers, self.settings.ports[0])
        self.start_worker()
        wait_until((self.folder / "launched").exists, "the worker has started", check=self.workers.check_running)

    def run_worker(self) -> None:
        poll_seconds = self.options.dbos_poll
        DBOS(config={"name": "bench", "system_database_url": self.url, "log_level": "WARNING", "enable_otlp": False})

        @DBOS.workflow(name="job")
        def job(given: Any) -> Any:
            return work(given)

        @DBOS.step()
        def step(number: int) -> Any:
            return work(number)

        @DBOS.workflow(name="chain")
        def chain(number: int) -> int:
            for _ in range(STEPS):
                number = step(number)
            return number

        @DBOS.workflow(name="fan_out")
        def fan_out(first: int, count: int) -> Any:
            handles = [DBOS.enqueue_workflow("jobs", job, number) for number in range(first, first + count)]
            return sum(handle.get_result(polling_interval_sec=poll_seconds) for handle in handles)

        DBOS.launch()
        # There is one queue, because each costs a poller. The parent of a fan-out takes one of the slots.
        DBOS.register_queue("jobs", worker_concurrency=SLOTS, polling_interval_sec=poll_seconds)
        (self.folder / "launched").touch()
        signal.signal(self.stop_signal, signal.SIG_DFL)
        signal.pause()

    async def connect(self) -> None:
        self.client = DBOSClient(system_database_url=self.url)

    async def result(self, handle: Any) -> Any:
        return handle.get_result(polling_interval_sec=self.options.dbos_poll)

    async def chain(self, first: int) -> Any:
        return await self.result(self._enqueue("chain", first))

    async def checkpointed_chains(self, firsts: list[int]) -> list[Any]:
        handles = [self._enqueue("chain", first) for first in firsts]
        return [await self.result(handle) for handle in handles]

    async def fan_out(self, first: int, count: int) -> Any:
        return await self.result(self._enqueue("fan_out", first, count))

    def _enqueue(self, workflow: str, *arguments: object) -> Any:
        return self.client.enqueue({"queue_name": "jobs", "workflow_name": workflow}, *arguments)
