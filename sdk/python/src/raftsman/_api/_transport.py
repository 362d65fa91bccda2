"""The HTTP transport. It retries each request on the next JobTracker until one responds or the timeout expires."""

import os
import threading
import time
import urllib.parse
from typing import Any, NamedTuple

from .._support._ids import process_number
from ..errors import RaftsmanError, Rejected
from ._access import Access, ConnectionSetupError
from ._batching import Batcher
from ._connection import Connection, Timeouts
from ._http import HttpResponse
from ._leader_watch import Attempt
from ._request import Request, Sender
from ._responses import AttemptFailed
from ._routing import LeaderChanged, Retries, Router
from ._shared_waits import SharedWaits
from ._window import REQUESTS_MAX

#: The attempt timeout for long polls, which return within one second. It is short so that a frozen JobTracker is left quickly.
LONG_POLL_TIMEOUT = 2.5
#: The maximum number of idle connections in the pool.
_IDLE_MAX = REQUESTS_MAX
#: How long, in seconds, the connection of an interrupted long poll stays open. A JobTracker that sees its latest poll disconnect
#: ends the session, so the retry must arrive first.
_INTERRUPTED_POLL_LINGER = 2.0


class Response(NamedTuple):
    """A response body, and the monotonic time at which its request was sent."""

    value: Any
    sent_at: float


class RequestAborted(Exception):
    """The caller aborted the request."""


