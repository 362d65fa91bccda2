"""Jobs that are stopped or fail inside a `once`. Each appends its effects to the file that its payload names."""

from __future__ import annotations

import asyncio
import os
import time
from pathlib import Path

from raftsman import JobContext, TaskTracker

tracker = TaskTracker(Path.cwd().name, pool="processes" if os.environ.get("POOL") == "processes" else "threads", concurrency=1)


def send(ctx: JobContext, ledger: str, name: str) -> None:
    with Path(ledger).open("a") as file:
        print(name, file=file)
    # A function that reads `ctx.cancelled` would count as interrupted.
    while not (ctx._stop.is_set() or ctx._checkpoints().has_job_failed):
        time.sleep(0.01)
    time.sleep(0.1)


@tracker.job("blocking")
def blocking(ctx: JobContext, ledger: str) -> None:
    ctx.once("first", lambda: send(ctx, ledger, "first"))
    ctx.once("second", lambda: send(ctx, ledger, "second"))


@tracker.job("async")
async def in_task(ctx: JobContext, ledger: str) -> None:
    await ctx.once_async("first", lambda: asyncio.to_thread(send, ctx, ledger, "first"))
    await ctx.once_async("second", lambda: asyncio.to_thread(send, ctx, ledger, "second"))


@tracker.job("sibling")
async def beside_failure(ctx: JobContext, ledger: str) -> None:
    async def fail() -> None:
        raise OSError("the mail service is busy")

    await asyncio.gather(in_task(ctx, ledger), fail())
