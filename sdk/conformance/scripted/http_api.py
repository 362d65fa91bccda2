"""The HTTP API of a scripted JobTracker, on a port of loopback that can be closed and opened again."""

from __future__ import annotations

import contextlib
import json
import re
import socket
import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from urllib.parse import parse_qsl, unquote, urlsplit

from python_kit import reserve_port

from .cluster import Broken, Cluster
from .values import Json, Refused, read, shown, written

JOB = r"/v1/jobs/(?P<job_id>[^/]+)"
TASK = r"/v1/groups/(?P<node_group>[^/]+)/tasks/(?P<task_id>[^/]+)"
# Method, path, call.
ROUTES = [(method, re.compile(path), call) for method, path, call in (
    ("POST", "/v1/jobs", "submit"), ("POST", "/v1/jobs/batch", "submit"),
    ("POST", f"(?:{JOB}|{TASK})/cancel", "cancel"), ("POST", f"{JOB}/runs/(?P<number>[0-9]+)/terminate", "terminate"),
    ("GET", f"(?:{JOB}|{TASK})(?:/runs/0)?(?:/result)?", "wait"),
    *(("POST", f"/v1/{call}", call) for call in ("poll", "complete", "report", "return", "hear")),
)]
STATUS = {400: "INVALID_ARGUMENT", 404: "NOT_FOUND", 409: "ALREADY_EXISTS", 429: "RESOURCE_EXHAUSTED", 503: "UNAVAILABLE",
          504: "DEADLINE_EXCEEDED"}


class JobTracker:
    """One scripted JobTracker."""

    def __init__(self, cluster: Cluster, number: int) -> None:
        self.cluster, self.number, self.port = cluster, number, reserve_port()
        self.open: set[socket.socket] = set()
        self.server: ThreadingHTTPServer | None = None
        self.up()

    @property
    def address(self) -> str:
        return f"127.0.0.1:{self.port}"

    def up(self) -> None:
        tracker = self

        class Handler(Calls):
            at = tracker

        self.server = Server(("127.0.0.1", self.port), Handler)
        threading.Thread(target=self.server.serve_forever, args=(0.05,), daemon=True).start()

    def down(self) -> None:
        """As if its process were killed."""
        server, self.server = self.server, None
        if server:
            server.shutdown()
            server.server_close()
        for connection in list(self.open):
            with contextlib.suppress(OSError):
                connection.shutdown(socket.SHUT_RDWR)


class Server(ThreadingHTTPServer):
    """Says nothing of connections that the SDK broke."""

    daemon_threads = True
    request_queue_size = 64

    def handle_error(self, request: Any, client_address: Any) -> None:
        if not isinstance(sys.exc_info()[1], OSError):
            super().handle_error(request, client_address)


class Calls(BaseHTTPRequestHandler):
    """The calls of one connection."""

    at: JobTracker
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    wbufsize = -1

    def setup(self) -> None:
        super().setup()
        self.at.open.add(self.connection)

    def finish(self) -> None:
        self.at.open.discard(self.connection)
        super().finish()

    def do_GET(self) -> None:
        self.serve("GET")

    def do_POST(self) -> None:
        self.serve("POST")

    def serve(self, method: str) -> None:
        body = self.rfile.read(int(self.headers.get("content-length") or 0)).decode()
        try:
            call, said = self.understood(method, body)
            answer = self.at.cluster.call(self.at.number, call, said)
            if urlsplit(self.path).path == "/v1/jobs":
                answer = only_one(answer)
            self.tell(200, told(answer))
        except Refused as refusal:
            self.refuse(refusal)
        except Broken:
            self.close_connection = True
            self.connection.shutdown(socket.SHUT_RDWR)

    def understood(self, method: str, body: str) -> tuple[str, Json]:
        url = urlsplit(self.path)
        for known, path, call in ROUTES:
            found = path.fullmatch(url.path)
            if found and known == method:
                names = {name: unquote(value) for name, value in found.groupdict().items() if value is not None}
                return call, self.read_call(call, names, dict(parse_qsl(url.query)), body)
        raise Refused(404, "PATH_UNKNOWN", f"there is nothing at {url.path}; /docs lists what there is")

    def read_call(self, call: str, names: Json, query: Json, body: str) -> Json:
        asked = read(body) if body and self.command == "POST" else {}
        if body and self.headers.get_content_type() != "application/json":
            raise Refused(415, "MEDIA_TYPE_UNSUPPORTED", "the HTTP API takes JSON alone")
        if not isinstance(asked, dict):
            raise Refused(400, "INVALID_ARGUMENT", "the body is no JSON object")
        said = {**asked, **names, **query}
        if call == "submit" and "jobs" not in said:
            said = {"jobs": [said]}
        if "number" in said:
            said["run_id"] = f"{said.pop('job_id')}/{said.pop('number')}"
        if call == "wait" and "timeout" not in said:
            said["timeout"] = said.pop("wait", "30s" if "/result" in self.path else "0s")
        if "task_id" in names:
            said["job_id"] = self.by_task(said.pop("node_group"), said.pop("task_id"))
        token = (self.headers.get("authorization") or "").removeprefix("Bearer ")
        if call in ("submit", "cancel", "terminate"):
            said["key"] = self.headers.get("idempotency-key")
        return {**said, **({"token": token} if token else {})}

    def by_task(self, group: str, task_id: str) -> str:
        jobs = self.at.cluster.jobs.all.values()
        mine = [job.job_id for job in jobs if (job.spec.get("node_group"), job.spec.get("task_id")) == (group, task_id)]
        return mine[-1] if mine else "0.0"

    def refuse(self, refusal: Refused) -> None:
        details: list[Json] = [{"@type": "type.googleapis.com/google.rpc.ErrorInfo", "domain": "raftsman", "reason": refusal.reason,
                                "metadata": {"retryable": json.dumps(refusal.retryable)}}]
        if refusal.fields:
            wrong = [{"field": field, "description": refusal.message} for field in refusal.fields]
            details.append({"@type": "type.googleapis.com/google.rpc.BadRequest", "field_violations": wrong})
        headers = {"x-raftsman-outcome": "not-applied"} if refusal.not_applied else {}
        if refusal.retry_after:
            headers["retry-after"] = str(refusal.retry_after)
        error = {"code": refusal.status, "status": STATUS.get(refusal.status, "UNKNOWN"), "message": refusal.message, "details": details}
        self.tell(refusal.status, {"error": error}, headers)

    def tell(self, status: int, answer: Json, headers: dict[str, str] | None = None) -> None:
        text = (written(answer) + "\n").encode()
        self.send_response(status)
        for name, value in {"content-type": "application/json", "content-length": str(len(text)), **(headers or {})}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(text)
        self.wfile.flush()

    def log_message(self, format: str, *args: Any) -> None:
        pass


def only_one(answer: Json) -> Json:
    """The answer to a submit of one job, which fails where a batch tells."""
    result = answer["results"][0]
    if result["outcome"] != "REFUSED":
        return {**result, "committed": answer["committed"]}
    refusal = result["refusal"]
    fields = [wrong["field"] for wrong in refusal["violations"]]
    raise Refused(400 if fields else 409, refusal["reason"], refusal["message"], fields=fields)


def told(answer: Any) -> Any:
    """With its bytes as the API shows them."""
    if isinstance(answer, list):
        return [told(each) for each in answer]
    if not isinstance(answer, dict):
        return answer
    members: Json = {}
    for name, value in answer.items():
        members.update(shown(value, name) if isinstance(value, bytes) else {name: told(value)})
    return members
