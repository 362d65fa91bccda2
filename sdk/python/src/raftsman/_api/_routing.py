"""Chooses the JobTracker, the timeout and the delay for each attempt at a request. It performs no I/O."""

import logging
import random
import time
import weakref
from collections.abc import Iterator
from typing import Any

from .._support._throttled_log import ThrottledLog
from ..errors import NotApplied, RaftsmanError, Rejected
from ._access import Access, ConnectionSetupError, Dialer
from ._connection import SLOW_AFTER, Timeouts
from ._http import HttpResponse
from ._leader_watch import LeaderWatch, News
from ._old_servers import UPGRADE_ADVICE
from ._plans import warning_log
from ._request import Request, Sender
from ._responses import AttemptFailed, OldJobTracker, final_error, is_complete, response_error
from ._window import SMALL_BYTES_MAX

#: The range of the exponential backoff that applies after every JobTracker has been tried without success.
_BACKOFF_MIN, _BACKOFF_MAX = 0.05, 1.0
#: A retry needs this many seconds before the deadline. With less it could time out, and turn "not applied" into "unknown".
ATTEMPT_TIME_MIN = 0.05
#: The upper limit, in seconds, for a delay that a `Retry-After` header requests.
_RETRY_AFTER_MAX = 5.0
#: How long, in seconds, a JobTracker that gave no response is not chosen for being the leader. It may be reachable only for
#: its peers.
_UNREACHABLE_FOR = 300.0
#: The extra seconds for a large request. Socket buffers hide its progress, and it may share the link with a full window.
_UPLOAD_TIME = 5.0
#: That time doubles after each timeout of a request, at most this many times.
_UPLOAD_DOUBLINGS_MAX = 4
#: A request's size adds more time. The limit leaves time for a failover within the default deadline.
_UPLOAD_BYTES_PER_SECOND, _TRANSFER_SECONDS_MAX = 128 << 10, 10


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
        self.throttled_log, self.advice_log = ThrottledLog(), ThrottledLog(logging.ERROR)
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
            raise response_error(request, response, value)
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

    def __init__(self, router: Router, request: Request, timeout: float | None, *, maybe_done: bool = False) -> None:
        self._router, self._request = router, request
        limits = [limit for limit in (timeout, request.time_left) if limit is not None]
        self.deadline = time.monotonic() + min(limits, default=float("inf"))
        self._index = self._attempts = self._setup_failures = self._content_failures = 0
        #: The latest error response. It explains a failure better than a last attempt that ran out of time.
        self._last_response: RaftsmanError | None = None
        self.maybe_done, self._backoff = maybe_done, _BACKOFF_MIN
        self.last_error: RaftsmanError | None = None
        #: The number of attempts that have timed out.
        self.timeouts = 0
        #: The news at the start of the latest attempt.
        self.news = router.news

    def next_attempt(self, body: bytes | None) -> tuple[str, Timeouts]:
        """Returns the address and the timeouts of the next attempt."""
        self.news = self._router.read_news()
        self._index, self._attempts = self._router.current, self._attempts + 1
        size, upload = len(body or b""), 0.0
        # A poll gets no extra time, because it must try another connection within the lease.
        if size > SMALL_BYTES_MAX and self._request.target not in ("/v1/poll", "/v1/polls"):
            upload = _UPLOAD_TIME * 2 ** min(self.timeouts, _UPLOAD_DOUBLINGS_MAX)
            upload += min(size // _UPLOAD_BYTES_PER_SECOND, _TRANSFER_SECONDS_MAX)
        return self._router.addresses[self._index], Timeouts(self._request.attempt_timeout, upload, self.deadline)

    def pauses_after(self, error: ConnectionSetupError | AttemptFailed) -> Iterator[float]:
        """Returns the times to sleep before the next attempt. Raises the request's error if there is no next attempt."""
        return self._pauses(error, self._delay_after(error))

    def _pauses(self, error: ConnectionSetupError | AttemptFailed, delay: float) -> Iterator[float]:
        watch = self._router.watch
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

    def final_error(self, request: Request, error: Rejected) -> RaftsmanError:
        """Returns the error for a rejection, which must not hide that an earlier attempt may have taken effect.

        The jobs of a shared request would be sent again, and a proxy knows nothing about that attempt.
        """
        return final_error(error, True) if self.maybe_done and (request.is_shared or error._foreign_status) else error

    def _delay_after(self, error: ConnectionSetupError | AttemptFailed) -> float:
        count = len(self._router.addresses)
        if isinstance(error, ConnectionSetupError):
            self._setup_failures += 1
            error = AttemptFailed(NotApplied(str(error), reason="NO_JOBTRACKER"))
            if self._setup_failures == count and self._request.sender is not Sender.CONNECTED:
                raise error.error from None
        self.maybe_done |= self._request.mutates and error.error.maybe_done
        if error.error.reason == "BUSY" and not self._request.waits_while_busy:
            raise final_error(error.error, self.maybe_done) from None
        if error.error.reason != "NO_JOBTRACKER":
            self._last_response = error.error
        self.last_error = self._last_response or error.error
        if isinstance(error, LeaderChanged):
            self._router.follow(self._router.read_news())
            self._attempts = self._setup_failures = 0
        elif self._index == self._router.current:
            self._router.current = (self._index + 1) % count
        delay = min(error.retry_after, _RETRY_AFTER_MAX)
        if self._attempts and self._attempts % count == 0:
            delay = max(delay, self._backoff * random.uniform(0.5, 1))  # noqa: S311
            self._backoff, self._setup_failures = min(2 * self._backoff, _BACKOFF_MAX), 0
        if time.monotonic() + delay + ATTEMPT_TIME_MIN >= self.deadline:
            raise final_error(self.last_error, self.maybe_done) from None
        if self._request.sender is not Sender.CLIENT:
            self._on_worker_failure(error, delay)
        return delay

    def _on_worker_failure(self, error: AttemptFailed, delay: float) -> None:
        """A worker has no caller who would see the error, so it logs all but the short outage of a leader change."""
        if isinstance(error, OldJobTracker):
            self._router.advice_log.warn("%s, so the request is retried; %s", error, UPGRADE_ADVICE)
        elif error.error.reason == "INTERNAL" or self._backoff == _BACKOFF_MAX:
            self._router.throttled_log.warn("the request for %s failed, retrying: %s", self._request.target, error)
        if self._request.is_splittable and not error.is_outage:
            self._content_failures += 1
            if self._content_failures >= len(self._router.addresses) or error.error._foreign_status == 413:
                raise Undelivered(error, delay) from None
