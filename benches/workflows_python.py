#!/usr/bin/env python3
"""Compares a chain of 10 steps and a fan-out of 1,000 children in Raftsman, Celery and DBOS. README.md has the method.

Celery needs `pip install 'celery[redis]' hiredis` and `redis-server` on the PATH. DBOS needs `pip install dbos`, and
`initdb` and `postgres` on the PATH. A peer that is not installed is skipped. The output ends with one line of JSON.
"""

from __future__ import annotations

import argparse
import importlib.util
import json
import os
import shutil
import signal
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from typing import Any

sys.dont_write_bytecode = True

# This import also puts the checkout's SDK on the path.
from sdk_python import cluster, end, free_port

# isort: split
from raftsman import JobClient, JobContext, Steps, TaskTracker

SLOTS = 16
STEPS = 10
TIMEOUT_SECONDS = 120
DBOS_POLL_SECONDS = 0.01
#: An unprivileged user id, because PostgreSQL refuses to run as root.
POSTGRES_UID = 65534


def increment(number: int) -> int:
    return number + 1


class System:
    """The servers, the worker and the client of one system. The worker is another process that runs this script."""

    modules: tuple[str, ...] = ()
    programs: tuple[str, ...] = ()

    def __init__(self, folder: Path, port: int) -> None:
        self.folder, self.port = folder, port

    def start(self, stack: ExitStack) -> None:
        """Starts the servers and the worker, which stop with `stack`, and connects the client."""
        raise NotImplementedError

    def work(self) -> None:
        """Runs the worker until it receives SIGTERM."""
        raise NotImplementedError

    def chain(self) -> int:
        """Increments 0 in each of the steps."""
        raise NotImplementedError

    def fan_out(self, children: int) -> int:
        """Increments each number below `children` in its own job, and adds up the results."""
        raise NotImplementedError

    def spawn(self, stack: ExitStack, *command: object, stop: signal.Signals = signal.SIGTERM, **options: Any) -> None:
        log = stack.enter_context((self.folder / "log").open("ab"))
        process = subprocess.Popen([str(word) for word in command], stdout=log, stderr=log, cwd=self.folder, **options)
        stack.callback(end, process, stop)

    def spawn_worker(self, stack: ExitStack) -> None:
        script = Path(__file__).resolve()
        self.spawn(stack, sys.executable, script, "--worker", type(self).__name__.lower(), self.folder, self.port)


class Raftsman(System):
    def start(self, stack: ExitStack) -> None:
        stack.enter_context(cluster())
        self.spawn_worker(stack)
        self.client = JobClient(node_group="bench")

    def work(self) -> None:
        tracker = TaskTracker("bench", slots=SLOTS)
        tracker.job("increment")(increment)

        @tracker.job("numbers")
        def numbers(ctx: JobContext, count: int) -> None:
            ctx.emit(range(count))

        @tracker.job("total")
        def total(ctx: JobContext) -> int:
            return sum(child.result(int) for child in ctx.inputs("increment"))

        tracker.run()

    def chain(self) -> int:
        steps = Steps().add("increment", name="s0")
        for number in range(1, STEPS):
            steps = steps.add("increment", name=f"s{number}", payload_from=f"s{number - 1}")
        return int(self.client.submit(steps, 0).result(TIMEOUT_SECONDS))

    def fan_out(self, children: int) -> int:
        steps = Steps().then("numbers").each("increment").then("total")
        return int(self.client.submit(steps, children).result(TIMEOUT_SECONDS))


class Celery(System):
    modules = ("celery", "redis")
    programs = ("redis-server",)

    def start(self, stack: ExitStack) -> None:
        durable = ("--appendonly", "yes", "--appendfsync", "always", "--save", "")
        self.spawn(stack, "redis-server", "--bind", "127.0.0.1", "--port", self.port, *durable)
        wait_until("Redis listens", lambda: is_listening(self.port))
        self.spawn_worker(stack)
        stack.callback(self.define().close)

    def define(self) -> Any:
        import celery

        def total(results: list[int]) -> int:
            return sum(results)

        url = f"redis://127.0.0.1:{self.port}"
        app = celery.Celery("bench", broker=f"{url}/0", backend=f"{url}/1")
        app.conf.update(task_acks_late=True, task_reject_on_worker_lost=True)
        self.increment, self.total = app.task(name="increment")(increment), app.task(name="total")(total)
        return app

    def work(self) -> None:
        self.define().worker_main(["worker", f"--concurrency={SLOTS}", "--loglevel=WARNING"])

    def chain(self) -> int:
        from celery import chain

        rest = [self.increment.s() for _ in range(STEPS - 1)]
        return int(chain(self.increment.s(0), *rest)().get(TIMEOUT_SECONDS))

    def fan_out(self, children: int) -> int:
        from celery import chord

        return int(chord(self.increment.s(number) for number in range(children))(self.total.s()).get(TIMEOUT_SECONDS))


