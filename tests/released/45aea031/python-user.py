"""A program that follows the Python manual of release 45aea031. RAFTSMAN_ADDR names an empty cluster."""

import contextlib
import json
import os
import subprocess
import sys
import threading
import time
from functools import partial

from raftsman import JobClient, JobContext, JobFailed, RunFailure, TaskTracker

tracker = TaskTracker(concurrency=4, capture_print=True)
importers = {name: TaskTracker("imports") for name in ("old", "new")}
effects: list[str] = []
importing, rendering, handled = threading.Event(), threading.Event(), threading.Event()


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


@tracker.job("convert", max_retries=0)
def convert(upload: int) -> None:
    raise ValueError(f"upload {upload} is damaged")


@tracker.failure_handler(convert)
def convert_failed(upload: int, failure: RunFailure) -> None:
    assert "is damaged" in failure.error
    effects.append(f"{upload} {failure.cause}")
    handled.set()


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

    client.submit(tick, every="100ms", count=2).result()
    expect("tick", "tick")

    client.submit(reset, "secret link").result()
    expect("secret link")
    # The worker has declared the kind secret, which also hides a job that is submitted by name.
    by_name = client.submit("reset", "secret link")
    by_name.result()
    expect("secret link")
    shown = subprocess.check_output([os.environ["RAFTSMAN_BINARY"], "job", "get", by_name.id], text=True)
    assert "secret link" not in shown

    client.submit(convert, 17)
    assert handled.wait(60)
    expect("17 RETRIES_EXHAUSTED")

    row = json.loads(client.outbox_json(convert, 18))
    assert (row["kind"], row["failure_handler"]) == ("convert", "convert.failed")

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
    print("ok: the Python program of 45aea031")
