"""A program that follows the Python manual of release 1002dbf2. RAFTSMAN_ADDR names an empty cluster."""

import contextlib
import sys
import threading
import time
from functools import partial

from raftsman import JobClient, JobContext, JobFailed, TaskTracker

tracker = TaskTracker(concurrency=4, enforce_at_most_once=True, capture_print=True)
importers = {name: TaskTracker("imports") for name in ("old", "new")}
effects: list[str] = []
importing, rendering = threading.Event(), threading.Event()


@tracker.job("decide")
def decide(ctx: JobContext) -> None:
    """The execution after the wait gets the same winner."""
    signal, comment = ctx.receive_any(["approved", "rejected"], str, name="decision", timeout="1h")
    ctx.wait("cool-off", "10ms")
    effects.append(f"{signal}: {comment}")
    print("decided", file=sys.stderr)


@tracker.job("pay", at_most_once=True)
def pay() -> None:
    effects.append("paid")
    raise ConnectionError("the bank did not respond")


@tracker.job("tick")
def tick() -> None:
    """Overlaps the next occurrences, which are skipped."""
    effects.append("tick")
    time.sleep(0.3)


@tracker.job("reset", secret_payload=True)
def reset(link: str) -> None:
    effects.append(link)


@tracker.job("render")
def render(ctx: JobContext) -> None:
    try:
        rendering.set()
        ctx.sleep(60)
    finally:
        ctx.once("release", partial(effects.append, "released"), cleanup=True)


def import_rows(worker: str, ctx: JobContext) -> None:
    """The first row lasts until its worker drains."""
    for row in range(ctx.load("next", int) or 0, 2):
        effects.append(f"row {row} on {worker}")
        importing.set()
        while row == 0 and not ctx.draining:
            time.sleep(0.01)
        ctx.save("next", row + 1)
        if ctx.draining:
            ctx.snooze(0)


@importers["old"].job("import")
def import_on_old(ctx: JobContext) -> None:
    import_rows("old", ctx)


@importers["new"].job("import")
def import_on_new(ctx: JobContext) -> None:
    import_rows("new", ctx)


def expect(*expected: str) -> None:
    assert effects == list(expected), f"expected {expected}, got {effects}"
    effects.clear()


def main() -> None:
    client = JobClient()
    order = client.submit(decide)
    order.signal("rejected", "too late")
    order.result()
    expect("rejected: too late")
    assert any("decided" in line.text for line in order.logs())

    with contextlib.suppress(JobFailed):
        client.submit("pay", max_retries=1, retry_delay="10ms").result()
    expect("paid")

    client.submit(tick, every="100ms", count=2, count_runs=True).result()
    expect("tick", "tick")

    client.submit(reset, "secret link").result()
    expect("secret link")

    film = client.submit(render)
    assert rendering.wait(60)
    film.cancel()
    with contextlib.suppress(JobFailed):
        film.result()
    expect("released")

    with importers["old"]:
        rows = client.submit("import", node_group="imports")
        assert importing.wait(60)
    with importers["new"]:
        rows.result()
    expect("row 0 on old", "row 1 on new")


if __name__ == "__main__":
    with tracker:
        main()
    print("ok: the Python program of 1002dbf2")
