"""A cluster that rejects submits is still drained."""

import contextlib
import threading
from types import SimpleNamespace

import pytest
from celery import chord, group
from kombu.exceptions import OperationalError

from python_kit import wait_until
from raftsman.celery._broker._outbox import Outbox
from raftsman.celery._cluster import Cluster
from raftsman.errors import NotApplied
from shop import add, add_from_thread, early, length


@contextlib.contextmanager
def waiting_max(site, count):
    site.cluster.command("cluster", "limits", "--set", f"group_waiting_max={count}")
    try:
        yield
    finally:
        site.cluster.command("cluster", "limits", "--set", "group_waiting_max=0")


def is_full(queue):
    try:
        add.apply_async((1, 2), queue=queue, countdown=86_400, retry=False)
    except OperationalError as error:
        return "group_waiting_max" in str(error)
    return False


@pytest.mark.quick
def test_a_worker_starts_and_finishes_its_chains_although_all_queues_are_full(site):
    site.configure("broker_connection_timeout = 2")
    result = (early.s("flaky", "retry") | length.s() | chord([add.s(1), add.s(2)], length.s()))()
    with waiting_max(site, 2):
        for queue in ("celery", "celery.pidbox"):
            wait_until(lambda queue=queue: is_full(queue))
        site.configure()
        assert "without exchanging revoked ids" in site.worker().output()
        assert result.get(50) == 2


@pytest.mark.parametrize("pool", ["prefork", "threads"])
def test_the_threads_of_a_task_send_to_a_full_queue(site, pool):
    add.apply_async((1, 2), countdown=86_400)
    sender = add_from_thread.delay(1, 2)
    with waiting_max(site, 1):
        wait_until(lambda: is_full("celery"))
        site.worker("--pool", pool)
        assert site.app.AsyncResult(sender.get(50)).get(50) == 3


def test_a_group_may_be_larger_than_the_queue(site):
    site.worker()
    with waiting_max(site, 10):
        assert group(early.s(number) for number in range(30))().get(50) == list(range(30))
    assert site.count("submitted") == 30


def test_a_group_stops_at_its_first_error(site, monkeypatch):
    batches = []

    def fail(_cluster, jobs):
        batches.append(jobs)
        raise NotApplied("the disk is full", reason="DISK_LOW")

    monkeypatch.setattr(Cluster, "submit_together", fail)
    with pytest.raises(OperationalError, match="the disk is full"):
        group(length.s("x" * 300_000) for _ in range(5))()
    assert (len(batches), site.count("submitted")) == (1, 0)


@pytest.mark.quick
@pytest.mark.parametrize("error", [None, OSError("no response")])
def test_the_next_batch_of_a_group_fills_while_one_is_in_flight(error):
    outbox, sizes, job_ids, may_respond = Outbox(), [], [], threading.Event()

    def submit_together(jobs):
        sizes.append(len(jobs))
        assert may_respond.wait(30), "the sender waits for the batch in flight"
        if error:
            raise error
        return jobs

    cluster = SimpleNamespace(submit_together=submit_together)
    for number in range(3):
        outbox.add(cluster, number, job_ids.append)
        wait_until(lambda: sizes, "the first batch is in flight")
    may_respond.set()
    with pytest.raises(OSError, match="no response") if error else contextlib.nullcontext():
        outbox.close()
    assert (sizes, job_ids) == (([1], []) if error else ([1, 2], [b"0", b"1", b"2"]))
