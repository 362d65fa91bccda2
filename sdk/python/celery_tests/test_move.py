"""Moves between brokers, as the guide describes them."""

import collections
import contextlib
import itertools
import json
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from python_kit import HOST, wait_until
from raftsman.celery._cluster import cluster_at
from raftsman.celery._messages import PROPERTIES, template, to_job
from servers import start_redis
from shop import add, add_from_thread, early

#: Settings with which a worker appends the timeout of each task's submit to the file `timeouts`.
RECORD_TIMEOUTS = """
def record_timeouts():
    import sys
    from raftsman._api._transport import Transport

    def fetch(transport, request, timeout, fetch=Transport.fetch):
        if "shop.add" in str(request.encode_body()):
            with open("timeouts", "a") as file:
                print(timeout, file=file)
        return fetch(transport, request, timeout)

    if "worker" in sys.argv:
        Transport.fetch = fetch

record_timeouts()
"""


class Load:
    """Sends chains, retries and delayed tasks, and records how often each must start."""

    def __init__(self, site):
        self.site, self.expected, self.numbers = site, {}, itertools.count()

    def send(self, app, queue="celery"):
        number = next(self.numbers)

        def task(name, *arguments, starts=1):
            self.expected[f"{name} {number}"] = starts
            kind = "shop.late" if number % 2 else "shop.early"
            return app.signature(kind, (f"{name} {number}", *arguments), immutable=True, queue=queue, ignore_result=True)

        (task("first") | task("second")).delay()
        task("delayed").apply_async(countdown=15)
        task("retried", "retry", starts=4).delay()

    def add_backlog(self):
        for _ in range(15):
            self.send(self.site.app, "a")

    @contextlib.contextmanager
    def running(self):
        app, stopped = self.site.app, threading.Event()

        def run():
            while not stopped.wait(0.5):
                self.send(app)

        with ThreadPoolExecutor() as threads:
            sending = threads.submit(run)
            try:
                yield
            finally:
                stopped.set()
            sending.result()

    def starts(self):
        return collections.Counter({name.decode(): int(count) for name, count in self.site.redis.hgetall("starts").items()})

    def wait_for(self, expected):
        wait_until(lambda: self.starts() >= collections.Counter(expected), timeout_seconds=200, pause_seconds=0.5)


def test_production_moves_from_redis_and_back(site):
    certificates, load = site.cluster.folder, Load(site)
    old, new = f"rediss://{HOST}:{start_redis(site.processes, certificates)}", site.url

    def deploy(read, write):
        site.configure(
            f"broker_url = broker_read_url = {read!r}\nbroker_write_url = {write!r}\n"
            f"broker_use_ssl = {{'ssl_cert_reqs': 'required', 'ssl_ca_certs': '{certificates}/ca.pem'}}\n"
            "broker_transport_options = {'global_keyprefix': 'shop:'}\n"
            "beat_schedule = {'tick': {'task': 'shop.tick', 'schedule': 1}}"
        )

    def start_beat(name, output):
        process = site.spawn(name, "beat", "-l", "info", "--schedule", name)
        process.wait_for_output(output)
        return process

    def stop(process):
        process.terminate()
        assert site.processes.wait_for_exit(process) == 0

    def is_cluster_drained():
        return not any(site.count(state, queue) for queue in ("celery", "a") for state in ("waiting", "ready", "executing"))

    # Only the draining and the later workers consume the queue `a`, so each move has a backlog.
    deploy(old, old)
    old_worker, first_beat = site.worker(name="old"), start_beat("first-beat", "due task tick")
    load.add_backlog()
    with load.running():
        deploy(new, new)
        new_worker = site.worker("-Q", "celery,a", name="new")
    sent_to_redis = dict(load.expected)
    with load.running():
        stop(first_beat)
        site.celery("raftsman", "sync")
        idle_beat = start_beat("idle-beat", "the cluster runs it")
        stop(old_worker)
        deploy(old, new)
        draining = site.worker("-Q", "celery,a", name="draining")
        load.wait_for(sent_to_redis)
        stop(draining)
        assert site.count("submitted", "a") == 15 * 4, "the chains and retries of the backlog continue in the cluster"

        deploy(new, new)
        stop(idle_beat)
        site.celery("raftsman", "sync", "--remove")
        stop(new_worker)
        load.add_backlog()
        deploy(old, old)
        site.worker("-Q", "celery,a", name="back")
        last_beat = start_beat("last-beat", "due task tick")
    with load.running():
        deploy(new, old)
        draining = site.worker("-Q", "celery,a", name="leaving")
        wait_until(is_cluster_drained, timeout_seconds=200, pause_seconds=0.5)
        stop(draining)
    stop(last_beat)
    load.wait_for(load.expected)

    starts = load.starts()
    assert {name: starts.pop(name) for name in load.expected} == load.expected
    assert set(starts.values()) == {1}, "each occurrence of the schedule runs once"
    origins = {origin.decode().partition("@")[0] for origin in site.redis.smembers("origins")}
    assert origins == {f"gen{first_beat.pid}", "raftsman", f"gen{last_beat.pid}"}
    assert site.count("dead") + site.count("dead", "a") == 0


@pytest.mark.quick
def test_migrated_tasks_run(site):
    site.configure("broker_url = result_backend")
    results = [(add.s(1, 1) | add.s(1))(), add.apply_async((1, 2), compression="gzip")]
    delayed = early.apply_async(("delayed",), countdown=86_400)
    site.celery("migrate", site.backend, site.url, "--ack-messages", "--timeout", "3")
    site.configure()
    # The release that introduced the transport stored a migrated message with this property.
    cluster = cluster_at(site.url)
    job = to_job(cluster, "celery", template(site.app, add.name, (2, 2), {}, {"routing_key": "celery"}))
    job["params"][PROPERTIES] = json.dumps({**json.loads(job["params"][PROPERTIES]), "body_encoding": "base64"})
    cluster.submit({**job, "task_id": "stored"})
    site.worker()
    assert site.ended("stored").get("result") == 4
    assert [result.get(50) for result in results] == [3, 3]
    assert (site.job(delayed.id)["state"], site.redis.llen("celery")) == ("WAITING", 0)


@pytest.mark.parametrize("sender", ["task of the old broker", "thread of a task"])
def test_every_call_in_a_task_waits_for_an_outage(site, sender):
    if sender == "thread of a task":
        result = add_from_thread.delay(1, 2)
        site.configure(RECORD_TIMEOUTS)
    else:
        site.configure("broker_url = result_backend")
        result = (add.s(1, 1) | add.s(1))().parent
        site.configure(RECORD_TIMEOUTS + "broker_read_url = result_backend")
    site.worker()
    result.get(50)
    assert float((site.folder / "timeouts").read_text()) == 900
