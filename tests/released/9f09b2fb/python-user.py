"""A program written against the Python SDK of release 9f09b2fb. RAFTSMAN_ADDR names an empty cluster."""

import asyncio
from functools import partial

from raftsman import JobClient, JobContext, TaskTracker, bind

tracker = TaskTracker(concurrency=4)
imported: list[int] = []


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


def main() -> None:
    client = JobClient()
    order = client.submit(bind(decide))
    order.signal("rejected", "too late")
    assert order.result() == "too late"
    assert client.submit(bind(import_rows, 4)).result() == 4
    assert imported == [0, 1, 2, 3]


if __name__ == "__main__":
    with tracker:
        main()
    print("ok: the Python program of 9f09b2fb")