class Dbos(System):
    modules = ("dbos",)
    programs = ("initdb", "postgres")

    @property
    def url(self) -> str:
        return f"postgresql://bench@127.0.0.1:{self.port}/postgres"

    def start(self, stack: ExitStack) -> None:
        from dbos import DBOSClient

        data = self.folder / "postgres"
        data.mkdir()
        user: dict[str, Any] = {}
        if os.geteuid() == 0:
            user = {"user": POSTGRES_UID, "group": POSTGRES_UID, "extra_groups": []}
            self.folder.chmod(0o755)
            os.chown(data, POSTGRES_UID, POSTGRES_UID)
        initdb = ["initdb", "-D", str(data), "-U", "bench", "-A", "trust", "-E", "UTF8", "--locale=C"]
        subprocess.run(initdb, check=True, stdout=subprocess.DEVNULL, cwd=self.folder, **user)
        listen = ("-h", "127.0.0.1", "-p", self.port, "-k", "")
        self.spawn(stack, "postgres", "-D", data, *listen, stop=signal.SIGINT, **user)
        wait_until("PostgreSQL is ready", lambda: "ready to accept" in (self.folder / "log").read_text("utf-8"))
        self.spawn_worker(stack)
        wait_until("the DBOS worker has launched", (self.folder / "launched").exists)
        self.client = DBOSClient(system_database_url=self.url)
        stack.callback(self.client.destroy)

    def work(self) -> None:
        from dbos import DBOS

        DBOS(config={"name": "bench", "system_database_url": self.url, "log_level": "WARNING", "enable_otlp": False})
        step = DBOS.step()(increment)

        @DBOS.workflow(name="child")
        def child(number: int) -> int:
            return increment(number)

        @DBOS.workflow(name="chain")
        def chain(number: int) -> int:
            for _ in range(STEPS):
                number = step(number)
            return number

        @DBOS.workflow(name="fan_out")
        def fan_out(children: int) -> int:
            handles = [DBOS.enqueue_workflow("jobs", child, number) for number in range(children)]
            return sum(handle.get_result(polling_interval_sec=DBOS_POLL_SECONDS) for handle in handles)

        DBOS.launch()
        DBOS.register_queue("jobs", worker_concurrency=SLOTS, polling_interval_sec=DBOS_POLL_SECONDS)
        (self.folder / "launched").touch()
        signal.signal(signal.SIGTERM, signal.SIG_DFL)
        signal.pause()

    def run(self, workflow: str, argument: int) -> int:
        handle = self.client.enqueue({"queue_name": "jobs", "workflow_name": workflow}, argument)
        return int(handle.get_result(polling_interval_sec=DBOS_POLL_SECONDS))

    def chain(self) -> int:
        return self.run("chain", 0)

    def fan_out(self, children: int) -> int:
        return self.run("fan_out", children)


SYSTEMS: dict[str, type[System]] = {"raftsman": Raftsman, "celery": Celery, "dbos": Dbos}


def is_listening(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def wait_until(what: str, condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while not condition():
        if time.monotonic() > deadline:
            raise TimeoutError(f"waited {TIMEOUT_SECONDS} s until {what}")
        time.sleep(0.1)


def median_ms(workflow: Callable[[], int], expected: int, samples: int) -> float:
    times = []
    for _ in range(samples):
        started = time.monotonic()
        result = workflow()
        times.append((time.monotonic() - started) * 1000)
        if result != expected:
            raise RuntimeError(f"the workflow returned {result} instead of {expected}")
    return round(statistics.median(times), 1)


def measure(kind: type[System], options: argparse.Namespace) -> dict[str, Any]:
    missing = [f"the Python package {name}" for name in kind.modules if not importlib.util.find_spec(name)]
    missing += [f"the program {name}" for name in kind.programs if not shutil.which(name)]
    if missing:
        return {"skipped": f"not installed: {', '.join(missing)}"}
    with tempfile.TemporaryDirectory(prefix="raftsman-bench-") as folder, ExitStack() as stack:
        system, children = kind(Path(folder), free_port()), options.children
        try:
            system.start(stack)
            system.chain()
            system.fan_out(2 * SLOTS)
            total = children * (children + 1) // 2
            return {
                "chain_ms": median_ms(system.chain, STEPS, options.chains),
                "fan_out_ms": median_ms(lambda: system.fan_out(children), total, options.fan_outs),
            }
        except Exception:
            if (log := Path(folder) / "log").exists():
                print(log.read_text("utf-8"), file=sys.stderr)
            raise


def main() -> None:
    if sys.argv[1:2] == ["--worker"]:
        name, folder, port = sys.argv[2:]
        SYSTEMS[name](Path(folder), int(port)).work()
        return
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("raftsman", type=Path, help="the raftsman binary")
    parser.add_argument("--only", nargs="+", choices=SYSTEMS, default=list(SYSTEMS), help="the systems to run")
    parser.add_argument("--chains", type=int, default=20, help="the number of timed chains")
    parser.add_argument("--fan-outs", type=int, default=3, help="the number of timed fan-outs")
    parser.add_argument("--children", type=int, default=1000, help="the size of a fan-out")
    options = parser.parse_args()
    os.environ["RAFTSMAN_BINARY"] = str(options.raftsman.resolve())
    results = {}
    for name in options.only:
        results[name] = measure(SYSTEMS[name], options)
        print(f"{name}: " + ", ".join(f"{key} {value}" for key, value in results[name].items()), flush=True)
    print(json.dumps({"bench": "workflows_python", "children": options.children, **results}))


if __name__ == "__main__":
    main()
