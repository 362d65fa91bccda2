"""Checkpoints inside transactions: a run either has all its rows, or does not succeed."""

import contextlib

import pytest
from django.db import transaction

from raftsman import JobContext, TaskTracker
from raftsman.django import get_client, submit_via_outbox
from raftsman.django.models import OutboxJob
from raftsman.testing import run_job
from support import TIMEOUT


def write():
    submit_via_outbox("row")


def run(function, **settings):
    tracker = TaskTracker(**settings)
    return run_job(tracker, tracker.job("work")(function))


@contextlib.contextmanager
def transaction_of_a_test():
    with transaction.atomic():
        yield
        transaction.set_rollback(True)


@pytest.mark.parametrize("around", [contextlib.nullcontext, transaction_of_a_test])
def test_a_checkpoint_fails_before_the_work_and_only_inside_the_jobs_transaction(around):
    def right(ctx):
        ctx.once("row", transaction.atomic(write))
        with transaction.atomic():
            ctx.load("position")
        ctx.save("position", 1)

    with around():
        for wrong in (lambda ctx: ctx.once("row", pytest.fail), lambda ctx: ctx.save("row", 1)):
            failed = run(transaction.atomic(wrong))
            assert (failed.outcome, failed.checkpoints) == ("EXECUTE_FAILED", {})
            assert "checkpoint 'row' is inside a transaction of database 'default'" in failed.error
        assert run(right).outcome == "EXECUTE_SUCCESS"


def test_store_keeps_a_cursor_after_a_rollback():
    @transaction.atomic
    def job(ctx):
        write()
        ctx.save("sent", 1)
        raise OSError

    failed = run(job, checkpoints_in_transaction="store")
    assert (failed.outcome, list(failed.checkpoints), OutboxJob.objects.count()) == ("EXECUTE_EXCEPTION", ["sent"], 0)


def test_a_commit_hook_may_save():
    @transaction.atomic
    def job(ctx):
        write()
        transaction.on_commit(lambda: ctx.save("row", 1))

    assert (run(job).checkpoints["row"].value(), OutboxJob.objects.count()) == (1, 1)


def test_a_stop_rolls_back_the_transaction_inside_a_once():
    def job(ctx):
        @transaction.atomic
        def work():
            write()
            ctx._stop.set()
            ctx.sleep(TIMEOUT)

        ctx.once("row", work)

    assert (run(job).checkpoints, OutboxJob.objects.count()) == ({}, 0)


@pytest.mark.parametrize("from_start", [False, True])
def test_an_unconfirmed_commit_of_an_earlier_release_fails_the_run_once(unique, from_start):
    tracker, crashes = TaskTracker(unique), [OSError()]

    @tracker.job("work", max_retries=1, retry_delay=0.001)
    def job(ctx: JobContext):
        if crashes:
            ctx.save("raftsman.uncommitted", ["row"])
            ctx.once("row", lambda: None)
            raise crashes.pop()
        ctx.once("row", write)

    with tracker:
        handle = get_client().submit(job, node_group=unique)
        assert "did not confirm the commit around checkpoint 'row'" in handle.wait(TIMEOUT).error
        handle.retry(from_start=from_start)
        assert (handle.wait(TIMEOUT).state, OutboxJob.objects.count()) == ("SUCCEEDED", int(from_start))
