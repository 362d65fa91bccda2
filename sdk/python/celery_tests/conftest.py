"""Each test process has a cluster and a Redis. Each test has its own node groups, and a token for only these."""

import json
import os
import signal
import sys
import threading
import uuid
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest
from celery.result import AsyncResult

import shop
from python_kit import HOST, Processes, wait_until
from raftsman._api._transport import Transport
from servers import start_redis
from suite.real import RealCluster

# This finalizer unsubscribes from Redis. With redis-py 5, it can deadlock in a garbage collection, or outlast Redis.
del AsyncResult.__del__


def pytest_addoption(parser):
    parser.addoption("--full", action="store_true", help="run all tests, at their full sizes")


def pytest_collection_modifyitems(config, items):
    if not config.getoption("--full"):
        items[:] = [item for item in items if item.get_closest_marker("quick")]


class Webhook(BaseHTTPRequestHandler):
    def do_POST(self):
        self.server.bodies.append(self.rfile.read(int(self.headers["content-length"])).decode())
        self.send_response(200)
        self.end_headers()

    def log_message(self, *_):
        pass


@pytest.fixture(scope="session")
def webhook():
    with ThreadingHTTPServer((HOST, 0), Webhook) as server:
        server.bodies = []
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield server
        server.shutdown()


@pytest.fixture(scope="session")
def cluster(tmp_path_factory, webhook):
    configuration = f'[alarms]\nevaluate_every = "500ms"\nwebhooks = ["ops=http://{HOST}:{webhook.server_port}"]\n'
    # By default, the started tasks of a lost worker would end only after another minute.
    configuration += '[scheduler]\nout_of_contact_max = "2s"\n'
    with RealCluster(Path(os.environ["RAFTSMAN_BINARY"]), tmp_path_factory.mktemp("cluster"), configuration) as started:
        yield started


@pytest.fixture(scope="session")
def redis_port(tmp_path_factory):
    with Processes(tmp_path_factory.mktemp("redis")) as processes:
        yield start_redis(processes)


@pytest.fixture
def site(cluster, redis_port, tmp_path):
    with Processes(tmp_path) as processes:
        yield Site(cluster, redis_port, processes)
        print(processes.log_tails())


@pytest.fixture
def requests(monkeypatch):
    """The requests of this process, each with its timeout."""
    made, fetch = [], Transport.fetch

    def record(transport, request, timeout):
        made.append((request, timeout))
        return fetch(transport, request, timeout)

    monkeypatch.setattr(Transport, "fetch", record)
    return made


class Site:
    """One deployment of the shop."""

    def __init__(self, cluster, redis_port, processes):
        self.cluster, self.processes, self.folder = cluster, processes, processes.folder
        self.prefix, self.backend = uuid.uuid4().hex[:8], f"redis://{HOST}:{redis_port}"
        groups = [f"{self.prefix}.{name}" for name in ("celery", "celery.pidbox", "a", "b")]
        (self.folder / "token").write_text(cluster.token_for(self.prefix, "tasktracker", "submitter", groups=groups))
        files = f"ca_file={cluster.folder}/ca.pem&token_file={self.folder}/token"
        self.url = f"raftsman://{','.join(cluster.clients)}/{self.prefix}?{files}"
        self.configure()
        self.redis = self.app.backend.client
        self.redis.flushall()

    def configure(self, code=""):
        """Sets the settings of this process and of later commands."""
        code = f"broker_url = {self.url!r}\nresult_backend = {self.backend!r}\n{code}\n"
        (self.folder / "shop_settings.py").write_text(code)
        self.app = shop.create_app(self.folder)
        self.app.set_default()

    def install(self, code="", **options):
        """Like `configure`, with options of `install`."""
        self.configure(f"install = {options!r}\n{code}")

    def spawn(self, name, *arguments):
        return self.processes.spawn(name, sys.executable, "-m", "celery", "-A", "shop", *arguments, start_new_session=True)

    def celery(self, *arguments, status=0):
        process = self.spawn("command", *arguments)
        assert self.processes.wait_for_exit(process) == status, process.output()
        return process.output()

    def worker(self, *arguments, name="w1"):
        process = self.spawn(name, "worker", "-n", f"{name}@test", "-c", "2", "-l", "info", *arguments)
        process.wait_for_output(r" ready\.$")
        return process

    def kill(self, worker):
        os.killpg(worker.pid, signal.SIGKILL)
        self.processes.wait_for_exit(worker)

    def starts(self, name):
        return int(self.redis.hget("starts", name) or 0)

    def start_held(self, task, name, *arguments):
        result = task.delay(name, *arguments, hold=True)
        wait_until(lambda: self.starts(name), f"{name} starts")
        return result

    def release(self, *names):
        self.redis.sadd("released", *names)

    def job(self, task_id, queue="celery"):
        return self.cluster.get(f"/v1/groups/{self.prefix}.{queue}/tasks/{task_id}")["job"]

    def ended(self, task_id, queue="celery"):
        """Waits for the end of a job, and returns its last run."""
        wait_until(lambda: self.job(task_id, queue).get("end_time"), f"{task_id} ends", pause_seconds=0.1)
        return self.job(task_id, queue)["run"]

    def wait_for_state(self, task_id, state):
        wait_until(lambda: self.job(task_id)["state"] == state, f"{task_id} is {state}", pause_seconds=0.1)

    def operate(self, action, task_id):
        self.cluster.command("job", action, self.job(task_id)["job_id"])

    def log(self, task_id):
        entries = self.cluster.get(f"/v1/logs?filter.job_id={self.job(task_id)['job_id']}&filter.types=BIZ")["entries"]
        return [entry["text"] for entry in entries]

    def count(self, counter, queue="celery"):
        return int(self.cluster.get(f"/v1/jobs/counts?node_group={self.prefix}.{queue}")["total"][counter])

    def alarms(self):
        """Returns the site's alarm rules. The alarm of a later job proves that the rules have been evaluated."""
        canary = uuid.uuid4().hex
        self.cluster.command("job", "submit", canary, "-g", canary, "--start-deadline", "1ms")
        wait_until(
            lambda: canary in json.dumps(self.cluster.get("/v1/alarms")), "the canary's alarm is raised", pause_seconds=0.2
        )
        return {alarm["rule"] for alarm in self.cluster.get("/v1/alarms")["alarms"] if self.prefix in alarm["subject"]}
