"""One application for each SDK and for Celery: a client and a worker behind nginx, with their own node group and ledger."""

import abc
import contextlib
import json
import os
import sys
import threading
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path

from cluster_cases.api import to_base64
from cluster_cases.nginx import Nginx
from cluster_cases.program import Program
from ledger import Attempt, Entry, Json
from python_kit import HOST
from suite.driver import Sdk

CELERY = "celery"
#: The Rust driver has a failure handler only for this kind.
KIND, HANDLER_KIND = "k", "k.failed"


class Application(contextlib.ExitStack, abc.ABC):
    def __init__(self, name: str, node_group: str) -> None:
        super().__init__()
        self.name, self.node_group = name, node_group
        self._entries: dict[str, Entry] = {}

    def entries(self) -> list[Entry]:
        """Returns all submitted jobs, with what the worker has recorded so far."""
        return list(self._entries.values())

    def count_finished(self) -> int:
        return sum(attempt.has_finished for entry in self.entries() for attempt in entry.attempts)

    @abc.abstractmethod
    def submit(self, entry: Entry) -> None:
        """Does not wait for the response."""

    @abc.abstractmethod
    def wait_for_submits(self) -> None:
        """Raises an error unless every job was accepted."""

    @abc.abstractmethod
    def check_running(self) -> None: ...


class DriverApplication(Application):
    """A conformance driver is both the client and the worker. Its job function reports its start, and ends on a command."""

    def __init__(self, sdk: Sdk, nginx: Nginx) -> None:
        super().__init__(sdk.name, sdk.name)
        self._calls: list[int] = []
        self._attempts: dict[str, Attempt] = {}
        self._program = self.enter_context(Program(sdk, nginx.environment(sdk.name), nginx.folder / f"{sdk.name}.log", self._on_event))
        self._program.start_worker(self.node_group, kinds=[KIND], failure_handlers=[KIND])
        self._program.wait_until_ready()

    def submit(self, entry: Entry) -> None:
        self._entries[entry.task_id] = entry
        job = {"task_id": entry.task_id, "node_group": self.node_group, "kind": KIND, "failure_handler": HANDLER_KIND,
               "at_most_once": entry.is_at_most_once}
        self._calls.append(self._program.start_call("submit", job=job))

    def wait_for_submits(self) -> None:
        for response in map(self._program.response, self._calls):
            assert response.get("outcome") == "ACCEPTED", f"a submit of {self.name} returned {response}"

    def check_running(self) -> None:
        self._program.check_running()

    def _on_event(self, program: Program, event: Json) -> None:
        match event:
            case {"event": "began", "execution": execution} if event["kind"] == HANDLER_KIND:
                self._entries[event["failure"]["task_id"]].handler_calls += 1
                program.send("end", execution=execution, action="EXECUTE_SUCCESS")
            case {"event": "began", "execution": execution}:
                entry = self._entries[event["task_id"]]
                attempt = self._attempts[execution] = Attempt(f"<{execution}-{len(entry.attempts)}>")
                entry.attempts.append(attempt)
                outcome = ({"action": "EXECUTE_FAILED", "error": attempt.receipt} if entry.fails
                           else {"action": "EXECUTE_SUCCESS", "result_base64": to_base64(attempt.receipt)})
                threading.Timer(entry.seconds, program.send, ["end"], {"execution": execution, **outcome}).start()
            case {"event": "asked_to_stop", "execution": execution} if execution in self._attempts:
                self._attempts[execution].was_stopped = True
            case {"event": "returned", "execution": execution} if execution in self._attempts:
                self._attempts[execution].has_finished = True


class CeleryApplication(Application):
    """This process sends the tasks to a worker with the prefork pool. A task's `link_error` is its failure handler."""

    def __init__(self, nginx: Nginx) -> None:
        super().__init__(CELERY, "shop.celery")
        token, ledger = nginx.folder / "celery-token", nginx.folder / "celery-ledger.jsonl"
        token.write_text(nginx.cluster.token, encoding="utf-8")
        ledger.touch()
        self._ledger, self._unread = self.enter_context(ledger.open(encoding="utf-8")), ""
        url = f"raftsman://{HOST}:{nginx.ports[CELERY]}/shop?ca_file={nginx.tls_folder}/ca.pem&token_file={token}"
        os.environ.update(CELERY_BROKER_URL=url, BALANCER_LEDGER=str(ledger))
        # The application reads its broker URL from the environment.
        from celery_app import app

        self._app, self._sender = app, self.enter_context(ThreadPoolExecutor(max_workers=4))
        self._submits: list[Future[object]] = []
        self._worker = nginx.cluster.processes.spawn(CELERY, sys.executable, "-m", "celery", "-A", "celery_app", "worker", "-c", "4", "-l", "info",
                                                     cwd=Path(__file__).parent, start_new_session=True)
        self._worker.wait_for_output(r" ready\.$")

    def entries(self) -> list[Entry]:
        *lines, self._unread = (self._unread + self._ledger.read()).split("\n")
        for record in map(json.loads, lines):
            entry = self._entries[record["task_id"]]
            if record["event"] == "began":
                entry.attempts.append(Attempt(record["receipt"]))
            elif record["event"] == "returned":
                next(attempt for attempt in entry.attempts if attempt.receipt == record["receipt"]).has_finished = True
            else:
                entry.handler_calls += 1
        return super().entries()

    def submit(self, entry: Entry) -> None:
        self._entries[entry.task_id] = entry
        task, handler = self._app.tasks["early" if entry.is_at_most_once else "late"], self._app.tasks["handle_failure"].si(entry.task_id)
        arguments = (entry.task_id, entry.seconds, entry.fails)
        self._submits.append(self._sender.submit(task.apply_async, arguments, task_id=entry.task_id, link_error=handler))

    def wait_for_submits(self) -> None:
        for submit in self._submits:
            submit.result()

    def check_running(self) -> None:
        self._worker.check_running()
