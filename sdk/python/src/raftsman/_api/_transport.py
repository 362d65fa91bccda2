"""The HTTP transport. It retries each request on the next JobTracker until one responds or the timeout expires."""

from __future__ import annotations

import http.client
import json
import os
import random
import select
import threading
import time
import urllib.parse
from typing import Any, NamedTuple

from ..errors import NotApplied, OutcomeUnknown, RaftsmanError, rejection
from ._access import Access, ConnectionSetupError, Dialer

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


class Request(NamedTuple):
    """An API request. `mutates` marks one that changes state. `time_left` is set for a wait, and limits the client's timeout."""

    method: str
    target: str
    body: dict[str, Any] | None = None
    mutates: bool = False
    request_id: str | None = None
    attempt_timeout: float = ATTEMPT_TIMEOUT
    time_left: float | None = None

    def encode_body(self) -> bytes | None:
        """Returns the body as JSON. Raises `TypeError` or `ValueError` if the request cannot be sent at all."""
        if not isinstance(self.request_id or "", str):
            raise TypeError(f"invalid request_id {self.request_id!r}; use a string")
        if any(character in "\r\n" or character > "\xff" for character in self.request_id or ""):
            raise ValueError(f"invalid request_id {self.request_id!r}; it is an HTTP header, so use printable ASCII")
        return None if self.body is None else json.dumps(self.body).encode()

    def headers(self, authorization: str | None) -> dict[str, str]:
        """Returns the headers, other than those for the host and the length."""
        content_type = None if self.body is None else "application/json"
        headers = {"Content-Type": content_type, "Idempotency-Key": self.request_id, "Authorization": authorization}
        return {name: value for name, value in headers.items() if value}


class AttemptFailed(Exception):
    """One attempt failed with a retryable error."""

    def __init__(self, error: RaftsmanError, *, retry_after: float = 0.0) -> None:
        super().__init__(str(error))
        self.error, self.retry_after = error, retry_after


class Router:
    """Chooses the JobTracker for the next attempt, and interprets the outcome of each attempt. It performs no I/O."""

    def __init__(self, access: Access) -> None:
        self.dialer = Dialer(access)
        self.addresses = self.dialer.addresses
        self.current = 0
        self._unreachable_until: dict[str, float] = {}

    def parse(self, response: HttpResponse) -> dict[str, Any]:
        """Returns the body of a successful response. Raises `AttemptFailed` or a permanent error for any other."""
        value = response.value()
        if response.status >= 300 or not isinstance(value, dict):
            raise _response_error(response, value)
        # Later requests go straight to the leader that a follower has named, if it has a configured address.
        leader = response.headers.get("x-raftsman-leader")
        if leader and leader in self.addresses and time.monotonic() >= self._unreachable_until.get(leader, 0.0):
            self.current = self.addresses.index(leader)
        return value

    def no_response(self, address: str, error: Exception, *, was_sent: bool) -> Exception:
        """Records a failed connection, and returns the exception for the attempt."""
        self._unreachable_until[address] = time.monotonic() + _UNREACHABLE_FOR
        if isinstance(error, ConnectionSetupError):
            return error
        cause = f"{type(error).__name__}: {error}" if str(error) else type(error).__name__
        text = f"no response from {address} ({cause})"
        return AttemptFailed(NotApplied(text, reason="NO_JOBTRACKER", retryable=True, maybe_done=was_sent))


