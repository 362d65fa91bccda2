"""What a job leaves behind in its thread, and running a job inside a test's transaction."""

import pytest
from asgiref.sync import async_to_sync
from django.db import connection, transaction
from django.test import override_settings
from django.test.utils import CaptureQueriesContext
from django.utils import timezone, translation

from raftsman import TaskTracker
from raftsman.django import get_client, submit_via_outbox
from raftsman.django.models import OutboxJob
from raftsman.testing import run_job, run_job_async
from support import TIMEOUT


def count():
    return OutboxJob.objects.count()


async def count_async():
    return await OutboxJob.objects.acount()


@override_settings(DEBUG=True, TIME_ZONE="Europe/Rome")
def test_job_does_not_inherit_the_queries_language_or_time_zone_of_the_last_one(unique):
    tracker = TaskTracker(unique, concurrency=1)

    @tracker.job("state")
    def state():
        found = [len(connection.queries), translation.get_language(), timezone.get_current_timezone_name()]
        count()
        translation.activate("de")
        timezone.activate("Asia/Tokyo")
        raise RuntimeError(found)

    with tracker:
        errors = {get_client().submit(state, node_group=unique).wait(TIMEOUT).error.splitlines()[0] for _ in range(3)}
    assert errors == {"RuntimeError: [0, 'en-us', 'Europe/Rome']"}


@pytest.mark.parametrize(("run", "job"), [(run_job, count), (async_to_sync(run_job_async), count_async)])
def test_run_job_uses_the_transaction_of_the_test(run, job):
    tracker = TaskTracker()
    tracker.job("count")(job)
    with transaction.atomic():
        submit_via_outbox("count")
        with CaptureQueriesContext(connection) as queries:
            assert run(tracker, "count").result() == 1
        assert (len(queries), count()) == (1, 1)
