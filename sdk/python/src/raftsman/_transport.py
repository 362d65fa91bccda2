"""The HTTP transport. It retries each request on the next JobTracker until one responds or the timeout expires."""

from __future__ import annotations

import contextlib
import http.client
import json
import os
import random
import select
import socket
import threading
import time
import urllib.parse
from collections.abc import Iterator
from typing import Any, NamedTuple

from ._access import Access, ConnectionSetupError, Dialer
from .errors import NotApplied, OutcomeUnknown, RaftsmanError, rejection

#: The time, in seconds, that a JobTracker has to respond before the next one is tried.
ATTEMPT_TIMEOUT = 5.0
#: The attempt timeout for long polls, which return within one second. It is short so that a frozen leader is detected quickly.
LONG_POLL_TIMEOUT = 2.5
#: The range of the exponential backoff that applies after every JobTracker has been tried without success.
_BACKOFF_MIN, _BACKOFF_MAX = 0.05, 1.0
#: The upper limit, in seconds, for a delay that a `Retry-After` header requests.
_RETRY_AFTER_MAX = 5.0
#: How long, in seconds, a JobTracker that gave no response is not chosen for being the leader. It may be reachable only for
#: its peers.
_UNREACHABLE_FOR = 300.0
#: The maximum number of idle connections in the pool.
_IDLE_MAX = 16
#: A JobTracker never returns 502, but a proxy in front of it can.
_RETRYABLE_STATUSES = (429, 502, 503, 504)


class Response(NamedTuple):
    """A response body, and the monotonic time at which its request was sent."""

    value: Any
    sent_at: float


class RequestAborted(Exception):
    """The caller aborted the request."""


class Cancellation(threading.Event):
    """An `abort` event that also shuts down the request in flight, so that the calling thread is free at once."""

    def __init__(self) -> None:
        super().__init__()
        self._lock = threading.Lock()
        self._socket: socket.socket | None = None

    def set(self) -> None:
        """Cancels the call."""
        with self._lock:
            super().set()
            if self._socket is not None:
                with contextlib.suppress(OSError):
                    socket.socket.shutdown(self._socket, socket.SHUT_RDWR)  # Bypasses the TLS layer, which the reader is using.

    @contextlib.contextmanager
    def aborting(self, connection: socket.socket) -> Iterator[None]:
        """Shuts the connection down if the call is cancelled during the block."""
        with self._lock:
            if self.is_set():
                raise ConnectionAbortedError("cancelled")
            self._socket = connection
        try:
            yield
        finally:
            with self._lock:
                self._socket = None


class _AttemptFailed(Exception):
    """One attempt failed with a retryable error."""

    def __init__(self, error: RaftsmanError, *, retry_after: float = 0.0) -> None:
        super().__init__(str(error))
        self.error, self.retry_after = error, retry_after