class Retries:
    """The retry policy of one request: round robin, with exponential backoff after each round. It performs no I/O."""

    def __init__(self, router: Router, request: Request, timeout: float | None) -> None:
        self._router, self._request = router, request
        limits = [limit for limit in (timeout, request.time_left) if limit is not None]
        self._deadline = time.monotonic() + min(limits, default=float("inf"))
        self._index = self._attempts = self._setup_failures = 0
        self._maybe_done, self._backoff = False, _BACKOFF_MIN

    def next_attempt(self) -> tuple[str, float]:
        """Returns the address and the timeout of the next attempt."""
        self._index, self._attempts = self._router.current, self._attempts + 1
        remaining = max(self._deadline - time.monotonic(), 0.001)
        return self._router.addresses[self._index], min(remaining, self._request.attempt_timeout)

    def delay_after(self, error: ConnectionSetupError | AttemptFailed) -> float:
        """Returns how long to wait before the next attempt. Raises the request's error if there is none."""
        count = len(self._router.addresses)
        if isinstance(error, ConnectionSetupError):
            self._setup_failures += 1
            error = AttemptFailed(NotApplied(str(error), reason="NO_JOBTRACKER"))
            if self._setup_failures == count:
                raise error.error from None
        self._maybe_done |= self._request.mutates and error.error.maybe_done
        if self._index == self._router.current:
            self._router.current = (self._index + 1) % count
        delay = error.retry_after
        if self._attempts % count == 0:
            delay = max(delay, self._backoff * random.uniform(0.5, 1))  # noqa: S311
            self._backoff, self._setup_failures = min(2 * self._backoff, _BACKOFF_MAX), 0
        if time.monotonic() + delay >= self._deadline:
            raise _timeout_error(error.error, self._maybe_done) from None
        return delay


class Transport:
    """A thread-safe connection pool for the JobTrackers of one cluster."""

    def __init__(self, access: Access) -> None:
        self.router = Router(access)
        self._idle: list[_Connection] = []
        self._lock = threading.Lock()
        self._pid = os.getpid()

    def call(
        self,
        method: str,
        path: str,
        body: dict[str, Any] | None = None,
        *,
        timeout: float | None,
        attempt_timeout: float = ATTEMPT_TIMEOUT,
        abort: threading.Event | None = None,
    ) -> Response:
        """Like `send`, for the requests of a TaskTracker or listener, which need no idempotency key."""
        return self.send(Request(method, path, body, attempt_timeout=attempt_timeout), timeout, abort)

    def send(self, request: Request, timeout: float | None, abort: threading.Event | None = None) -> Response:
        """Sends a request, and retries it until a JobTracker responds.

        Raises `Rejected` for a permanent rejection, `NotApplied` or `OutcomeUnknown` when `timeout` expires, and
        `RequestAborted` when `abort` is set. A `timeout` of `None` retries indefinitely.
        """
        abort = abort or threading.Event()
        retries, body = Retries(self.router, request, timeout), request.encode_body()
        while True:
            address, attempt_timeout = retries.next_attempt()
            try:
                return self._attempt(address, request, body, attempt_timeout)
            except (ConnectionSetupError, AttemptFailed) as error:
                delay = retries.delay_after(error)
            if abort.wait(delay):
                raise RequestAborted

    def close(self) -> None:
        """Closes the idle connections."""
        with self._lock:
            idle, self._idle = self._idle, []
        for connection in idle:
            connection.close()

    def _attempt(self, address: str, request: Request, body: bytes | None, timeout: float) -> Response:
        connection = self._connection(address)
        was_open = connection.sock is not None
        sent_at = time.monotonic()
        try:
            response = connection.send_request(request, body, timeout)
        except (OSError, http.client.HTTPException) as error:
            connection.close()
            raise self.router.no_response(address, error, was_sent=connection.was_sent) from None
        if response.status == 401:
            # The token may have been rotated. Each new connection reads it again.
            connection.close()
            self.close()
            if was_open:
                return self._attempt(address, request, body, timeout)
        self._release(connection)
        return Response(self.router.parse(response), sent_at)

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
        return _Connection(address, self.router.dialer)

    def _release(self, connection: _Connection) -> None:
        if connection.sock is None:
            return
        with self._lock:
            self._idle.append(connection)
            evicted = self._idle.pop(0) if len(self._idle) > _IDLE_MAX else None
        if evicted:
            evicted.close()


class HttpResponse(NamedTuple):
    """A complete response."""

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

    def send_request(self, request: Request, body: bytes | None, timeout: float) -> HttpResponse:
        self.was_sent = False
        if self.sock is None:
            self.connect()
        self.sock.settimeout(timeout)
        self.was_sent = True
        self.request(request.method, request.target, body, request.headers(self._authorization))
        response = self.getresponse()
        return HttpResponse(response.status, response.read().decode("utf-8", "replace"), response.headers)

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


def _response_error(response: HttpResponse, value: Any) -> Exception:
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
        return AttemptFailed(retryable, retry_after=min(float(retry_after), _RETRY_AFTER_MAX) if retry_after.isdigit() else 0.0)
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
