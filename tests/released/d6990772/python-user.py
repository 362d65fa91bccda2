"""A program written against the Python SDK of release d6990772. RAFTSMAN_ADDR names an empty cluster."""

import asyncio
from dataclasses import dataclass

from raftsman import JobClient, JobContext, SignalTimeout, Steps, TaskTracker, bind

tracker = TaskTracker(concurrency=4, retry_undecodable=True, reject_missing_fields=True)
charges: list[str] = []
bookings: list[str] = []
#: One session for each task, as a task-scoped database session has.
sessions: dict[object, list[str]] = {}


@dataclass
class Parcel:
    grams: int


@tracker.job("fulfil")
def fulfil(ctx: JobContext, cents: int, customer: str) -> str:
    def charge() -> int:
        charges.append(ctx.checkpoint_key("charge"))
        return cents

    paid = ctx.once("charge", charge, int)
    if ctx.load("polls", int) is None:
        ctx.save("polls", 1)
        ctx.snooze("10ms")
    ctx.wait("cool-off", "10ms")
    try:
        return ctx.receive("cancelled", str, timeout="10ms")
    except SignalTimeout:
        parcel = ctx.receive("packed", Parcel)
    ctx.at_most_once()
    return f"{customer} paid {paid} for {parcel.grams} g"


@tracker.job("weigh")
def weigh(parcel: Parcel) -> int:
    return parcel.grams


async def book(carrier: str, seconds: float) -> str:
    await asyncio.sleep(seconds)
    bookings.append(carrier)
    return carrier


@tracker.job("ship")
async def ship(ctx: JobContext) -> str:
    try:
        return await asyncio.wait_for(ctx.once_async("preferred", lambda: book("slow", 5), str), 0.1)
    except asyncio.TimeoutError:  # noqa: UP041 (it is another class before Python 3.11)
        return await ctx.once_async("fallback", lambda: book("fast", 0), str)


@tracker.job("record")
async def record(ctx: JobContext) -> list[str]:
    async def insert() -> None:
        sessions.setdefault(asyncio.current_task(), []).append("row")

    await ctx.once_async("insert", insert)
    return sessions.pop(asyncio.current_task(), [])


def main() -> None:
    client = JobClient()
    order = client.submit(bind(fulfil, 950, customer="Ann"), task_id="order")
    client.signal_task("order", "packed", Parcel(250))
    assert order.result() == "Ann paid 950 for 250 g"
    assert len(charges) == 1
    assert len(order.checkpoints().checkpoints) == 5

    workflow = client.submit(Steps().then(None, signal="packed").add(weigh, payload_from="packed", at_most_once=True))
    workflow.signal("packed", Parcel(40))
    assert workflow.result() == 40
    assert client.submit(ship).result() == "fast"
    assert bookings == ["fast"]
    assert client.submit(record).result() == ["row"]
    assert not sessions
    assert client.submit("poll", every="1h", fixed_delay=True).cancel() == "CANCELLED"


if __name__ == "__main__":
    with tracker:
        main()
    print("ok: the Python program of d6990772")
