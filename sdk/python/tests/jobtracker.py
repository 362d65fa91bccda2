"""A mock JobTracker that returns scripted responses and records requests. It listens only on the loopback interface."""

from __future__ import annotations

import http.server
import json
import queue
import select
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import Any

#: A response value that makes the mock close the connection without responding.
HANG_UP: Any = "hang up"
TIMEOUT = 20
#: A TaskTracker takes no jobs from a leader with a lower level.
LEADER_LEVEL = 21


class Request:
    """A recorded HTTP request."""

    def __init__(self, method: str, path: str, body: Any, headers: Any) -> None:
        self.method, self.path, self.body, self.headers = method, path, body, headers

    def __repr__(self) -> str:
        return f"{self.path} {self.body}"


Responder = Callable[[Request], Any]


class JobTracker:
    """A mock server. `respond` returns a dict, `(status, dict)`, `(status, dict, headers)` or HANG_UP."""

    def __init__(self, respond: Responder) -> None:
        self.requests: queue.SimpleQueue[Request] = queue.SimpleQueue()
        #: The leadership events, of which a new subscriber gets the last. While there is none, subscriptions get no response.
        self.events: list[dict[str, Any]] = []
        #: The number of subscriptions so far, and of those that are open.
        self.subscriptions = self.open_subscriptions = 0
        self.is_stopped = False
        tracker, lock = self, threading.Lock()

        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def do_POST(self) -> None:
                length = int(self.headers.get("content-length") or 0)
                body = json.loads(self.rfile.read(length)) if length else None
                request = Request(self.command, self.path, body, self.headers)
                tracker.requests.put(request)
                response = respond(request)
                if response is HANG_UP:
                    self.close_connection = True
                    return
                status, value, headers = (response if isinstance(response, tuple) else (200, response)) + (
                    ({},) if not _has_headers(response) else ()
                )
                data = json.dumps(value).encode()
                self.send_response(status)
                for name, text in {"content-type": "application/json", "content-length": str(len(data)), **headers}.items():
                    self.send_header(name, text)
                self.end_headers()
                self.wfile.write(data)

            do_DELETE = do_POST

            def do_GET(self) -> None:
                if self.path != "/v1/leadership":
                    self.do_POST()
                    return
                self.close_connection = True
                with lock:
                    tracker.subscriptions += 1
                    tracker.open_subscriptions += 1
                with suppress(OSError):
                    self.stream_events()
                with lock:
                    tracker.open_subscriptions -= 1

            def stream_events(self) -> None:
                head = b"HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n"
                position = max(len(tracker.events) - 1, 0)
                while not tracker.is_stopped:
                    for event in tracker.events[position:]:
                        data = f":\n\ndata: {json.dumps(event)}\n\n".encode()
                        self.wfile.write(b"%b%x\r\n%b\r\n" % (head, len(data), data))
                        head, position = b"", position + 1
                    if select.select([self.connection], [], [], 0.005)[0]:
                        return

            def log_message(self, *_: Any) -> None:
                pass

        self.server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.server.daemon_threads = True
        self.address = f"127.0.0.1:{self.server.server_port}"

    def announce(self, leader: str, term: int) -> None:
        """Reports a leader to the subscribers."""
        self.events.append({"available": {"leader": {"client_address": leader}, "term": term}})

    def next(self, path: str = "") -> Request:
        """Returns the next request whose path starts with `path`."""
        while True:
            request = self.requests.get(timeout=TIMEOUT)
            if request.path.startswith(path):
                return request


def _has_headers(response: Any) -> bool:
    return isinstance(response, tuple) and len(response) == 3


@contextmanager
def jobtracker(respond: Responder) -> Iterator[JobTracker]:
    """Runs a mock JobTracker for the duration of the block."""
    tracker = JobTracker(respond)
    thread = threading.Thread(target=tracker.server.serve_forever, kwargs={"poll_interval": 0.01}, daemon=True)
    thread.start()
    try:
        yield tracker
    finally:
        tracker.is_stopped = True
        tracker.server.shutdown()
        tracker.server.server_close()


def error_body(reason: str, message: str = "no", **fields: str) -> dict[str, Any]:
    """Returns the body of an API error response."""
    details: list[dict[str, Any]] = [
        {"@type": "type.googleapis.com/google.rpc.ErrorInfo", "domain": "raftsman", "reason": reason}
    ]
    if fields:
        violations = [{"field": name, "description": problem} for name, problem in fields.items()]
        details.append({"@type": "type.googleapis.com/google.rpc.BadRequest", "field_violations": violations})
    return {"error": {"message": message, "details": details}}


