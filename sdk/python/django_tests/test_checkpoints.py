"""Checkpoints inside transactions: a run either has all its rows, or does not succeed."""

import pytest
from django.db import transaction

from raftsman import JobContext, TaskTracker
from raftsman.django import get_client, submit_via_outbox
from raftsman.django.models import OutboxJob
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


@pytest.mark.parametrize("work", [once_that_writes, once_that_reads, cursor])
@pytest.mark.parametrize("ending", ["failure", "snooze", "failure after the commit"])
def test_run_does_not_succeed_without_its_rows(unique, work, ending):
    tracker = TaskTracker(unique)

    @tracker.job("work", max_retries=1, retry_delay=0.001)
    def job(ctx: JobContext):
        with transaction.atomic():
            work(ctx)
            if ctx.attempt == 1 and ending == "snooze":
                ctx.snooze(0.001)
            assert ctx.attempt > 1 or ending != "failure"
        assert ctx.attempt > 1 or work is once_that_reads

    with tracker:
        run = get_client().submit(job, node_group=unique).wait(TIMEOUT)
    if (work, ending) in [(once_that_writes, "failure"), (once_that_writes, "snooze"), (cursor, "snooze")]:
        assert run.state == "FAILED"
        assert "checkpoint 'row' did not commit" in run.error
    else:
        assert (run.state, OutboxJob.objects.count()) == ("SUCCEEDED", 1)
