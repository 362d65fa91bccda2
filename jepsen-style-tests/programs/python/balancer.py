"""A load balancer that sends each request to the next JobTracker, and records the JobTrackers' answers to results.

From SIGUSR1 until SIGUSR2, it also loses responses and delays requests. A request that it has given up still reaches its
JobTracker, and that answer is recorded too.
"""

import argparse
import collections
import contextlib
import http.client
import itertools
import json
import queue
import random
import signal
import ssl
import threading
import time
from collections.abc import Mapping
from concurrent.futures import Future
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

from records import Recorder

#: The seconds after which a request gets a 504. A poll has the limit of the manual's nginx configuration.
POLL_TIMEOUT, TIMEOUT = 2.0, 1.0
#: How long, in seconds, a JobTracker's response is awaited for the record. This outlasts every pause.
UPSTREAM_TIMEOUT = 30.0
#: A paused JobTracker completes no handshake, so only an open connection can deliver a request while it still thinks it leads.
IDLE_CONNECTIONS = 32
#: While the fault lasts, this fraction of the requests loses its response, and the same fraction is delayed.
FAULT_RATE = 0.08
#: The longest delay, in seconds. It exceeds both timeouts, so that a retry can overtake its first attempt.
DELAY_MAX = 3.0
HOP_HEADERS = ("connection", "content-length", "host", "transfer-encoding")


@dataclass
class Request:
    method: str
    path: str
    headers: dict[str, str]
    body: bytes


@dataclass
class Response:
    status: int
    headers: dict[str, str]
    body: bytes = b""


class Upstream:
    """One JobTracker and the idle connections to it."""

    def __init__(self, address: str, tls: ssl.SSLContext | None) -> None:
        self.address, self._tls = address, tls
        self._idle: queue.SimpleQueue[http.client.HTTPConnection] = queue.SimpleQueue()
        threading.Thread(target=self._keep_connections_open, daemon=True).start()

    def send(self, request: Request) -> Response:
        try:
            connection = self._idle.get(timeout=TIMEOUT)
            connection.request(request.method, request.path, request.body, request.headers)
            received = connection.getresponse()
            response = Response(received.status, end_to_end(dict(received.headers)), received.read())
        except queue.Empty, OSError, http.client.HTTPException:
            return Response(502, {})
        self._idle.put(connection)
        return response

    def _keep_connections_open(self) -> None:
        while True:
            with contextlib.suppress(OSError):
                while self._idle.qsize() < IDLE_CONNECTIONS:
                    self._idle.put(self._connect())
            time.sleep(0.1)

    def _connect(self) -> http.client.HTTPConnection:
        connection = (
            http.client.HTTPSConnection(self.address, timeout=UPSTREAM_TIMEOUT, context=self._tls)
            if self._tls
            else http.client.HTTPConnection(self.address, timeout=UPSTREAM_TIMEOUT)
        )
        connection.connect()
        return connection


class Balancer:
    def __init__(self, upstreams: list[Upstream], answers: Recorder, seed: int) -> None:
        self.is_faulty = False
        self._upstreams, self._answers, self._random = upstreams, answers, random.Random(seed)
        # Each sender's polls and results take their own turns, so that no other traffic can keep them on one JobTracker.
        self._turns: dict[tuple[str, str], itertools.count[int]] = collections.defaultdict(itertools.count)

    def forward(self, sender: str, request: Request) -> Response:
        turn = next(self._turns[sender, request.path if request.method == "POST" else ""])
        upstream = self._upstreams[turn % len(self._upstreams)]
        delay = self._random.uniform(0, DELAY_MAX) if self._has_fault() else 0.0
        response: Future[Response] = Future()
        threading.Thread(target=lambda: response.set_result(self._send(upstream, request, delay)), daemon=True).start()
        try:
            received = response.result(POLL_TIMEOUT if request.path.startswith("/v1/poll") else TIMEOUT)
        except TimeoutError:
            return Response(504, {})
        return Response(502, {}) if self._has_fault() else received

    def _has_fault(self) -> bool:
        return self.is_faulty and self._random.random() < FAULT_RATE

    def _send(self, upstream: Upstream, request: Request, delay: float) -> Response:
        time.sleep(delay)
        response = upstream.send(request)
        if request.path == "/v1/complete" and response.status == 200:
            tracker = json.loads(request.body)["identity"]
            for answer in json.loads(response.body).get("answers", []):
                execution, outcome = int(answer["execution"]), answer["outcome"]
                self._answers.append(tracker=tracker, node=upstream.address, execution=execution, outcome=outcome)
        return response


class Server(ThreadingHTTPServer):
    request_queue_size = 256
    balancer: Balancer


class Handler(BaseHTTPRequestHandler):
    protocol_version, wbufsize, disable_nagle_algorithm = "HTTP/1.1", -1, True
    server: Server

    def handle(self) -> None:
        # An SDK closes the connection of a request that it no longer needs.
        with contextlib.suppress(OSError):
            super().handle()

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers.get("content-length", 0)))
        request = Request(self.command, self.path, end_to_end(dict(self.headers)), body)
        response = self.server.balancer.forward(self.client_address[0], request)
        self.send_response_only(response.status)
        for name, value in {**response.headers, "content-length": str(len(response.body))}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(response.body)

    def do_GET(self) -> None:
        self.do_POST()


def end_to_end(headers: Mapping[str, Any]) -> dict[str, str]:
    return {name: value for name, value in headers.items() if name.lower() not in HOP_HEADERS}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    for flag in ("--addresses", "--answers"):
        parser.add_argument(flag, required=True)
    for flag in ("--port", "--seed"):
        parser.add_argument(flag, required=True, type=int)
    parser.add_argument("--tls", nargs=3, metavar=("CA", "CERTIFICATE", "KEY"))
    arguments = parser.parse_args()
    server, upstream_tls = Server(("", arguments.port), Handler), None
    if arguments.tls:
        ca, certificate, key = arguments.tls
        upstream_tls, tls = ssl.create_default_context(cafile=ca), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(certificate, key)
        server.socket = tls.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
    upstreams = [Upstream(address, upstream_tls) for address in arguments.addresses.split(",")]
    server.balancer = Balancer(upstreams, Recorder(Path(arguments.answers)), arguments.seed)
    for number in (signal.SIGUSR1, signal.SIGUSR2):
        signal.signal(number, lambda received, _: setattr(server.balancer, "is_faulty", received == signal.SIGUSR1))
    server.serve_forever()


if __name__ == "__main__":
    main()
