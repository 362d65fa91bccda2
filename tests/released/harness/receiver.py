"""An HTTP server on loopback that stands for the stored notification targets, and for the sites that jobs call."""

import json
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any, NamedTuple

from python_kit import HOST

#: Every kind of notification target takes this for a success.
ACCEPTED = b'{"ok":true,"errcode":0,"code":0}'
#: A shutdown waits for up to this long.
POLL_SECONDS = 0.05


class Request(NamedTuple):
    path: str
    #: The names are in lower case.
    headers: dict[str, str]
    text: str

    @property
    def body(self) -> Any:
        return json.loads(self.text)


@contextmanager
def receiver(port: int, status: int = 200, text: str | None = None) -> Iterator[list[Request]]:
    """Collects the requests. Each response has this status, and the plain text or else `ACCEPTED`."""
    received: list[Request] = []
    content_type, content = ("application/json", ACCEPTED) if text is None else ("text/plain", text.encode())

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            body = self.rfile.read(int(self.headers.get("content-length", 0))).decode()
            received.append(Request(self.path, {name.lower(): value for name, value in self.headers.items()}, body))
            self.send_response(status)
            self.send_header("content-type", content_type)
            self.send_header("content-length", str(len(content)))
            self.end_headers()
            self.wfile.write(content)

        do_GET = do_PUT = do_POST

        def log_message(self, *_: Any) -> None:
            pass

    with ThreadingHTTPServer((HOST, port), Handler) as server:
        threading.Thread(target=server.serve_forever, args=[POLL_SECONDS], daemon=True).start()
        try:
            yield received
        finally:
            server.shutdown()
