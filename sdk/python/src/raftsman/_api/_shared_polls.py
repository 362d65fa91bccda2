"""Merges the polls of a process's idle workers into one request, if they have the same connection settings.

The cluster ends the waits of one process together, so their next polls are due within milliseconds of each other.
"""

import contextlib
import os
import threading
import weakref
from collections.abc import Hashable, Iterator
from dataclasses import dataclass, field
from typing import Any

from ._transport import Response, Transport, long_poll

#: How long, in seconds, a poll waits for those of the other workers.
_LINGER = 0.01
#: The cluster's limit for one request.
_POLLS_MAX = 1_000

_groups: weakref.WeakValueDictionary[Hashable, SharedPolls] = weakref.WeakValueDictionary()
_groups_locks: dict[int, threading.Lock] = {}


@dataclass
class _Batch:
    polls: list[dict[str, Any]] = field(default_factory=list)
    #: The responses by the position of their polls.
    responses: dict[int, Response] = field(default_factory=dict)
    is_full: threading.Event = field(default_factory=threading.Event)
    is_done: threading.Event = field(default_factory=threading.Event)


class SharedPolls:
    """The workers that may share requests. The thread of a batch's first poll sends it."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._members = 0
        self._open: _Batch | None = None

    @staticmethod
    def of(transport: Transport) -> SharedPolls:
        """Returns the object for a transport's settings. A forked process inherits neither the workers nor a held lock."""
        with _groups_locks.setdefault(os.getpid(), threading.Lock()):
            return _groups.setdefault((os.getpid(), transport.router.dialer.settings), SharedPolls())

    @contextlib.contextmanager
    def membership(self) -> Iterator[None]:
        """Counts a worker while it polls."""
        with self._lock:
            self._members += 1
        try:
            yield
        finally:
            with self._lock:
                self._members -= 1

    def send(self, transport: Transport, poll: dict[str, Any]) -> Response | None:
        """Returns the poll's response, or `None` if the caller must send the poll alone, which reports any error."""
        with self._lock:
            batch = self._open = self._open or _Batch()
            position = len(batch.polls)
            batch.polls.append(poll)
            if len(batch.polls) >= min(self._members, _POLLS_MAX):
                self._open = None
                batch.is_full.set()
        if position == 0:
            try:
                self._send_batch(transport, batch)
            finally:
                batch.is_done.set()
        batch.is_done.wait()
        return batch.responses.get(position)

    def _send_batch(self, transport: Transport, batch: _Batch) -> None:
        try:
            batch.is_full.wait(_LINGER)
        finally:
            with self._lock:
                if self._open is batch:
                    self._open = None
        if len(batch.polls) == 1:
            return
        if shared := transport.try_once(long_poll("polls", {"polls": batch.polls}, has_connected=True)):
            for position, result in enumerate(shared.value["results"]):
                if result.get("response"):
                    batch.responses[position] = Response(result["response"], shared.sent_at)
