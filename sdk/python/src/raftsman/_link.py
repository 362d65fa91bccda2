"""Calls to the cluster: each is repeated at the next JobTracker until one answers, or until the caller's time is up."""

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

from ._access import Access, Dialer, NotAsItMustBe
from .errors import NotDone, OutcomeUnknown, RaftsmanError, refusal

#: How long a JobTracker may take to answer before the next one is asked.
ANSWER_WITHIN = 5.0
#: The same for calls that are answered after a second if there is no news: a leader that is frozen is soon replaced.
NEWS_WITHIN = 2.5
#: Pauses after all JobTrackers were asked in vain.
_PAUSE_MIN, _PAUSE_MAX = 0.05, 1.0
#: Whoever is asked to come again in an hour looks earlier.
_RETRY_AFTER_MAX = 5.0
#: Connections that wait for their next use; more are closed.
_IDLE_MAX = 16
#: No JobTracker answers 502, but what stands before some does.
_REPEAT = (429, 502, 503, 504)


class Told(NamedTuple):
    """An answer, and when the call that it answers was sent, by the monotonic clock."""

    value: Any
    sent: float


class GivenUp(Exception):
    """The caller does not want the answer any more."""


class Cancellation(threading.Event):
    """A `given_up` event that also aborts the request in flight, so that the calling thread is free at once."""

    def __init__(self) -> None:
        super().__init__()
        self._guard = threading.Lock()
        self._socket: socket.socket | None = None

    def set(self) -> None:
        """Cancels the call."""
        with self._guard:
            super().set()
            if self._socket is not None:
                with contextlib.suppress(OSError):
                    socket.socket.shutdown(self._socket, socket.SHUT_RDWR)  # Below TLS, which the reader is using.

    @contextlib.contextmanager
    def aborting(self, connection: socket.socket) -> Iterator[None]:
        """Shuts the connection down if the call is cancelled during the block."""
        with self._guard:
            if self.is_set():
                raise ConnectionAbortedError("cancelled")
            self._socket = connection
        try:
            yield
        finally:
            with self._guard:
                self._socket = None


class _Failed(Exception):
    """One try without an answer that counts."""

    def __init__(self, error: RaftsmanError, *, after: float = 0.0) -> None:
        super().__init__(str(error))
        self.error, self.after = error, after


class Link:
    """The JobTrackers of one cluster. Any number of threads may use it."""

    def __init__(self, access: Access) -> None:
        self._dialer = Dialer(access)
        self._idle: list[_Connection] = []
        self._lock = threading.Lock()
        self._process = os.getpid()
        self._turn = 0

    @property
    def addresses(self) -> list[str]:
        """Those that were given."""
        return self._dialer.addresses

    def call(
        self,
        method: str,
        path: str,
        body: dict[str, Any] | None = None,
        *,
        patience: float | None,
        changes: bool = False,
        request_id: str | None = None,
        answer_within: float = ANSWER_WITHIN,
        given_up: threading.Event | None = None,
    ) -> Told:
        """Asks until there is an answer. `changes` is whether the call does something.

        Raises a `Refused` for a final no, `NotDone` or `OutcomeUnknown` when the patience is over, and `GivenUp`.
        """
        given_up = given_up or threading.Event()
        until = float("inf") if patience is None else time.monotonic() + patience
        cancellation = given_up if isinstance(given_up, Cancellation) else None
        request = _Request(method, path, None if body is None else json.dumps(body).encode(), request_id, cancellation)
        maybe_done, pause, hopeless = False, _PAUSE_MIN, 0
        for tries in range(1, 1 << 62):
            left = until - time.monotonic()
            turn = self._turn
            try:
                return self._once(turn, request, min(max(left, 0.001), answer_within))
            except NotAsItMustBe as error:
                hopeless += 1
                failed = _Failed(NotDone(str(error), reason="NO_JOBTRACKER"))
                if hopeless == len(self.addresses):
                    raise failed.error from None
            except _Failed as error:
                failed = error
                maybe_done |= changes and failed.error.maybe_done
            if cancellation and cancellation.is_set():
                raise GivenUp
            if turn == self._turn:
                self._turn = (turn + 1) % len(self.addresses)
            asked_all = tries % len(self.addresses) == 0
            wait = max(failed.after, pause * random.uniform(0.5, 1) if asked_all else 0.0)  # noqa: S311
            if time.monotonic() + wait >= until:
                raise _over(failed.error, maybe_done) from None
            if given_up.wait(wait):
                raise GivenUp
            if asked_all:
                pause, hopeless = min(2 * pause, _PAUSE_MAX), 0
        raise AssertionError("it goes on for ever")

    def close(self) -> None:
        """Closes what is not in use."""
        with self._lock:
            idle, self._idle = self._idle, []
        for connection in idle:
            connection.close()

    def _once(self, turn: int, request: _Request, timeout: float) -> Told:
        address = self.addresses[turn]
        connection = self._connection(address)
        was_open = connection.sock is not None
        sent = time.monotonic()
        try:
            answer = connection.ask(request, timeout)
        except (OSError, http.client.HTTPException) as error:
            was_sent = connection.was_sent
            connection.close()
            if isinstance(error, NotAsItMustBe):
                raise
            why = f"{type(error).__name__}: {error}" if str(error) else type(error).__name__
            lost = NotDone(f"no answer from {address} ({why})", reason="NO_JOBTRACKER", retryable=True, maybe_done=was_sent)
            raise _Failed(lost) from None
        if answer.status == 401:
            # The token is read with each new connection, and may be another one by now.
            connection.close()
            self.close()
            if was_open:
                return self._once(turn, request, timeout)
        self._keep(connection)
        value = answer.value()
        if answer.status < 300 and isinstance(value, dict):
            return Told(value, sent)
        raise _no(answer, value)

    def _connection(self, address: str) -> _Connection:
        if self._process != os.getpid():
            # This is a fork, as web servers make them: the connections are those of the process before.
            self._idle, self._lock, self._process = [], threading.Lock(), os.getpid()
        with self._lock:
            for at in range(len(self._idle) - 1, -1, -1):
                if self._idle[at].address == address:
                    connection = self._idle.pop(at)
                    if connection.is_alive():
                        return connection
                    connection.close()
        return _Connection(address, self._dialer)

    def _keep(self, connection: _Connection) -> None:
        if connection.sock is None:
            return
        with self._lock:
            self._idle.append(connection)
            too_many = self._idle.pop(0) if len(self._idle) > _IDLE_MAX else None
        if too_many:
            too_many.close()