class Transport:
    """A thread-safe connection pool for the JobTrackers of one cluster."""

    def __init__(self, access: Access) -> None:
        self._dialer = Dialer(access)
        self._idle: list[_Connection] = []
        self._lock = threading.Lock()
        self._pid = os.getpid()
        self._current = 0
        self._unreachable_until: dict[str, float] = {}

    @property
    def addresses(self) -> list[str]:
        """The configured JobTracker addresses."""
        return self._dialer.addresses

    def call(
        self,
        method: str,
        path: str,
        body: dict[str, Any] | None = None,
        *,
        timeout: float | None,
        mutates: bool = False,
        request_id: str | None = None,
        attempt_timeout: float = ATTEMPT_TIMEOUT,
        abort: threading.Event | None = None,
    ) -> Response:
        """Sends a request, and retries it until a JobTracker responds. `mutates` marks a request that changes state.

        Raises `Rejected` for a permanent rejection, `NotApplied` or `OutcomeUnknown` when `timeout` expires, and
        `RequestAborted` when `abort` is set. A `timeout` of `None` retries indefinitely.
        """
        abort = abort or threading.Event()
        deadline = float("inf") if timeout is None else time.monotonic() + timeout
        cancellation = abort if isinstance(abort, Cancellation) else None
        request = _Request(method, path, None if body is None else json.dumps(body).encode(), request_id, cancellation)
        maybe_done, backoff, setup_failures = False, _BACKOFF_MIN, 0
        for attempts in range(1, 1 << 62):
            remaining = deadline - time.monotonic()
            index = self._current
            try:
                return self._attempt(index, request, min(max(remaining, 0.001), attempt_timeout))
            except ConnectionSetupError as error:
                setup_failures += 1
                failed = _AttemptFailed(NotApplied(str(error), reason="NO_JOBTRACKER"))
                if setup_failures == len(self.addresses):
                    raise failed.error from None
            except _AttemptFailed as error:
                failed = error
                maybe_done |= mutates and failed.error.maybe_done
            if cancellation and cancellation.is_set():
                raise RequestAborted
            if index == self._current:
                self._current = (index + 1) % len(self.addresses)
            tried_all = attempts % len(self.addresses) == 0
            wait = max(failed.retry_after, backoff * random.uniform(0.5, 1) if tried_all else 0.0)  # noqa: S311
            if time.monotonic() + wait >= deadline:
                raise _timeout_error(failed.error, maybe_done) from None
            if abort.wait(wait):
                raise RequestAborted
            if tried_all:
                backoff, setup_failures = min(2 * backoff, _BACKOFF_MAX), 0
        raise AssertionError("unreachable: the retry loop never ends")

    def close(self) -> None:
        """Closes the idle connections."""
        with self._lock:
            idle, self._idle = self._idle, []
        for connection in idle:
            connection.close()

    def _attempt(self, index: int, request: _Request, timeout: float) -> Response:
        address = self.addresses[index]
        connection = self._connection(address)
        was_open = connection.sock is not None
        sent_at = time.monotonic()
        try:
            response = connection.send_request(request, timeout)
        except (OSError, http.client.HTTPException) as error:
            was_sent = connection.was_sent
            self._unreachable_until[address] = time.monotonic() + _UNREACHABLE_FOR
            connection.close()
            if isinstance(error, ConnectionSetupError):
                raise
            cause = f"{type(error).__name__}: {error}" if str(error) else type(error).__name__
            failure = NotApplied(
                f"no response from {address} ({cause})", reason="NO_JOBTRACKER", retryable=True, maybe_done=was_sent
            )
            raise _AttemptFailed(failure) from None
        if response.status == 401:
            # The token may have been rotated. Each new connection reads it again.
            connection.close()
            self.close()
            if was_open:
                return self._attempt(index, request, timeout)
        self._release(connection)
        value = response.value()
        if response.status < 300 and isinstance(value, dict):
            self._prefer_leader(response.headers.get("x-raftsman-leader"))
            return Response(value, sent_at)
        raise _response_error(response, value)

    def _prefer_leader(self, address: str | None) -> None:
        """Sends later requests straight to the leader that a follower has named, if it has a configured address."""
        if address and address in self.addresses and time.monotonic() >= self._unreachable_until.get(address, 0.0):
            self._current = self.addresses.index(address)

    def _connection(self, address: str) -> _Connection:
        if self._pid != os.getpid():
            # This process is a fork, such as a web server's worker. The pooled connections belong to the parent.
            self._idle, self._lock, self._pid = [], threading.Lock(), os.getpid()
        with self._lock:
            for position in range(len(self._idle) - 1, -1, -1):
                if self._idle[position].address == address:
                    connection = self._idle.pop(position)
                    if connection.is_alive():
                        return connection
                    connection.close()
        return _Connection(address, self._dialer)

    def _release(self, connection: _Connection) -> None:
        if connection.sock is None:
            return
        with self._lock:
            self._idle.append(connection)
            evicted = self._idle.pop(0) if len(self._idle) > _IDLE_MAX else None
        if evicted:
            evicted.close()


class _Request(NamedTuple):
    method: str
    path: str
    body: bytes | None
    request_id: str | None
    cancellation: Cancellation | None


