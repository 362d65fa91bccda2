"""Revokes through Celery and cancellations through Raftsman, in each state of a task."""

import itertools

import pytest
from celery import chord, group
from celery.exceptions import ChordError, TaskRevokedError

from python_kit import wait_until
from raftsman.celery._broker._queues import revoke
from raftsman.celery._cluster import cluster_at
from raftsman.celery._worker._cancellations import TASK_NAME
from shop import add, early, late, length


@pytest.mark.quick
def test_a_task_revoked_without_workers_never_starts(site):
    result = early.delay("revoked")
    result.revoke()
    with pytest.raises(TaskRevokedError):
        result.get(50)
    site.worker("-c", "1")
    assert add.delay(1, 2).get(50) == 3
    assert (site.starts("revoked"), site.job(result.id)["state"]) == (0, "CANCELLED")


@pytest.mark.parametrize("task", [early, late], ids=["early", "late"])
@pytest.mark.parametrize("through", ["celery", "raftsman"])
def test_delayed_prefetched_and_running_tasks_become_revoked(site, task, through):
    site.worker("-c", "1")
    running, prefetched = site.start_held(task, "running"), task.delay("prefetched")
    site.wait_for_state(prefetched.id, "EXECUTING")
    for result in (prefetched, running, task.apply_async(("delayed",), countdown=86_400)):
        if through == "celery":
            result.revoke(terminate=True)
        else:
            site.operate("cancel", result.id)
        with pytest.raises(TaskRevokedError):
            result.get(50)
        assert site.ended(result.id)["state"] == "CANCELLED"
        if result is prefetched:
            assert running.state == "PENDING"
    assert add.delay(1, 2).get(50) == 3
    assert site.redis.hgetall("starts") == {b"running": b"1"}


def test_a_plain_revoke_lets_a_task_finish_but_not_retry(site):
    site.worker()
    finishing, retrying = site.start_held(early, "finishing"), site.start_held(late, "retrying", "retry tomorrow")
    revoked = site.job(retrying.id)["job_id"]
    site.app.control.revoke([finishing.id, retrying.id], reply=True, timeout=30)
    site.release("finishing", "retrying")
    assert site.ended(finishing.id)["state"] == "SUCCEEDED"
    wait_until(lambda: site.job(retrying.id)["job_id"] != revoked, "the retry takes the task id of the cancelled job")
    assert (site.ended(retrying.id)["state"], site.starts("retrying")) == ("CANCELLED", 1)


def test_a_revoke_finds_a_retry_whose_first_job_is_gone(site, monkeypatch):
    monkeypatch.setattr("raftsman.celery._broker._queues._JOBS_PER_LOOKUP", 0)
    site.worker()
    result = late.delay("retrying", "retry tomorrow")
    site.cluster.command("job", "delete", site.ended(result.id)["job_id"])
    result.revoke()
    assert site.job(f"{result.id}~1")["state"] == "CANCELLED"


def test_a_cancelled_part_fails_its_chord_once_with_several_workers(site):
    result = chord([add.s(1, 2), early.s("part").set(task_id="part")])(length.s())
    site.operate("cancel", "part")
    site.worker()
    site.worker(name="w2")
    with pytest.raises((ChordError, TaskRevokedError)):
        result.get(50)
    later = early.apply_async(("later",), countdown=86_400)
    site.operate("cancel", later.id)
    wait_until(lambda: later.state == "REVOKED" and site.count("executing") == 0)
    jobs = site.cluster.get(f"/v1/jobs?node_group={site.prefix}.celery&kind=celery.raftsman_revoke_cancelled")["jobs"]
    assert sum(int(site.cluster.get(f"/v1/jobs/{job['job_id']}/result")["run"]["result"]) for job in jobs) == 2
    assert not site.redis.hgetall("starts")


def test_the_thread_pool_does_not_start_a_cancelled_task(site):
    site.worker("--pool", "threads", "-c", "1")
    site.start_held(early, "running")
    prefetched = early.delay("prefetched")
    site.wait_for_state(prefetched.id, "EXECUTING")
    site.operate("cancel", prefetched.id)
    assert site.ended(prefetched.id)["state"] == "CANCELLED"
    site.release("running")
    assert (add.delay(1, 2).get(50), site.starts("prefetched")) == (3, 0)


def test_a_failing_backend_does_not_end_the_worker_at_a_cancellation(site):
    worker = site.worker("-c", "1")
    running, prefetched = site.start_held(early, "running"), early.delay("prefetched")
    worker.wait_for_output(rf"{prefetched.id}\] received")
    site.redis.sadd(site.app.backend.get_key_for_task(prefetched.id), "a value of the wrong type")
    site.operate("cancel", prefetched.id)
    worker.wait_for_output("cannot store that task")
    site.release("running")
    assert (running.get(50), add.delay(1, 2).get(50), site.starts("prefetched")) == ("running", 3, 0)


def test_many_ids_are_revoked_in_a_few_requests(site, requests):
    results = group(add.s(number, 1).set(queue="ab"[number % 2], countdown=3600 * (number % 3)) for number in range(302))()
    results[0].revoke()
    assert not any("queue=" in request.target for request, _ in requests), "one id is looked up instead of listing a long queue"
    requests.clear()
    site.app.control.revoke([result.id for result in results[2:]])
    assert len(requests) <= 20
    assert [result.state for result in results] == ["REVOKED", "PENDING"] + ["REVOKED"] * 300
    assert (site.count("cancelled", "a"), site.count("cancelled", "b")) == (151, 150)