class _Request(NamedTuple):
    method: str
    path: str
    body: bytes | None
    request_id: str | None
    cancellation: Cancellation | None


class _Answer(NamedTuple):
    status: int
    text: str
    headers: http.client.HTTPMessage

    def value(self) -> Any:
        """Its JSON, if it is that."""
        try:
            return json.loads(self.text)
        except ValueError:
            return None


class _Connection(http.client.HTTPConnection):
    """A connection to one JobTracker."""

    def __init__(self, address: str, dialer: Dialer) -> None:
        super().__init__(address)
        self.address, self._dialer = address, dialer
        self._bearer: str | None = None
        self.was_sent = False

    def connect(self) -> None:
        self._bearer = self._dialer.bearer()
        self.sock = self._dialer.connect(self.address, secret=self._bearer is not None)

    def ask(self, request: _Request, timeout: float) -> _Answer:
        self.was_sent = False
        if self.sock is None:
            self.connect()
        self.sock.settimeout(timeout)
        headers = {"Content-Type": "application/json"} if request.body is not None else {}
        if request.request_id:
            headers["Idempotency-Key"] = request.request_id
        if self._bearer:
            headers["Authorization"] = self._bearer
        self.was_sent = True
        with request.cancellation.aborting(self.sock) if request.cancellation else contextlib.nullcontext():
            self.request(request.method, request.path, request.body, headers)
            answer = self.getresponse()
            return _Answer(answer.status, answer.read().decode("utf-8", "replace"), answer.headers)

    def is_alive(self) -> bool:
        """Whether the other side has not hung up meanwhile; it has nothing else to say."""
        if self.sock is None or self.sock.fileno() < 0:
            return False
        if not hasattr(select, "poll"):
            return not select.select([self.sock], [], [], 0)[0]
        poll = select.poll()  # `select` knows no file above 1,023.
        poll.register(self.sock, select.POLLIN)
        return not poll.poll(0)


def _over(last: RaftsmanError, maybe_done: bool) -> RaftsmanError:
    kind = OutcomeUnknown if maybe_done else NotDone
    before = "it is not known whether it was done" if maybe_done else "nothing was done"
    error = kind(f"{before}: {last}", retryable=True, maybe_done=maybe_done)
    error.reason = last.reason
    return error


def _no(answer: _Answer, value: Any) -> Exception:
    """What an answer means that is none."""
    try:
        error = value["error"]
        details = {detail["@type"].rpartition(".")[2]: detail for detail in error.get("details", [])}
        reason, message = details["ErrorInfo"]["reason"], error["message"]
        wrong = details.get("BadRequest", {}).get("field_violations", [])
        fields = {one["field"]: one["description"] for one in wrong}
    except (KeyError, TypeError, AttributeError):
        # Something between here and the cluster answered.
        reason, fields = "INTERNAL", {}
        message = f"status {answer.status}, which is no answer of the API: {answer.text.strip()[:200]}"
    applied = answer.headers.get("x-raftsman-outcome") != "not-applied"
    if answer.status in _REPEAT or reason == "STREAM_REPLACED":
        after = answer.headers.get("retry-after") or ""
        again = NotDone(message, reason=reason, retryable=True, maybe_done=applied)
        return _Failed(again, after=min(float(after), _RETRY_AFTER_MAX) if after.isdigit() else 0.0)
    if answer.status >= 500 or answer.status < 300:
        return OutcomeUnknown(message, reason=reason, maybe_done=applied)
    return refusal(reason, message, status=answer.status, fields=fields)


def path(*parts: str) -> str:
    """A path of the API, each part as it is."""
    return "/v1/" + "/".join(urllib.parse.quote(part, safe="") for part in parts)


def query(**values: Any) -> str:
    """What stands behind a path; what is `None` is left out, and a list is there once for each of its values."""
    given = {name: value for name, value in values.items() if value is not None}
    return "?" + urllib.parse.urlencode(given, doseq=True) if given else ""
