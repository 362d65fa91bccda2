"""Temporal's development server on a SQLite file."""

import asyncio
from collections.abc import Awaitable
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from importlib.metadata import version
from typing import Any

from python_kit import HOST, run
from temporalio import activity, workflow
from temporalio.client import Client
from temporalio.worker import Worker
from temporalio.worker.workflow_sandbox import (
    SandboxedWorkflowRunner,
    SandboxRestrictions,
)

from ..installation import TEMPORAL
from ..job import work
from ..settings import RESULT_TIMEOUT_SECONDS, SLOTS, STEPS
from .base import System

QUEUE = "jobs"
TIMEOUT = timedelta(seconds=RESULT_TIMEOUT_SECONDS)


def execute_work(job: Any) -> Awaitable[Any]:
    return workflow.execute_activity("work", job, start_to_close_timeout=TIMEOUT)


@workflow.defn(name="chain")
class ChainWorkflow:
    @workflow.run
    async def run(self, number: int) -> int:
        for _ in range(STEPS):
            number = await execute_work(number)
        return number


@workflow.defn(name="fan_out")
class FanOutWorkflow:
    @workflow.run
    async def run(self, first: int, count: int) -> Any:
        return sum(await asyncio.gather(*(execute_work(number) for number in range(first, first + count))))


class Temporal(System):
    blocking = False

    @property
    def address(self) -> str:
        return f"{HOST}:{self.settings.ports[0]}"

    def versions(self) -> str:
        server = run(TEMPORAL, "--version").split("(")[1].split(",")[0]
        return f"temporalio {version('temporalio')}, dev {server} on SQLite"

    def start(self) -> None:
        port, http_port, metrics_port, _ = self.settings.ports
        self.servers.spawn(
            "temporal",
            *(TEMPORAL, "server", "start-dev", "--headless"),
            *("--ip", HOST, "--port", port, "--http-port", http_port, "--metrics-port", metrics_port),
            *("--db-filename", self.folder / "temporal.db"),
            *("--sqlite-pragma", "journal_mode=WAL", "--sqlite-pragma", "synchronous=FULL"),
            *("--dynamic-config-value", "frontend.enableServerVersionCheck=false"),
            *("--disable-config-file", "--disable-config-env"),
        )
        describe = ("operator", "namespace", "describe", "-n", "default", "--address", self.address, "--disable-config-file")
        self.wait_for_success("Temporal is ready", lambda: run(TEMPORAL, *describe))
        self.start_worker()

    def run_worker(self) -> None:
        async def serve() -> None:
            await self.connect()
            await Worker(
                self.client,
                task_queue=QUEUE,
                workflows=[ChainWorkflow, FanOutWorkflow],
                activities=[activity.defn(work)],
                activity_executor=ThreadPoolExecutor(SLOTS),
                max_concurrent_activities=SLOTS,
                # Otherwise the sandbox would import this package again for every workflow.
                workflow_runner=SandboxedWorkflowRunner(SandboxRestrictions.default.with_passthrough_modules("workflow_peers")),
            ).run()

        asyncio.run(serve())

    async def connect(self) -> None:
        self.client = await Client.connect(self.address)

    async def chain(self, first: int) -> Any:
        return await self.client.execute_workflow("chain", first, id=f"chain-{first}", task_queue=QUEUE)

    async def fan_out(self, first: int, count: int) -> Any:
        return await self.client.execute_workflow("fan_out", args=[first, count], id=f"fan-{first}", task_queue=QUEUE)
