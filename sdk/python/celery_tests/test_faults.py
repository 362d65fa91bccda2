"""Workers and JobTrackers that stop, die or freeze."""

import contextlib
import signal
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta

import pytest
from celery import chord

from python_kit import is_running, wait_until
from shop import add, early, late, length, stop_worker_within_result

#: Settings with which the file `lose-requests` or `lose-responses` breaks the worker's calls whose path contains its text.
BROKEN_LINK = """
def break_link():
    import sys
    from pathlib import Path
    from raftsman._api._transport import Transport

    def lose(file, request):
        if file.exists() and file.read_text() in request.target:
            raise ConnectionResetError

    def exchange(transport, connection, request, *arguments, send=Transport._exchange):
        lose(Path("lose-requests"), request)
        response = send(transport, connection, request, *arguments)
        lose(Path("lose-responses"), request)
        return response

    if "w1@test" in sys.argv:
        Transport._exchange = exchange

break_link()
"""

#: Settings with which a worker receives SIGTERM while it passes its first task to a process of its pool.
STOP_AT_HANDOVER = """
def stop_at_handover():
    import signal, sys
    from billiard.connection import Connection

    def send_and_stop(connection, *arguments, send=Connection.send_offset):
        signal.raise_signal(signal.SIGTERM)
        return send(connection, *arguments)

    if "worker" in sys.argv:
        Connection.send_offset = send_and_stop

stop_at_handover()
"""


@contextlib.contextmanager
def frozen_cluster(site):
    try:
        for node in site.cluster.jobtrackers:
            node.send_signal(signal.SIGSTOP)
        yield
    finally:
        for node in site.cluster.jobtrackers:
            node.send_signal(signal.SIGCONT)


@pytest.mark.parametrize("how", [pytest.param("killed", marks=pytest.mark.quick), "cold shutdown"])
def test_a_lost_worker_repeats_only_late_and_prefetched_tasks(site, how):
    worker = site.worker()
    lost, repeated, prefetched = site.start_held(early, "early"), site.start_held(late, "late"), early.delay("prefetched")
    site.wait_for_state(prefetched.id, "EXECUTING")
    if how == "killed":
        site.kill(worker)
    else:
        worker.send_signal(signal.SIGQUIT)
        site.processes.wait_for_exit(worker)
    site.release("early", "late")
    site.worker(name="w2")
    assert [site.ended(result.id)["state"] for result in (lost, repeated, prefetched)] == ["DEAD", "SUCCEEDED", "SUCCEEDED"]
    assert site.ended(lost.id)["outcome_unknown"]
    assert [site.starts(name) for name in ("early", "late", "prefetched")] == [1, 2, 1]


def test_a_warm_shutdown_of_a_minute_repeats_nothing(site):
    worker = site.worker()
    running, prefetched = [site.start_held(early, "early"), site.start_held(late, "late")], early.delay("prefetched")
    site.wait_for_state(prefetched.id, "EXECUTING")
    worker.terminate()
    site.worker(name="w2")
    assert prefetched.get(50) == "prefetched"
    time.sleep(60)
    site.release("early", "late")
    assert site.processes.wait_for_exit(worker) == 0
    assert [site.job(result.id)["state"] for result in running] == ["SUCCEEDED"] * 2
    assert [site.starts(name) for name in ("early", "late", "prefetched")] == [1, 1, 1]


def test_a_warm_shutdown_keeps_a_partly_read_result(site):
    worker, result = site.worker(), stop_worker_within_result.delay()
    assert site.processes.wait_for_exit(worker) == 0
    assert site.job(result.id)["state"] == "SUCCEEDED"


@pytest.mark.parametrize("task", [early, pytest.param(late, marks=pytest.mark.quick)], ids=["early", "late"])
def test_a_warm_shutdown_keeps_the_result_of_a_task_that_is_just_starting(site, task):
    site.configure(STOP_AT_HANDOVER)
    worker, result = site.worker(), task.delay("starting")
    assert site.processes.wait_for_exit(worker) == 0
    assert (site.job(result.id)["state"], site.starts("starting")) == ("SUCCEEDED", 1)


