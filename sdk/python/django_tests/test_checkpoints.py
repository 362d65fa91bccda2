"""Checkpoints inside transactions: a run either has all its rows, or does not succeed."""

import contextlib
from concurrent.futures import ThreadPoolExecutor

import pytest
from django.db import connection, connections, transaction

from raftsman import JobContext, TaskTracker
from raftsman.django import get_client, submit_via_outbox
from raftsman.django.models import OutboxJob
from raftsman.testing import run_job
from support import TIMEOUT


def write():
    submit_via_outbox("row")


def once_that_writes(ctx):
    ctx.once("row", write)


def once_that_reads(ctx):
    ctx.once("count", OutboxJob.objects.count, int)
    write()


def cursor(ctx):
    if not ctx.load("row"):
        write()
        ctx.save("row", 1)
        assert ctx.load("row") == 1


def cursor_after_raw_sql(ctx):
    with connection.execute_wrapper(lambda execute, sql, *rest: execute(f"/* import */ WITH one AS (SELECT 1) {sql}", *rest)):
        ctx.load("row")
        connection.execute_wrappers.reverse()  # The SDK must see the rewritten statement.
        cursor(ctx)
        connection.execute_wrappers.reverse()


@pytest.mark.parametrize("work", [once_that_writes, once_that_reads, cursor, cursor_after_raw_sql])
@pytest.mark.parametrize("ending", ["failure", "snooze", "failure after the commit", "failing hook", "snooze after a rollback"])
def test_run_does_not_succeed_without_its_rows(unique, work, ending):
    tracker = TaskTracker(unique)

    @tracker.job("work", max_retries=1, retry_delay=0.001)
    def job(ctx: JobContext):
        with transaction.atomic():
            if ctx.attempt == 1 and ending == "failing hook" and work is not once_that_reads:
                transaction.on_commit(lambda: 1 / 0)
            work(ctx)
            if ctx.attempt == 1 and ending == "snooze":
                ctx.snooze(0.001)
            assert ctx.attempt > 1 or ending != "failure"
            rolls_back = ctx.attempt == 1 and ending == "snooze after a rollback"
            transaction.set_rollback(rolls_back)
        if rolls_back:
            ctx.snooze(0.001)
        assert ctx.attempt > 1 or work is once_that_reads

    with tracker:
        run = get_client().submit(job, node_group=unique).wait(TIMEOUT)
    fatal_endings = {once_that_writes: ["failure", "snooze", "snooze after a rollback"], once_that_reads: []}
    if ending in fatal_endings.get(work, ["snooze"]):
        assert run.state == "FAILED"
        assert "checkpoint 'row' did not commit" in run.error
    else:
        assert (run.state, OutboxJob.objects.count()) == ("SUCCEEDED", 1)


def test_cursor_follows_the_transaction_of_another_thread(unique):
    tracker = TaskTracker(unique)

    @transaction.atomic
    def batch(ctx):
        write()
        ctx.save("row", 1)
        assert ctx.attempt > 1

    @tracker.job("work", max_retries=1, retry_delay=0.001)
    def job(ctx: JobContext):
        if not ctx.load("row"):
            with ThreadPoolExecutor(1) as pool:
                result = pool.submit(batch, ctx)
                pool.submit(connections.close_all)
            result.result()

    with tracker:
        run = get_client().submit(job, node_group=unique).wait(TIMEOUT)
    assert (run.state, OutboxJob.objects.count()) == ("SUCCEEDED", 1)


@pytest.mark.parametrize("from_start", [False, True])
def test_next_execution_detects_a_crash_before_the_commit(unique, monkeypatch, from_start):
    # Like a killed worker, this one does not report the rollback.
    monkeypatch.setattr("raftsman._runtime._checkpoints.Checkpoints.retry_problem", lambda _: None)
    tracker, crashes = TaskTracker(unique), [OSError()]

    @tracker.job("work", max_retries=1, retry_delay=0.001)
    def job(ctx: JobContext):
        with transaction.atomic():
            once_that_writes(ctx)
            if crashes:
                raise crashes.pop()

    with tracker:
        handle = get_client().submit(job, node_group=unique)
        assert "did not confirm the commit around checkpoint 'row'" in handle.wait(TIMEOUT).error
        handle.retry(from_start=from_start)
        assert (handle.wait(TIMEOUT).state, OutboxJob.objects.count()) == ("SUCCEEDED", int(from_start))


def run_in_mode(mode, function, **options):
    tracker = TaskTracker(checkpoints_in_transaction=mode)
    return run_job(tracker, tracker.job("work")(function), **options)


@contextlib.contextmanager
def transaction_of_a_test():
    with transaction.atomic():
        yield
        transaction.set_rollback(True)


@pytest.mark.parametrize("around", [contextlib.nullcontext, transaction_of_a_test])
def test_reject_fails_before_the_work_and_only_inside_the_jobs_transaction(around):
    def right(ctx):
        ctx.once("row", transaction.atomic(write))
        with transaction.atomic():
            ctx.load("position")
        ctx.save("position", 1)

    with around():
        for wrong in (lambda ctx: ctx.once("row", pytest.fail), lambda ctx: ctx.save("row", 1)):
            failed = run_in_mode("reject", transaction.atomic(wrong))
            assert (failed.outcome, failed.checkpoints) == ("EXECUTE_FAILED", {})
            assert "checkpoint 'row' is inside a transaction of database 'default'" in failed.error
        assert run_in_mode("reject", right).outcome == "EXECUTE_SUCCESS"


@pytest.mark.parametrize(("mode", "stored"), [("store", ["sent"]), ("auto", [])])
def test_only_store_keeps_a_cursor_after_a_rollback(mode, stored):
    @transaction.atomic
    def job(ctx):
        ctx.load("sent")
        write()
        ctx.save("sent", 1)
        raise OSError

    failed = run_in_mode(mode, job)
    assert (failed.outcome, list(failed.checkpoints), OutboxJob.objects.count()) == ("EXECUTE_EXCEPTION", stored, 0)


@pytest.mark.parametrize("mode", ["store", "auto"])
def test_save_reports_a_stop_only_after_the_commit(mode):
    hooks = []

    def job(ctx):
        with transaction.atomic():
            cursor(ctx)
            transaction.on_commit(lambda: hooks.append("called"))
        ctx.save("row", 2)
        ctx.save("row", 3)

    stopped = run_in_mode(mode, job, cancelled=True)
    assert (stopped.checkpoints["row"].value(), OutboxJob.objects.count(), hooks) == (2, 1, ["called"])
