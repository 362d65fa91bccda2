"""The HTTP transport. It retries each request on the next JobTracker until one responds or the timeout expires."""

from __future__ import annotations

import os
import random
import threading
import time
import urllib.parse
import weakref
from collections.abc import Iterator
from typing import Any, NamedTuple

from .._support._throttled_log import ThrottledLog
from ..errors import NotApplied, OutcomeUnknown, RaftsmanError, Rejected
from ._access import Access, ConnectionSetupError, Dialer
from ._batching import Batcher
from ._connection import SLOW_AFTER, Connection
from ._http import HttpResponse
from ._leader_watch import Attempt, LeaderWatch, News
from ._plans import warning_log
from ._request import Request, Sender
from ._responses import AttemptFailed, is_complete, response_error

#: The attempt timeout for long polls, which return within one second. It is short so that a frozen JobTracker is left quickly.
LONG_POLL_TIMEOUT = 2.5
#: The range of the exponential backoff that applies after every JobTracker has been tried without success.
_BACKOFF_MIN, _BACKOFF_MAX = 0.05, 1.0
#: A retry needs this many seconds before the deadline. With less it could time out, and turn "not applied" into "unknown".
_ATTEMPT_TIME_MIN = 0.05
#: The upper limit, in seconds, for a delay that a `Retry-After` header requests.
_RETRY_AFTER_MAX = 5.0
#: How long, in seconds, a JobTracker that gave no response is not chosen for being the leader. It may be reachable only for
#: its peers.
_UNREACHABLE_FOR = 300.0
#: The maximum number of idle connections in the pool.
_IDLE_MAX = 16
#: How long, in seconds, the connection of an interrupted long poll stays open. A JobTracker that sees its latest poll disconnect
#: ends the session, so the retry must arrive first.
_INTERRUPTED_POLL_LINGER = 2.0


class Response(NamedTuple):
    """A response body, and the monotonic time at which its request was sent."""

    value: Any
    sent_at: float


class RequestAborted(Exception):
    """The caller aborted the request."""


class Undelivered(Exception):
    """A splittable request has failed at every address, or was too large for a proxy. It may have taken effect."""

    def __init__(self, failure: AttemptFailed, delay: float) -> None:
        super().__init__(str(failure))
        self.is_too_large, self.delay = failure.error._foreign_status == 413, delay


class LeaderChanged(AttemptFailed):
    """The leader watch interrupted an attempt."""

    def __init__(self, address: str, *, was_sent: bool) -> None:
        text = f"no response from {address} (the leader has changed)"
        super().__init__(NotApplied(text, reason="NO_JOBTRACKER", retryable=True, maybe_done=was_sent))


class Router:
    """Chooses the JobTracker for the next attempt, and interprets the outcome of each attempt. It never blocks."""

    def __init__(self, access: Access) -> None:
        self.dialer = Dialer(access)
        self.addresses = self.dialer.addresses
        self.current = 0
        self.throttled_log = ThrottledLog()
        #: With one address, such as that of a load balancer, there is no other JobTracker to ask or to move to.
        self.watch = LeaderWatch(self.dialer) if len(set(self.addresses)) > 1 else None
        #: The latest news that `current` reflects.
        self.news = self.watch.news if self.watch else News()
        self._unreachable_until: dict[str, float] = {}
        if self.watch:
            weakref.finalize(self, self.watch.stop).atexit = False  # Many programs never close their clients.

    def read_news(self) -> News:
        """Moves to a leader that the watch has found since the last call, and returns the latest news."""
        previous, news = self.news, self.watch.news if self.watch else self.news
        if news is not previous:
            if news.is_leader_reachable:
                self._unreachable_until.pop(news.leader, None)
            if news.changes != previous.changes or self.addresses[self.current] in news.silent:
                self.follow(news)
            else:
                self._move_to_leader(news.leader)
            self.news = news
        return news

    def follow(self, news: News) -> None:
        """Moves to the reported leader or, if its address is unusable, to the JobTracker that knows it."""
        if not self._move_to_leader(news.leader):
            self.current = self.addresses.index(news.reporter)

    def parse(self, request: Request, response: HttpResponse) -> dict[str, Any]:
        """Returns the body of a successful response. Raises `AttemptFailed` or a permanent error for any other."""
        value = response.value()
        if response.status >= 300 or not isinstance(value, dict) or not is_complete(request, value):
            raise response_error(request.sender, response, value)
        if request.mutates:
            warning_log.add(value)
        # Later requests go straight to the leader that a follower has named, if it has a configured address.
        self._move_to_leader(response.headers.get("x-raftsman-leader", ""))
        return value

    def no_response(self, address: str, error: Exception, *, was_sent: bool) -> Exception:
        """Records a failed connection, and returns the exception for the attempt."""
        self._unreachable_until[address] = time.monotonic() + _UNREACHABLE_FOR
        if isinstance(error, ConnectionSetupError):
            return error
        cause = f"{type(error).__name__}: {error}" if str(error) else type(error).__name__
        text = f"no response from {address} ({cause})"
        failure = NotApplied(text, reason="NO_JOBTRACKER", retryable=True, maybe_done=was_sent)
        return AttemptFailed(failure, is_outage=not was_sent)

    def _move_to_leader(self, leader: str) -> bool:
        is_usable = leader in self.addresses and time.monotonic() >= self._unreachable_until.get(leader, 0.0)
        if is_usable:
            self.current = self.addresses.index(leader)
        return is_usable


