"""Raftsman with three nodes and default settings."""

from functools import partial
from pathlib import Path
from typing import Any

import raftsman
from python_harness.cluster import Cluster, ClusterOptions
from python_kit import run

from ..job import work
from ..settings import RESULT_TIMEOUT_SECONDS, SLOTS, STEPS
from .base import CheckpointingSystem


class Raftsman(CheckpointingSystem):
    @property
    def addresses_file(self) -> Path:
        """It passes the cluster's addresses to the worker."""
        return self.folder / "addresses"

    def versions(self) -> str:
        return f"{run(self.options.binary, '--version').strip()}, 3 nodes"

    def start(self) -> None:
        cluster = Cluster(Path(self.options.binary), self.folder, ClusterOptions())
        self.servers = cluster.processes
        cluster.start()
        cluster.initialize()
        self.addresses_file.write_text(cluster.addresses)
        self.start_worker()

    def run_worker(self) -> None:
        tracker = raftsman.TaskTracker(concurrency=SLOTS, access=raftsman.Access(addresses=self.addresses_file.read_text()))
        tracker.job("work")(work)

        @tracker.job("numbers")
        def numbers(ctx: raftsman.JobContext, span: dict[str, int]) -> None:
            ctx.emit(range(span["first"], span["first"] + span["count"]))

        @tracker.job("total")
        def total(ctx: raftsman.JobContext) -> int:
            return sum(child.result(int) for child in ctx.inputs("work"))

        @tracker.job("checkpointed")
        def checkpointed(ctx: raftsman.JobContext, number: int) -> int:
            for step in range(STEPS):
                number = ctx.once(f"s{step}", partial(work, number), int)
            return number

        tracker.run()

    async def connect(self) -> None:
        self.client = raftsman.JobClient(self.addresses_file.read_text())

    async def result(self, handle: Any) -> Any:
        return handle.result(RESULT_TIMEOUT_SECONDS)

    async def chain(self, first: int) -> Any:
        steps = raftsman.Steps().add("work", name="s0")
        for number in range(1, STEPS):
            steps = steps.add("work", name=f"s{number}", payload_from=f"s{number - 1}")
        return await self.result(self.client.submit(steps, first))

    async def checkpointed_chains(self, firsts: list[int]) -> list[Any]:
        handles = [self.client.submit("checkpointed", first) for first in firsts]
        return [await self.result(handle) for handle in handles]

    async def fan_out(self, first: int, count: int) -> Any:
        steps = raftsman.Steps().then("numbers").each("work").then("total")
        return await self.result(self.client.submit(steps, {"first": first, "count": count}))
