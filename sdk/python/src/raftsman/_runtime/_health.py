"""The HTTP endpoints for health probes: `/readyz` reports `TaskTracker.healthy`, and `/livez` that the process responds."""

from __future__ import annotations

import contextlib
import http.server
import logging
import socket
import socketserver
import threading
from collections.abc import Iterator
from typing import Any, Callable

from ..errors import WorkerSetupError

logger = logging.getLogger("raftsman")

#: Further connections are closed at once, so that a scanner cannot exhaust the worker's threads.
_CONNECTIONS_MAX = 32


@contextlib.contextmanager
def serve_health(host: str, port: int, is_healthy: Callable[[], bool]) -> Iterator[None]:
    """Serves the endpoints during the block. An empty `host` means all interfaces."""
    try:
        server = _Server(host, port, is_healthy)
    except OSError as error:
        raise WorkerSetupError(f"cannot listen on {host}:{port}: {error}; change --health-host or --health-port") from None
    with server:
        threading.Thread(target=server.serve_forever, args=(0.1,), name="raftsman-health", daemon=True).start()
        logger.info("serving /readyz and /livez on port %d", server.server_address[1])
        try:
            yield
        finally:
            server.shutdown()


class _Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = daemon_threads = True

    def __init__(self, host: str, port: int, is_healthy: Callable[[], bool]) -> None:
        self.is_healthy, self._permits = is_healthy, threading.Semaphore(_CONNECTIONS_MAX)
        self.address_family = socket.AF_INET6 if ":" in host else socket.AF_INET
        super().__init__((host, port), _Handler)

    def verify_request(self, *_: Any, **__: Any) -> bool:
        return self._permits.acquire(blocking=False)

    def finish_request(self, request: Any, client_address: Any) -> None:
        try:
            with contextlib.suppress(OSError):  # A probe may close its connection early.
                super().finish_request(request, client_address)
        finally:
            self._permits.release()


class _Handler(http.server.BaseHTTPRequestHandler):
    server: _Server
    timeout = 5.0

    def do_GET(self) -> None:
        statuses = {"/livez": 200, "/readyz": 200 if self.server.is_healthy() else 503}
        self.send_response(statuses.get(self.path.partition("?")[0], 404))
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, *_: Any, **__: Any) -> None:
        """Probes are too frequent to log."""
