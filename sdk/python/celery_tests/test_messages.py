"""Routing, encodings and limits."""

from pathlib import Path

import pytest
from kombu.exceptions import OperationalError

from python_kit import reserve_address, wait_until
from raftsman.celery import MessageTooLarge
from shop import add, describe, early, late, length


@pytest.mark.quick
def test_a_worker_serves_two_queues_within_its_scope(site):
    site.worker("-Q", "a,b", "-c", "1", "--prefetch-multiplier", "1")
    results = [describe.apply_async(queue=queue, headers={"tenant": "Zoë"}) for queue in "abab"]
    assert [(result.get(50)["routing_key"], result.get()["tenant"]) for result in results] == [(queue, "Zoë") for queue in "abab"]
    with pytest.raises(OperationalError, match="token"):
        add.apply_async((1, 2), queue="other")


def test_sizes_and_encodings(site, monkeypatch):
    monkeypatch.setenv("C_FORCE_ROOT", "1")  # Celery requires this for pickle if the tests run as root.
    site.configure("accept_content = ['json', 'pickle']")
    site.worker()
    assert length.delay("x" * 1_000_000).get(50) == 1_000_000
    assert length.delay('"é' * 130_000).get(50) == 260_000
    assert length.apply_async((bytes(range(256)) * 4000,), serializer="pickle").get(50) == 1_024_000
    assert length.apply_async(("x" * 5_000_000,), compression="gzip").get(50) == 5_000_000
    assert add.delay(10**30, 1).get(50) == 10**30 + 1
    with pytest.raises(MessageTooLarge, match=r"arguments of shop\.length have \d+ bytes, but at most 1048576"):
        length.delay("x" * (1 << 20))
    with pytest.raises(MessageTooLarge, match="headers"):
        length.apply_async(("x",), headers={"note": "x" * (64 << 10)})
    assert site.count("submitted") == 5


def test_reading_and_revoking_a_job_unpickles_nothing(site):
    class Trap:
        def __reduce__(self):
            return Path.touch, (site.folder / "unpickled",)

    result = length.apply_async((Trap(),), serializer="pickle")
    assert site.job(result.id)["spec"]["payload_base64"]
    result.revoke()
    site.worker().wait_for_output("cannot decode the cancelled job")
    assert not (site.folder / "unpickled").exists()


@pytest.mark.parametrize(("order", "positions"), [("redis", [2, 3, 1]), ("rabbitmq", [2, 1, 3])])
def test_priorities(site, order, positions):
    site.configure(f"broker_url += '&priorities={order}'")
    results = [describe.apply_async(priority=priority) for priority in (5, 9, None)]
    site.worker("-c", "1", "--prefetch-multiplier", "1")
    assert [result.get(50)["position"] for result in results] == positions


def test_equal_and_unusual_ids_lose_no_task(site):
    for task_id in ["same"] * 35 + ["x" * 200, "a/b c?\n", "订单" * 30]:
        early.apply_async(("any",), task_id=task_id)
    for task_id in ("y" * 200, "c/d ?", ".."):
        early.apply_async(("revoked",), task_id=task_id).revoke()
    assert site.count("cancelled") == 3
    site.worker()
    wait_until(lambda: site.starts("any") == 38)


def test_topic_and_fanout_exchanges(site):
    queues = "[Queue('celery'), Queue('a', Exchange('feeds', 'topic'), 'feed.#'), Broadcast('b')]"
    site.configure(f"from kombu import Exchange, Queue\nfrom kombu.common import Broadcast\ntask_queues = {queues}")
    site.worker()
    site.worker(name="w2")
    assert site.ended(add.apply_async((1, 2), exchange="feeds", routing_key="feed.news").id, "a")["state"] == "SUCCEEDED"
    with pytest.raises(OperationalError, match="no queue is bound"):
        add.apply_async((1, 2), exchange="feeds", routing_key="other")
    assert site.ended(early.apply_async(("everywhere",), queue="b").id, "b")["state"] == "SUCCEEDED"
    assert site.starts("everywhere") == 2


def test_a_triggered_job_does_not_wait_for_its_eta(site):
    site.worker()
    result = add.apply_async((1, 2), countdown=86_400)
    site.operate("trigger", result.id)
    assert result.get(50) == 3


def test_an_unreachable_cluster_fails_in_the_caller(site):
    site.configure(f"broker_url = 'raftsman://{reserve_address()}'\nbroker_connection_timeout = 0.2")
    with pytest.raises(OperationalError, match="no response"):
        add.delay(1, 2)


def test_task_protocol_1(site):
    site.configure("task_protocol = 1")
    site.worker()
    delayed = add.apply_async((1, 2), countdown=86_400)
    assert (site.job(delayed.id)["spec"]["kind"], site.job(delayed.id)["state"]) == ("shop.add", "WAITING")
    assert (late.s("flaky", "retry") | length.s())().get(50) == len("flaky")
    site.operate("cancel", delayed.id)
    wait_until(lambda: delayed.state == "REVOKED")