class _HttpResponse(NamedTuple):
    status: int
    text: str
    headers: http.client.HTTPMessage

    def value(self) -> Any:
        """Returns the parsed JSON body, or `None` if the body is not JSON."""
        try:
            return json.loads(self.text)
        except ValueError:
            return None


class _Connection(http.client.HTTPConnection):
    """A connection to one JobTracker."""

    def __init__(self, address: str, dialer: Dialer) -> None:
        super().__init__(address)
        self.address, self._dialer = address, dialer
        self._authorization: str | None = None
        self.was_sent = False

    def connect(self) -> None:
        self._authorization = self._dialer.authorization()
        self.sock = self._dialer.connect(self.address, has_token=self._authorization is not None)

    def send_request(self, request: _Request, timeout: float) -> _HttpResponse:
        self.was_sent = False
        if self.sock is None:
            self.connect()
        self.sock.settimeout(timeout)
        headers = {"Content-Type": "application/json"} if request.body is not None else {}
        if request.request_id:
            headers["Idempotency-Key"] = request.request_id
        if self._authorization:
            headers["Authorization"] = self._authorization
        self.was_sent = True
        with request.cancellation.aborting(self.sock) if request.cancellation else contextlib.nullcontext():
            self.request(request.method, request.path, request.body, headers)
            response = self.getresponse()
            return _HttpResponse(response.status, response.read().decode("utf-8", "replace"), response.headers)

    def is_alive(self) -> bool:
        """Whether the connection is still open. An idle connection becomes readable only when the server closes it."""
        if self.sock is None or self.sock.fileno() < 0:
            return False
        if not hasattr(select, "poll"):
            return not select.select([self.sock], [], [], 0)[0]
        poll = select.poll()  # `select` cannot handle file descriptors above 1,023.
        poll.register(self.sock, select.POLLIN)
        return not poll.poll(0)


def _timeout_error(last: RaftsmanError, maybe_done: bool) -> RaftsmanError:
    kind = OutcomeUnknown if maybe_done else NotApplied
    summary = "request outcome unknown" if maybe_done else "request not applied"
    error = kind(f"{summary}: {last}", retryable=True, maybe_done=maybe_done)
    error.reason = last.reason
    return error


def _response_error(response: _HttpResponse, value: Any) -> Exception:
    """Converts an error response, or a response that is not valid for the API, to an exception."""
    try:
        error = value["error"]
        details = {detail["@type"].rpartition(".")[2]: detail for detail in error.get("details", [])}
        reason, message = details["ErrorInfo"]["reason"], error["message"]
        violations = details.get("BadRequest", {}).get("field_violations", [])
        fields = {item["field"]: item["description"] for item in violations}
    except (KeyError, TypeError, AttributeError):
        # The response came from a proxy or another intermediary.
        reason, fields = "INTERNAL", {}
        message = f"unexpected response with status {response.status}: {response.text.strip()[:200]}"
    maybe_done = response.headers.get("x-raftsman-outcome") != "not-applied"
    if response.status in _RETRYABLE_STATUSES or reason == "STREAM_REPLACED":
        retry_after = response.headers.get("retry-after") or ""
        retryable = NotApplied(message, reason=reason, retryable=True, maybe_done=maybe_done)
        return _AttemptFailed(retryable, retry_after=min(float(retry_after), _RETRY_AFTER_MAX) if retry_after.isdigit() else 0.0)
    if response.status >= 500 or response.status < 300:
        return OutcomeUnknown(message, reason=reason, maybe_done=maybe_done)
    return rejection(reason, message, status=response.status, fields=fields)


def path(*parts: str) -> str:
    """Builds an API path, percent-encoding each segment."""
    return "/v1/" + "/".join(urllib.parse.quote(part, safe="") for part in parts)


def query(**values: Any) -> str:
    """Builds a query string. `None` values are omitted, and a list repeats the parameter for each of its items."""
    present = {name: value for name, value in values.items() if value is not None}
    return "?" + urllib.parse.urlencode(present, doseq=True) if present else ""