class Transport:
    """A thread-safe connection pool for the JobTrackers of one cluster."""

    def __init__(self, access: Access) -> None:
        self.router = Router(access)
        self._reset()

    def send(self, request: Request, timeout: float | None, abort: threading.Event | None = None) -> Response:
        """Sends a request, and retries it until a JobTracker responds.

        Raises `Rejected` for a permanent rejection, `NotApplied` or `OutcomeUnknown` when `timeout` expires, and
        `RequestAborted` when `abort` is set. A `timeout` of `None` retries indefinitely.
        """
        retries, body = Retries(self.router, request, timeout), request.encode_body()
        while True:
            address, timeouts = retries.next_attempt(body)
            try:
                return self._attempt(address, request, body, timeouts, retries)
            except Rejected as error:
                raise retries.final_error(request, error) from None
            except (ConnectionSetupError, AttemptFailed) as error:
                pauses = retries.pauses_after(error)
            abort = abort or threading.Event()
            if any(map(abort.wait, pauses)):
                raise RequestAborted

    def try_once(self, request: Request) -> Response | None:
        """Makes one attempt, for a caller that has another way to send the content. Returns `None` after any failure."""
        no_retries = threading.Event()
        no_retries.set()
        try:
            return self.send(request, None, no_retries)
        except RaftsmanError, RequestAborted:
            return None

    def fetch(self, request: Request, timeout: float | None) -> dict[str, Any]:
        """Like `send`, for the requests of a client. It returns the body, and merges concurrent submits and waits."""

        def send_alone(request: Request) -> dict[str, Any]:
            value: dict[str, Any] = self.send(request, timeout).value
            return value

        self._reset_after_fork()
        if request.awaits:
            return self._waits.wait(request, request.awaits, send_alone)
        if request.batch_group is None:
            return send_alone(request)
        return self._batcher.submit(request, timeout, self._attempt_submit)

    def close(self) -> None:
        """Closes the idle connections and the subscriptions."""
        self._close_idle()
        if self.router.watch:
            self.router.watch.stop()

    def _attempt_submit(self, request: Request, retries: Retries) -> dict[str, Any]:
        body = request.encode_body()
        address, timeouts = retries.next_attempt(body)
        value: dict[str, Any] = self._attempt(address, request, body, timeouts, retries).value
        return value

    def _attempt(self, address: str, request: Request, body: bytes | None, timeouts: Timeouts, retries: Retries) -> Response:
        connection = self._connection(address)
        was_open = connection.is_open
        sent_at = time.monotonic()
        try:
            response, can_reuse = self._exchange(connection, request, body, timeouts, retries)
        except OSError as error:
            if connection.is_interrupted:
                _close_interrupted(connection, request)
                raise LeaderChanged(address, was_sent=connection.was_sent) from None
            connection.close()
            if isinstance(error, TimeoutError):
                retries.timeouts += 1
                self._close_idle()  # If the server has vanished, they are all dead.
            raise self.router.no_response(address, error, was_sent=connection.was_sent) from None
        is_denied = response.status in (401, 403)
        if can_reuse and not is_denied:
            self._release(connection)
        else:
            connection.close()
        if is_denied:
            self._close_idle()  # The token may have been rotated. Each new connection reads it again.
            if was_open and response.status == 401:
                return self._attempt(address, request, body, timeouts, retries)
        return Response(self.router.parse(request, response), sent_at)

    def _exchange(
        self, connection: Connection, request: Request, body: bytes | None, timeouts: Timeouts, retries: Retries
    ) -> tuple[HttpResponse, bool]:
        watch, attempt = self.router.watch, Attempt(connection.address, retries.news.changes, connection.interrupt)
        connection.on_slow = (lambda: watch.add(attempt)) if watch else None
        connection.deadline = timeouts.deadline
        headers = request.headers(maybe_done=retries.maybe_done)
        try:
            connection.send(request.method, request.target, headers, body, timeouts.idle + timeouts.upload)
            outcome = connection.read_response(timeouts, request.on_slow_download)
        finally:
            if watch and connection.on_slow is None:
                watch.remove(attempt)
            connection.on_slow = None
        if connection.is_interrupted:  # The interruption may have looked like the end of the body.
            raise ConnectionAbortedError
        return outcome

    def _reset(self) -> None:
        self._idle: list[Connection] = []
        self._waits = SharedWaits()
        self._lock, self._batcher, self._pid = threading.Lock(), Batcher(self.router), os.getpid()

    def _reset_after_fork(self) -> None:
        """In a fork, such as a web server's worker, the connections and the waiting submits belong to the parent."""
        if self._pid != os.getpid():
            self._reset()

    def _connection(self, address: str) -> Connection:
        self._reset_after_fork()
        while connection := self._take_idle(address):
            if connection.is_alive():
                return connection
            connection.close()
        return Connection(address, self.router.dialer)

    def _take_idle(self, address: str) -> Connection | None:
        with self._lock:
            for position in range(len(self._idle) - 1, -1, -1):
                if self._idle[position].address == address:
                    return self._idle.pop(position)
        return None

    def _release(self, connection: Connection) -> None:
        with self._lock:
            self._idle.append(connection)
            evicted = self._idle.pop(0) if len(self._idle) > _IDLE_MAX else None
        if evicted:
            evicted.close()

    def _close_idle(self) -> None:
        with self._lock:
            idle, self._idle = self._idle, []
        for connection in idle:
            connection.close()


def _close_interrupted(connection: Connection, request: Request) -> None:
    if request.attempt_timeout != LONG_POLL_TIMEOUT:
        connection.close()
        return
    timer = threading.Timer(_INTERRUPTED_POLL_LINGER, connection.close)
    timer.daemon = True
    timer.start()


def long_poll(route: str, body: dict[str, Any], *, has_connected: bool) -> Request:
    """Returns the poll of a TaskTracker or listener."""
    sender = Sender.CONNECTED if has_connected else Sender.CONNECTING
    number = process_number() if route in ("poll", "polls") else 0
    return Request("POST", f"/v1/{route}", body, attempt_timeout=LONG_POLL_TIMEOUT, sender=sender, process_number=number)


def path(*parts: str) -> str:
    """Builds an API path, percent-encoding each segment."""
    return "/v1/" + "/".join(urllib.parse.quote(part, safe="") for part in parts)


def query(**values: Any) -> str:
    """Builds a query string. `None` values are omitted, and a list repeats the parameter for each of its items."""
    present = {name: value for name, value in values.items() if value is not None}
    return "?" + urllib.parse.urlencode(present, doseq=True) if present else ""