class Leader:
    """Simulates the cluster for a TaskTracker. It dispatches the jobs given to `push` and records all reports."""

    def __init__(self, stop_working_after: str = "7s") -> None:
        self.changed = threading.Condition()
        self.jobs: dict[str, dict[str, Any]] = {}
        self.stops: dict[str, str] = {}
        self.polls: list[dict[str, Any]] = []
        self.results: list[dict[str, Any]] = []
        self.returned: list[tuple[str, str]] = []
        self.lines: list[dict[str, Any]] = []
        self.progress: list[dict[str, Any]] = []
        #: Responses that are returned before the normal ones, by route.
        self.scripted: dict[str, list[Any]] = {}
        self.is_unreachable = False
        #: The executions whose results are too late.
        self.stale: set[str] = set()
        self.limits: dict[str, Any] = {}
        self._stop_working_after = stop_working_after

    def push(self, execution: int, kind: str = "k", payload: Any = "", **fields: Any) -> None:
        """Dispatches a job in every poll response until the TaskTracker lists or returns it."""
        with self.changed:
            job = {"execution": str(execution), "run_id": f"{execution}.0/0", "kind": kind, "payload": payload, **fields}
            self.jobs[str(execution)] = job
            self.changed.notify_all()

    def stop(self, execution: int, reason: str) -> None:
        """Asks the TaskTracker to stop an execution."""
        with self.changed:
            self.stops[str(execution)] = reason
            self.changed.notify_all()

    def wait(self, condition: Callable[[], Any]) -> Any:
        """Waits until `condition` returns a true value, and returns that value."""
        with self.changed:
            assert self.changed.wait_for(condition, TIMEOUT), "timed out waiting for the TaskTracker"
            return condition()

    def respond(self, request: Request) -> Any:
        """Handles a request like the real API."""
        call = request.path.rpartition("/")[2]
        with self.changed:
            if self.is_unreachable:
                return HANG_UP
            if "/tasks/" in request.path:
                return 404, error_body("JOB_NOT_FOUND")
            if call == "poll" and request.body.get("heartbeat_only"):
                return {"stop_working_after": self._stop_working_after}
            if self.scripted.get(call):
                return self.scripted[call].pop(0)
            response = getattr(self, f"_{call}")(request.body)
            self.changed.notify_all()
            return response

    def _poll(self, poll: dict[str, Any]) -> Any:
        self.polls.append(poll)
        self.changed.notify_all()
        for execution in [*poll["running"], *poll["owed"]]:
            self.jobs.pop(execution, None)
        if not poll["leave"]:
            # A stop of an execution that has ended must not end the wait, or the TaskTracker would poll without a pause.
            self.changed.wait_for(lambda: self.jobs or self.stops.keys() & poll["running"] or self.is_unreachable, 0.1)
        stop = [
            {"execution": execution, "reason": reason, "grace": "100ms"}
            for execution, reason in self.stops.items()
            if execution in poll["running"]
        ]
        return {
            "stop_working_after": self._stop_working_after,
            "jobs": list(self.jobs.values()),
            "stop": stop,
            "limits": {"leader_level": LEADER_LEVEL, **self.limits},
        }

    def _report(self, report: dict[str, Any]) -> Any:
        self.progress += report.get("progress", [])
        for log in report["logs"]:
            self.lines += [{"execution": log["execution"], **line} for line in log["lines"]]
        return {"logs": [{"execution": log["execution"], "up_to": str(log["lines"][-1]["number"])} for log in report["logs"]]}

    def _complete(self, complete: dict[str, Any]) -> Any:
        self.results += complete["results"]
        executions = [item["execution"] for item in complete["results"]]
        return {"answers": [{"execution": item, "outcome": "STALE" if item in self.stale else "ACCEPTED"} for item in executions]}

    def _write(self, request: dict[str, Any]) -> Any:
        return {"execution": request["execution"], "park": False}

    def _return(self, request: dict[str, Any]) -> Any:
        self.returned += [(execution, request["reason"]) for execution in request["executions"]]
        for execution in request["executions"]:
            self.jobs.pop(execution, None)
        return {}