def test_an_expired_lease_stops_only_late_tasks(site):
    worker = site.worker()
    results = [site.start_held(early, "early"), site.start_held(late, "late"), early.delay("prefetched")]
    site.wait_for_state(results[2].id, "EXECUTING")
    pids = {name: int(site.redis.hget("pids", name)) for name in ("early", "late")}
    with frozen_cluster(site):
        wait_until(lambda: not is_running(pids["late"]), "the late task is stopped")
        worker.wait_for_output(rf"WARNING.*{results[1].id}.*cut off")
        assert is_running(pids["early"]) and not site.starts("prefetched")
    site.release("early", "late")
    assert [result.get(50) for result in results] == ["early", "late", "prefetched"]
    assert [site.starts(name) for name in ("early", "late", "prefetched")] == [1, 2, 1]


@pytest.mark.quick
def test_a_chord_survives_a_leader_kill(site, request):
    size = 1000 if request.config.getoption("--full") else 100
    site.worker("-c", "4")
    parts = [early.s(f"part {number}", hold=number == 0) for number in range(size)]

    def kill_leader():
        wait_until(lambda: site.redis.hlen("starts") > size // 10)
        site.cluster.kill_leader()
        site.release("part 0")

    with ThreadPoolExecutor() as threads:
        killing = threads.submit(kill_leader)
        assert chord(parts)(length.s()).get(200) == size
        killing.result()
    wait_until(lambda: site.count("succeeded") == size + 1)
    assert site.redis.hvals("starts") == [b"1"] * (size + 1)


@pytest.mark.timeout(1800)  # The delay grows with the load of the host.
def test_delayed_tasks_stay_in_the_cluster_and_survive_its_restart(site):
    size, cluster = 10_000, site.cluster
    site.worker("-c", "8")

    def send(numbers, **options):
        with ThreadPoolExecutor(8) as threads:
            list(threads.map(lambda number: early.apply_async((number,), ignore_result=True, **options).id, numbers))

    # The delay must outlast the publishing on any host, so a sample measures it.
    began = time.monotonic()
    send(range(size // 20), queue="a")
    delay = 30 + 40 * (time.monotonic() - began)
    send(range(size), eta=datetime.now(UTC) + timedelta(seconds=delay))
    assert (site.count("waiting"), site.count("dispatched")) == (size, 0)
    for number in range(3):
        cluster.stop(number, signal.SIGKILL)
    cluster.jobtrackers = [cluster.start(number) for number in range(3)]
    wait_until(lambda: site.count("succeeded") == size, timeout_seconds=delay + 300, pause_seconds=1)
    assert site.redis.hvals("starts") == [b"1"] * size


def test_an_operator_can_end_a_worker(site):
    worker = site.worker()
    [node] = site.cluster.get(f"/v1/nodes?node_group={site.prefix}.celery")["nodes"]
    site.cluster.command("tasktracker", "drain", node["identity"], "--exit")
    assert site.processes.wait_for_exit(worker) == 0


def test_a_worker_that_returns_after_a_freeze_spoils_no_outcome(site):
    frozen = site.worker("-c", "1")
    running, expires = site.start_held(early, "running"), datetime.now(UTC) + timedelta(seconds=40)
    result = chord([early.s("moved", hold=True).set(task_id="moved", expires=expires), add.s(1, 2)])(length.s())
    frozen.wait_for_output(r"moved\] received")
    frozen.send_signal(signal.SIGSTOP)
    site.worker(name="w2")
    wait_until(lambda: site.starts("moved"))
    assert site.ended(running.id)["outcome_unknown"]
    frozen.send_signal(signal.SIGCONT)
    wait_until(lambda: datetime.now(UTC) > expires)
    site.release("running")
    wait_until(lambda: site.ended(running.id)["dismissed"])
    site.release("moved")
    assert (result.get(50), site.starts("moved")) == (2, 1)


@pytest.mark.parametrize("pool", ["threads", "solo"])
def test_no_pool_starts_a_task_during_a_shutdown(site, pool):
    early.delay("running", hold=True)
    prefetched = early.delay("prefetched")
    worker = site.worker("--pool", pool, "-c", "1")
    wait_until(lambda: site.starts("running"))
    worker.terminate()
    worker.wait_for_output("Warm shutdown")
    site.release("running")
    assert site.processes.wait_for_exit(worker) == 0
    assert (site.job(prefetched.id)["state"], site.starts("prefetched"), site.count("succeeded")) == ("READY", 0, 1)


def test_a_slow_mark_does_not_reach_the_time_limit(site):
    worker = site.worker("-c", "1")
    site.start_held(early, "running")
    limited = early.apply_async(("limited",), time_limit=4)
    worker.wait_for_output(rf"{limited.id}\] received")
    with frozen_cluster(site):
        site.release("running")
        worker.wait_for_output("did not confirm its start")
    assert "TimeLimitExceeded" not in site.ended(limited.id).get("error", "")


def test_a_chain_outlasts_an_outage_that_exceeds_the_request_timeout(site):
    result = (early.s("first", hold=True) | length.s())()
    site.configure("broker_url += '&request_timeout=5'\nbroker_connection_timeout = 1")
    site.worker()
    wait_until(lambda: site.starts("first"))
    with frozen_cluster(site):
        site.release("first")
        time.sleep(30)
    assert result.get(50) == len("first")


def test_a_success_that_is_reported_too_late_leaves_the_dead_queue(site):
    site.configure(BROKEN_LINK)
    site.worker()
    result = site.start_held(early, "paid")
    (site.folder / "lose-requests").write_text("/")
    site.release("paid")
    assert site.ended(result.id)["outcome_unknown"]
    (site.folder / "lose-requests").unlink()
    wait_until(lambda: site.ended(result.id)["dismissed"], pause_seconds=0.2)


def test_a_task_starts_after_the_responses_to_its_mark_were_lost(site):
    site.configure(BROKEN_LINK)
    (site.folder / "lose-responses").write_text("/checkpoints/write")
    worker, result = site.worker(), early.apply_async(("limited",), time_limit=10)
    worker.wait_for_output("did not confirm its start")
    (site.folder / "lose-responses").unlink()
    assert (site.ended(result.id)["state"], site.starts("limited")) == ("SUCCEEDED", 1)


def test_a_task_beside_another_is_marked_in_the_request_for_results_and_a_prefetched_one_is_not(site):
    site.configure(BROKEN_LINK)
    worker = site.worker()
    first = site.start_held(early, "first")
    (site.folder / "lose-requests").write_text("/checkpoints/write")
    second, prefetched = site.start_held(early, "second"), early.delay("prefetched")
    site.wait_for_state(prefetched.id, "EXECUTING")
    site.kill(worker)
    site.worker(name="w2")
    assert [site.ended(result.id)["state"] for result in (first, second, prefetched)] == ["DEAD", "DEAD", "SUCCEEDED"]
    assert [site.starts(name) for name in ("first", "second", "prefetched")] == [1, 1, 1]


def test_a_task_beside_another_marks_itself_if_the_shared_request_fails(site):
    site.configure(BROKEN_LINK)
    site.worker()
    site.start_held(early, "first")
    (site.folder / "lose-responses").write_text("/complete")
    second = site.start_held(early, "second")
    (site.folder / "lose-responses").unlink()
    site.release("second")
    assert (site.ended(second.id)["state"], site.starts("second")) == ("SUCCEEDED", 1)


@pytest.mark.parametrize("has_other_worker", [False, True])
def test_a_member_that_loses_its_lease_sends_the_body_once(site, has_other_worker):
    site.configure(BROKEN_LINK)
    worker = site.worker()
    result = chord([late.s("member", hold=True).set(task_id="member"), add.s(1, 2)])(length.s().set(queue="a"))
    site.ended(result.parent[1].id)
    wait_until(lambda: site.starts("member"))
    (site.folder / "lose-requests").write_text("/jobs")
    site.release("member")
    wait_until(result.parent[0].ready)
    (site.folder / "lose-requests").write_text("/")
    site.wait_for_state("member", "READY")
    if has_other_worker:
        site.worker(name="w2")
        site.ended("member")
    (site.folder / "lose-requests").unlink()
    site.ended("member")
    worker.terminate()
    assert site.processes.wait_for_exit(worker) == 0
    assert site.count("submitted", "a") == 1
    assert site.job(result.id, "a")["state"] == "READY"