def test_a_revoke_leaves_the_tasks_of_a_longer_prefix_alone(site):
    add.apply_async((1, 2), task_id="order-42")
    revoke(site.app, cluster_at(site.url.replace(f"/{site.prefix}?", "?")), ["order-42"])
    assert site.job("order-42")["state"] == "READY"


def test_a_task_that_expires_while_the_backend_fails_becomes_revoked_later(site):
    key = site.app.backend.get_key_for_task("expired")
    site.redis.sadd(key, "a value of the wrong type")
    worker, result = site.worker(), add.apply_async((1, 2), task_id="expired", countdown=0.2, expires=0.1)
    worker.wait_for_output("cannot store that task")
    site.redis.delete(key)
    wait_until(lambda: result.state == "REVOKED", pause_seconds=0.2)


def wait_for_earlier_cancellations(site):
    canary = add.apply_async((1, 2), countdown=86_400)
    site.operate("cancel", canary.id)
    wait_until(lambda: canary.state == "REVOKED" and site.count("executing") == 0, pause_seconds=0.2)


def test_a_revoked_task_that_fails_ends_only_once(site):
    site.worker()
    results = [site.start_held(task, task.name, "raise") for task in (early, late)]
    site.app.control.revoke([result.id for result in results], reply=True, timeout=30)
    site.release(early.name, late.name)
    assert [site.ended(result.id)["state"] for result in results] == ["CANCELLED"] * 2
    wait_for_earlier_cancellations(site)
    assert [result.state for result in results] == ["FAILURE"] * 2


def test_a_cancellation_does_not_revoke_a_later_task_with_the_same_id(site):
    add.apply_async((1, 2), task_id="reminder", countdown=86_400)
    site.operate("cancel", "reminder")
    result = add.apply_async((1, 2), task_id="reminder", countdown=3600)
    site.worker()
    wait_for_earlier_cancellations(site)
    assert result.state == "PENDING"


def test_an_operators_retry_withdraws_the_revoke_from_other_workers(site):
    site.worker()
    site.worker("-Q", "a", name="w2")
    result = late.apply_async(("moved", "retry in a"), countdown=86_400)
    site.app.control.revoke(result.id, reply=True, timeout=30)
    site.cluster.command("job", "retry", site.ended(result.id)["run_id"])
    site.wait_for_state(result.id, "SUCCEEDED")
    assert (site.ended(result.id, "a")["state"], site.starts("moved")) == ("SUCCEEDED", 2)


@pytest.mark.quick
def test_a_revoke_needs_no_result_backend(site):
    for queue in "ab":
        add.apply_async((1, 2), task_id=queue, queue=queue)
        site.redis.sadd(site.app.backend.get_key_for_task(queue), "a value of the wrong type")
    site.app.control.revoke(["a", "b"])
    assert [site.job(queue, queue)["state"] for queue in "ab"] == ["CANCELLED"] * 2


def test_a_cancellation_keeps_only_an_outcome_of_its_own_job(site):
    """After a restore, the backend has the outcomes of jobs that the cluster has not run."""
    backend, expected, actual = site.app.backend, {}, {}
    for state, stored, countdown in itertools.product(["SUCCESS", "FAILURE", "RETRY", "REVOKED"], ["before", "after"], [0, 3600]):
        name, value = f"{state}-{stored}-{countdown}", 3 if state == "SUCCESS" else ValueError()
        if stored == "before":
            backend.store_result(name, value, state)
        actual[name] = chord([add.s(1, 2).set(task_id=name, countdown=countdown), add.s(3, 4).set(queue="a")])(length.s())
        if stored == "after":
            backend.store_result(name, value, state)
        is_kept = stored == "after" and state in ("SUCCESS", "FAILURE")
        expected[name] = (state if is_kept or state == "SUCCESS" else "REVOKED", 0 if is_kept else 1)  # Redis keeps any SUCCESS.
    site.cluster.command("job", "bulk", "cancel", "-g", f"{site.prefix}.celery", "--yes")
    site.worker()
    wait_for_earlier_cancellations(site)
    counts = {name: site.redis.zcard(backend.get_key_for_group(result.parent.id, ".j")) for name, result in actual.items()}
    assert {name: (backend.get_state(name), count) for name, count in counts.items()} == expected


def test_a_cancellation_outlasts_the_job_that_announces_it(site):
    result = add.delay(1, 2)
    site.operate("cancel", result.id)
    site.cluster.command("group", "pause", f"{site.prefix}.celery")
    site.worker()
    wait_until(lambda: site.count("ready"), pause_seconds=0.2)
    site.operate("cancel", TASK_NAME)
    site.cluster.command("group", "resume", f"{site.prefix}.celery")
    wait_until(lambda: result.state == "REVOKED", pause_seconds=0.2)


def test_a_backend_error_does_not_count_other_cancelled_members_twice(site):
    site.configure("result_backend_transport_options = {'result_chord_ordered': False}")  # This list keeps duplicates.
    result, backend = chord([add.s(1, 2).set(task_id=name, countdown=3600) for name in "abcdefgh"])(length.s()), site.app.backend
    for name in "abc":
        site.operate("cancel", name)
    site.redis.sadd(backend.get_key_for_task("b"), "a value of the wrong type")
    site.worker().wait_for_output("WRONGTYPE")
    site.redis.delete(backend.get_key_for_task("b"))
    assert site.ended(TASK_NAME)["state"] == "SUCCEEDED"
    assert site.redis.llen(backend.get_key_for_group(result.parent.id, ".j")) == 3
