"""A receiver on loopback, and the keys and jobs that the scenarios share."""

import base64
import contextlib
import json
import secrets
import threading
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

from python_kit import HOST

GROUP = "calls"


@dataclass(frozen=True)
class Call:
    path: str
    #: The names are in lower case.
    headers: dict[str, str]
    body: str


#: Returns the status of the response, or None to close the connection without one.
Endpoint = Callable[[Call], int | None]


class Server(ThreadingHTTPServer):
    request_queue_size = 256


@contextlib.contextmanager
def serving(endpoint: Endpoint) -> Iterator[str]:
    """Serves the endpoint on a port of its own, with keep-alive, and yields its URL."""

    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def handle(self) -> None:
            # A worker that is stopped closes its connections.
            with contextlib.suppress(ConnectionError):
                super().handle()

        def respond(self) -> None:
            length = int(self.headers.get("content-length", 0))
            body = self.rfile.read(length)
            headers = {name.lower(): value for name, value in self.headers.items()}
            status = endpoint(Call(self.path, headers, body.decode())) if len(body) == length else None
            if status is None:
                self.close_connection = True
                return
            self.send_response_only(status)
            if status == 429:
                self.send_header("retry-after", "1")
            self.send_header("content-length", "0")
            self.end_headers()

        do_GET = do_POST = do_PUT = respond

    with Server((HOST, 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://{HOST}:{server.server_port}/"
        finally:
            server.shutdown()


def new_key() -> str:
    return "whsec_" + base64.b64encode(secrets.token_bytes(32)).decode()


def request_job(task_id: str, request: dict[str, Any]) -> dict[str, Any]:
    return {"task_id": task_id, "node_group": GROUP, "kind": "raftsman.http", "payload": json.dumps(request)}