class Retries:
    """The retry policy of one request: round robin, with exponential backoff after each round. It never blocks."""

    def __init__(self, router: Router, request: Request, timeout: float | None) -> None:
        self._router, self._request = router, request
        limits = [limit for limit in (timeout, request.time_left) if limit is not None]
        self.deadline = time.monotonic() + min(limits, default=float("inf"))
        self._index = self._attempts = self._setup_failures = self._content_failures = 0
        #: The latest error response. It explains a failure better than a last attempt that ran out of time.
        self._last_response: RaftsmanError | None = None
        self._maybe_done, self._backoff = request.was_sent, _BACKOFF_MIN
        #: The news at the start of the latest attempt.
        self.news = router.news

    def next_attempt(self) -> tuple[str, float]:
        """Returns the address and the timeout of the next attempt."""
        self.news = self._router.read_news()
        self._index, self._attempts = self._router.current, self._attempts + 1
        remaining = max(self.deadline - time.monotonic(), 0.001)
        return self._router.addresses[self._index], min(remaining, self._request.attempt_timeout)

    def pauses_after(self, error: ConnectionSetupError | AttemptFailed) -> Iterator[float]:
        """Yields the times to sleep before the next attempt. Raises the request's error if there is no next attempt."""
        delay, watch = self._delay_after(error), self._router.watch
        is_busy = isinstance(error, AttemptFailed) and error.error.reason == "BUSY"
        # A new leader ends the wait, unless the cluster has asked for less load.
        if watch and not is_busy and delay > SLOW_AFTER:
            watch.start()
            end = time.monotonic() + delay
            while delay > SLOW_AFTER and watch.news is self.news:
                yield SLOW_AFTER
                delay = end - time.monotonic()
            delay = max(delay, 0.0) if watch.news is self.news else 0.0
        yield delay

    def final_error(self, error: Rejected) -> RaftsmanError:
        """Returns the error for a rejection, which must not hide that an earlier attempt may have taken effect.

        The jobs of a shared request would be sent again, and a proxy knows nothing about that attempt.
        """
        return _final_error(error, True) if self._maybe_done and (self._request.is_shared or error._foreign_status) else error

    def _delay_after(self, error: ConnectionSetupError | AttemptFailed) -> float:
        count = len(self._router.addresses)
        if isinstance(error, ConnectionSetupError):
            self._setup_failures += 1
            error = AttemptFailed(NotApplied(str(error), reason="NO_JOBTRACKER"))
            if self._setup_failures == count and self._request.sender is not Sender.CONNECTED:
                raise error.error from None
        self._maybe_done |= self._request.mutates and error.error.maybe_done
        if self._request.is_shared and error.error.reason == "BUSY" and not self._maybe_done:
            raise error.error from None  # A quota may have room for some of the jobs.
        if error.error.reason == "BUSY" and not self._request.waits_while_busy:
            raise _final_error(error.error, self._maybe_done) from None
        if error.error.reason != "NO_JOBTRACKER":
            self._last_response = error.error
        if isinstance(error, LeaderChanged):
            self._router.follow(self._router.read_news())
            self._attempts = self._setup_failures = 0
        elif self._index == self._router.current:
            self._router.current = (self._index + 1) % count
        delay = min(error.retry_after, _RETRY_AFTER_MAX)
        if self._attempts and self._attempts % count == 0:
            delay = max(delay, self._backoff * random.uniform(0.5, 1))  # noqa: S311
            self._backoff, self._setup_failures = min(2 * self._backoff, _BACKOFF_MAX), 0
        if time.monotonic() + delay + _ATTEMPT_TIME_MIN >= self.deadline:
            raise _final_error(self._last_response or error.error, self._maybe_done) from None
        if self._request.sender is not Sender.CLIENT:
            self._on_worker_failure(error, delay)
        return delay

    def _on_worker_failure(self, error: AttemptFailed, delay: float) -> None:
        """A worker has no caller who would see the error, so it logs all but the short outage of a leader change."""
        if error.error.reason == "INTERNAL" or self._backoff == _BACKOFF_MAX:
            self._router.throttled_log.warn("the request for %s failed, retrying: %s", self._request.target, error)
        if self._request.is_splittable and not error.is_outage:
            self._content_failures += 1
            if self._content_failures >= len(self._router.addresses) or error.error._foreign_status == 413:
                raise Undelivered(error, delay) from None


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
            address, attempt_timeout = retries.next_attempt()
            try:
                return self._attempt(address, request, body, attempt_timeout, retries)
            except Rejected as error:
                raise retries.final_error(error) from None
            except (ConnectionSetupError, AttemptFailed) as error:
                pauses = retries.pauses_after(error)
            abort = abort or threading.Event()
            if any(map(abort.wait, pauses)):
                raise RequestAborted

    def fetch(self, request: Request, timeout: float | None) -> dict[str, Any]:
        """Like `send`, for the requests of a client. It returns the body, and batches concurrent submits."""
        if request.batch_group is None:
            return self._fetch_alone(request, timeout)
        self._reset_after_fork()
        return self._batcher.submit(request, timeout, self._fetch_alone)

    def close(self) -> None:
        """Closes the idle connections and the subscriptions."""
        self._close_idle()
        if self.router.watch:
            self.router.watch.stop()

    def _fetch_alone(self, request: Request, timeout: float | None) -> dict[str, Any]:
        value: dict[str, Any] = self.send(request, timeout).value
        return value

    def _attempt(self, address: str, request: Request, body: bytes | None, timeout: float, retries: Retries) -> Response:
        connection = self._connection(address)
        was_open = connection.is_open
        sent_at = time.monotonic()
        try:
            response, can_reuse = self._exchange(connection, request, body, timeout, retries)
        except OSError as error:
            if connection.is_interrupted:
                _close_interrupted(connection, request)
                raise LeaderChanged(address, was_sent=connection.was_sent) from None
            connection.close()
            raise self.router.no_response(address, error, was_sent=connection.was_sent) from None
        is_denied = response.status in (401, 403)
        if can_reuse and not is_denied:
            self._release(connection)
        else:
            connection.close()
        if is_denied:
            self._close_idle()  # The token may have been rotated. Each new connection reads it again.
            if was_open and response.status == 401:
                return self._attempt(address, request, body, timeout, retries)
        return Response(self.router.parse(request, response), sent_at)

    def _exchange(
        self, connection: Connection, request: Request, body: bytes | None, timeout: float, retries: Retries
    ) -> tuple[HttpResponse, bool]:
        watch, attempt = self.router.watch, Attempt(connection.address, retries.news.changes, connection.interrupt)
        connection.on_slow = (lambda: watch.add(attempt)) if watch else None
        try:
            connection.send(request.method, request.target, request.headers(), body, timeout)
            outcome = connection.read_response(timeout, retries.deadline)
        finally:
            if watch and connection.on_slow is None:
                watch.remove(attempt)
            connection.on_slow = None
        if connection.is_interrupted:  # The interruption may have looked like the end of the body.
            raise ConnectionAbortedError
        return outcome

    def _reset(self) -> None:
        self._idle: list[Connection] = []
        self._lock, self._batcher, self._pid = threading.Lock(), Batcher(), os.getpid()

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


def _final_error(last: RaftsmanError, maybe_done: bool) -> RaftsmanError:
    kind = OutcomeUnknown if maybe_done else NotApplied
    summary = "request outcome unknown" if maybe_done else "request not applied"
    error = kind(f"{summary}: {last}", retryable=True, maybe_done=maybe_done)
    error.reason = last.reason
    return error


def long_poll(route: str, body: dict[str, Any], *, has_connected: bool) -> Request:
    """Returns the poll of a TaskTracker or listener."""
    sender = Sender.CONNECTED if has_connected else Sender.CONNECTING
    return Request("POST", f"/v1/{route}", body, attempt_timeout=LONG_POLL_TIMEOUT, sender=sender)


def path(*parts: str) -> str:
    """Builds an API path, percent-encoding each segment."""
    return "/v1/" + "/".join(urllib.parse.quote(part, safe="") for part in parts)


def query(**values: Any) -> str:
    """Builds a query string. `None` values are omitted, and a list repeats the parameter for each of its items."""
    present = {name: value for name, value in values.items() if value is not None}
    return "?" + urllib.parse.urlencode(present, doseq=True) if present else ""
