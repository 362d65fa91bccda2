"""A loop that saves a cursor stops between two of its passes."""

from __future__ import annotations

import contextlib
import sys
from collections.abc import Iterator

import pytest

from raftsman import JobContext, TaskTracker
from raftsman.testing import run_job


@pytest.mark.parametrize("cause", ["stop", "drain"])
@pytest.mark.parametrize("style", ["plain", "polling", "uninterrupted", "marked"])
def test_loop_finishes_its_pass_and_starts_no_other(cause: str, style: str) -> None:
    tracker, committed = TaskTracker(), list[int]()

    def batch(ctx: JobContext, row: int) -> None:
        with contextlib.ExitStack() as transaction:
            transaction.push(lambda kind, *_: None if kind else committed.append(row))
            if row == 1 and cause == "stop":
                ctx._stop.set()
            elif row == 1:
                ctx._drain_until = 0
            ctx.save("row", row + 1)
            ctx.save("sum", row + 1)

    @tracker.job("import", interrupt=style != "uninterrupted")
    def job(ctx: JobContext) -> None:
        assert style != "polling" or not ctx.cancelled
        if style == "marked":
            ctx.at_most_once()
        for row in range(ctx.load("row", int) or 0, 4):
            assert (ctx.load("sum", int) or 0) == row
            batch(ctx, row)

    run = run_job(tracker, job)
    if style == "plain":
        assert committed == [0, 1]
        run = run_job(tracker, job, resume=run)
    assert (run.outcome, committed) == ("EXECUTE_SUCCESS", [0, 1, 2, 3])


def test_generator_yields_its_whole_page() -> None:
    tracker, rows = TaskTracker(), list[int]()

    def pages(ctx: JobContext) -> Iterator[int]:
        for start in range(ctx.load("row", int) or 0, 4, 2):
            ctx.save("row", start + 2)
            yield from (start, start + 1)

    @tracker.job("import")
    def job(ctx: JobContext) -> None:
        ctx._drain_until = 0
        for row in pages(ctx):
            rows.extend([row])

    run_job(tracker, job)
    assert rows == [0, 1]


def test_loop_over_cursors_saves_them_all() -> None:
    tracker = TaskTracker()

    @tracker.job("import")
    def job(ctx: JobContext) -> None:
        ctx._drain_until = 0
        for name, value in [(name, ctx.load(name, int) or 0) for name in ("row", "sum")]:
            ctx.save(name, value + 1)

    assert list(run_job(tracker, job).checkpoints) == ["row", "sum"]


def test_cursor_that_is_never_loaded_does_not_stop_the_job() -> None:
    tracker = TaskTracker()

    @tracker.job("import")
    def job(ctx: JobContext) -> None:
        ctx._drain_until = 0
        for row in range(3):
            ctx.save("progress", row)

    assert run_job(tracker, job).outcome == "EXECUTE_SUCCESS"


def test_save_outside_a_loop_does_not_stop_the_job() -> None:
    tracker = TaskTracker()

    @tracker.job("import")
    def job(ctx: JobContext) -> None:
        ctx._stop.set()
        ctx.save("phase", ctx.load("phase") or 1)
        for done in range(3):
            ctx.progress(done, 3)

    assert (run_job(tracker, job).outcome, sys.gettrace()) == ("EXECUTE_SUCCESS", None)
