"""The checkpoint calls of one execution that have not returned, and the pauses with which other code waits for them.

A pause is a generator of delays, so that threads and async jobs share it. An async job must not pause in a thread, because the
calls that it waits for need the same few threads to store their results.
"""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import Generator, Iterator
from datetime import datetime
from typing import Any, Callable, NamedTuple

from .._encoding._time_format import Duration, format_duration, format_timestamp

#: How often, in seconds, a pause checks its condition.
TICK = 0.01
#: How long, in seconds, the branch of a call that has ended may continue before a wait does. It can fail the job or win a race.
_HEAD_START = 0.05
#: The limits, in seconds, of the pause for one `once` and for open receives. They end a deadlock.
_ONCE_PAUSE_MAX, _RECEIVE_PAUSE_MAX = 600.0, 1.0
RACE_ADVICE = "a run has one wait at a time, so to race a signal against a timer, use receive with a timeout"


class Wait(NamedTuple):
    """A call that may park the run. A snooze has neither a name nor a kind."""

    name: str
    kind: str
    operation: dict[str, Any]

    @staticmethod
    def lasting(name: str, duration: Duration) -> Wait:
        return Wait(name, "WAIT", {"wait": _format_wait(duration)})

    @staticmethod
    def until(name: str, end: datetime) -> Wait:
        return Wait(name, "WAIT", {"wait_until": format_timestamp(end)})

    @staticmethod
    def receive(name: str | None, signal: str, timeout: Duration | None) -> Wait:
        limit = {} if timeout is None else {"timeout": _format_wait(timeout)}
        return Wait(name or signal, "SIGNAL", {"receive": {"signal": signal, **limit}})

    @staticmethod
    def snooze(delay: Duration) -> Wait:
        return Wait("", "", {"snooze": _format_wait(delay)})


class OpenCalls:
    """It has no lock, so an event loop can use it during a request."""

    def __init__(self, log: Callable[[str, str], None]) -> None:
        #: The thread of each `once` that has started its function, by name.
        self.onces: dict[str, int] = {}
        self._waits: list[str] = []
        self._log = log
        self._has_warned = self._has_timer_ended = self._has_cancelled_receive = False

    @contextlib.contextmanager
    def waiting(self, kind: str) -> Iterator[None]:
        """Surrounds a `Wait` of this kind."""
        self._waits.append(kind)
        try:
            if len(self._waits) > 1 and not self._has_warned:
                self._has_warned = True
                self._log("WARN", f"the run has concurrent waits; {RACE_ADVICE}; to race two signals, give them one name")
            yield
            self._has_timer_ended |= kind == "WAIT"
        except asyncio.CancelledError:
            self._has_cancelled_receive |= kind == "SIGNAL" and self._has_timer_ended
            raise
        finally:
            self._waits.remove(kind)

    @property
    def has_receive_lost(self) -> bool:
        """Whether a job that returns now has preferred a timer to a signal, which may have arrived first."""
        return self._has_cancelled_receive or (self._has_timer_ended and "SIGNAL" in self._waits)

    def pause_for_once(self, name: str, on_deadlock: Callable[[], None]) -> Iterator[float]:
        """Lasts until the `once` has ended."""
        if not (yield from pause_while(lambda: name in self.onces, _ONCE_PAUSE_MAX)):
            on_deadlock()
        yield _HEAD_START

    def pause_for_receives(self) -> Iterator[float]:
        """Holds back a timer that is over, so that a signal that arrived in the meantime comes first."""
        if "SIGNAL" in self._waits:
            yield from pause_while(lambda: "SIGNAL" in self._waits, _RECEIVE_PAUSE_MAX)
            yield _HEAD_START


def pause_while(condition: Callable[[], object], seconds_max: float) -> Generator[float, None, bool]:
    """Returns whether the condition became false in time."""
    deadline = time.monotonic() + seconds_max
    while condition():
        if time.monotonic() >= deadline:
            return False
        yield TICK
    return True


def sleep(pause: Iterator[float]) -> None:
    """Blocks the thread until the pause is over."""
    for delay in pause:
        time.sleep(delay)


async def sleep_async(pause: Iterator[float]) -> None:
    """Like `sleep`, for an event loop."""
    for delay in pause:
        await asyncio.sleep(delay)


def _format_wait(duration: Duration) -> str:
    text = format_duration(duration)
    return "0ms" if text.startswith("-") else text
