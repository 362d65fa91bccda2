"""A program written against the Python SDK of release 9f09b2fb. RAFTSMAN_ADDR names an empty cluster."""

import asyncio
import contextlib
import threading
from functools import partial

from raftsman import JobClient, JobContext, Stopped, TaskTracker, bind

tracker = TaskTracker(concurrency=4)
imported: list[int] = []
working, may_finish, unlocked = threading.Event(), threading.Event(), threading.Event()
witness_started = threading.Event()


@tracker.job("decide")
async def decide(ctx: JobContext) -> str:
    """Races two signals with the tools of asyncio."""
    tasks = [asyncio.create_task(ctx.receive_async(name, str)) for name in ("approved", "rejected")]
    done, losers = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    for loser in losers:
        loser.cancel()
    decision = done.pop().result()
    await ctx.wait_async("cool-off", "10ms")
    return decision


@tracker.job("import")
def import_rows(ctx: JobContext, rows: int) -> int:
    """Resumes from a cursor after a snooze."""
    for row in range(ctx.load("next", int) or 0, rows):
        ctx.once(f"row-{row}", partial(imported.append, row))
        ctx.save("next", row + 1)
        if row == 1:
            ctx.snooze("10ms")
    return rows


@tracker.job("poll")
def poll(ctx: JobContext) -> None:
    """Handles a stop itself. The stop arrives between its check and its save."""
    row = ctx.load("next", int) or 0
    while not ctx.cancelled:
        working.set()
        may_finish.wait(60)
        row += 1
        ctx.save("next", row)
    unlocked.set()


@tracker.job("witness")
def witness(ctx: JobContext) -> None:
    """Is cancelled after `poll`, so its stop shows that the worker knows of both."""
    with contextlib.suppress(Stopped):
        witness_started.set()
        ctx.sleep(60)
    may_finish.set()


def main() -> None:
    client = JobClient()
    order = client.submit(bind(decide))
    order.signal("rejected", "too late")
    assert order.result() == "too late"
    assert client.submit(bind(import_rows, 4)).result() == 4
    assert imported == [0, 1, 2, 3]
    jobs = [client.submit(bind(poll)), client.submit(bind(witness))]
    assert working.wait(60)
    assert witness_started.wait(60)
    for job in jobs:
        job.cancel()
    assert unlocked.wait(30), "the polling job skipped its cleanup"


if __name__ == "__main__":
    with tracker:
        main()
    print("ok: the Python program of 9f09b2fb")
