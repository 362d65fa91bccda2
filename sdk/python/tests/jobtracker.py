"""A JobTracker that says what a test wants, and writes down what it was asked. It listens on loopback alone."""

from __future__ import annotations

import http.server
import json
import queue
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, Callable

#: Hangs up without an answer.
HANG_UP: Any = "hang up"
PATIENCE = 20


class Asked:
    """One call: its path, its body and its headers."""

    def __init__(self, path: str, body: Any, headers: Any) -> None:
        self.path, self.body, self.headers = path, body, headers

    def __repr__(self) -> str:
        return f"{self.path} {self.body}"


Answer = Callable[[Asked], Any]


class JobTracker:
    """`answer` gives a dict, `(status, dict)`, `(status, dict, headers)` or HANG_UP."""

    def __init__(self, answer: Answer) -> None:
        self.asked: queue.SimpleQueue[Asked] = queue.SimpleQueue()
        tracker = self

        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def do_POST(self) -> None:
                length = int(self.headers.get("content-length") or 0)
                body = json.loads(self.rfile.read(length)) if length else None
                asked = Asked(self.path, body, self.headers)
                tracker.asked.put(asked)
                told = answer(asked)
                if told is HANG_UP:
                    self.close_connection = True
                    return
                status, value, headers = (told if isinstance(told, tuple) else (200, told)) + (
                    ({},) if not _has_headers(told) else ()
                )
                data = json.dumps(value).encode()
                self.send_response(status)
                for name, text in {"content-type": "application/json", "content-length": str(len(data)), **headers}.items():
                    self.send_header(name, text)
                self.end_headers()
                self.wfile.write(data)

            do_GET = do_POST

            def log_message(self, *_: Any) -> None:
                pass

        self.server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.server.daemon_threads = True
        self.address = f"127.0.0.1:{self.server.server_port}"

    def next(self, path: str = "") -> Asked:
        """The next call to a path."""
        while True:
            asked = self.asked.get(timeout=PATIENCE)
            if asked.path.startswith(path):
                return asked


def _has_headers(told: Any) -> bool:
    return isinstance(told, tuple) and len(told) == 3


@contextmanager
def jobtracker(answer: Answer) -> Iterator[JobTracker]:
    """One that listens until the end of the block."""
    tracker = JobTracker(answer)
    thread = threading.Thread(target=tracker.server.serve_forever, kwargs={"poll_interval": 0.01}, daemon=True)
    thread.start()
    try:
        yield tracker
    finally:
        tracker.server.shutdown()
        tracker.server.server_close()


def refusal(reason: str, message: str = "no", **fields: str) -> dict[str, Any]:
    """The body of an error."""
    details: list[dict[str, Any]] = [{"@type": "type.googleapis.com/google.rpc.ErrorInfo", "reason": reason}]
    if fields:
        wrong = [{"field": name, "description": problem} for name, problem in fields.items()]
        details.append({"@type": "type.googleapis.com/google.rpc.BadRequest", "field_violations": wrong})
    return {"error": {"message": message, "details": details}}


class Leader:
    """A cluster as a TaskTracker sees it: `push` gives it jobs, and what it says is written down."""

    def __init__(self, stop_working_after: str = "7s") -> None:
        self.changed = threading.Condition()
        self.jobs: dict[str, dict[str, Any]] = {}
        self.stops: dict[str, str] = {}
        self.polls: list[dict[str, Any]] = []
        self.results: list[dict[str, Any]] = []
        self.returned: list[tuple[str, str]] = []
        self.lines: list[dict[str, Any]] = []
        self.progress: list[dict[str, Any]] = []
        #: What is answered before anything else, by path.
        self.before: dict[str, list[Any]] = {}
        self.is_silent = False
        self.limits: dict[str, Any] = {}
        self._after = stop_working_after

    def push(self, execution: int, kind: str = "k", payload: Any = "", **more: Any) -> None:
        """Gives it a job, again and again until it names it."""
        with self.changed:
            job = {"execution": str(execution), "run_id": f"{execution}.0/0", "kind": kind, "payload": payload, **more}
            self.jobs[str(execution)] = job
            self.changed.notify_all()

    def stop(self, execution: int, reason: str) -> None:
        """Tells it to stop one."""
        with self.changed:
            self.stops[str(execution)] = reason
            self.changed.notify_all()

    def wait(self, shows: Callable[[], Any]) -> Any:
        """Waits for something that it said."""
        with self.changed:
            assert self.changed.wait_for(shows, PATIENCE), "it was never said"
            return shows()

    def answer(self, asked: Asked) -> Any:
        """As the API does."""
        call = asked.path.rpartition("/")[2]
        with self.changed:
            if self.is_silent:
                return HANG_UP
            if self.before.get(call):
                return self.before[call].pop(0)
            told = getattr(self, f"_{call}")(asked.body)
            self.changed.notify_all()
            return told

    def _poll(self, poll: dict[str, Any]) -> Any:
        self.polls.append(poll)
        self.changed.notify_all()
        for execution in [*poll["running"], *poll["owed"]]:
            self.jobs.pop(execution, None)
        if not poll["leave"]:
            self.changed.wait_for(lambda: self.jobs or self.stops or self.is_silent, 0.1)
        stop = [{"execution": one, "reason": why, "grace": "100ms"} for one, why in self.stops.items() if one in poll["running"]]
        return {"stop_working_after": self._after, "jobs": list(self.jobs.values()), "stop": stop, "limits": self.limits}

    def _report(self, report: dict[str, Any]) -> Any:
        self.progress += report["progress"]
        for of in report["logs"]:
            self.lines += [{"execution": of["execution"], **line} for line in of["lines"]]
        return {"logs": [{"execution": of["execution"], "up_to": str(of["lines"][-1]["number"])} for of in report["logs"]]}

    def _complete(self, complete: dict[str, Any]) -> Any:
        self.results += complete["results"]
        return {"answers": [{"execution": one["execution"], "outcome": "ACCEPTED"} for one in complete["results"]]}

    def _return(self, back: dict[str, Any]) -> Any:
        self.returned += [(execution, back["reason"]) for execution in back["executions"]]
        for execution in back["executions"]:
            self.jobs.pop(execution, None)
        return {}
