"""One execution: runs the function of a job, and stops it on request: first by a flag, then by `Stopped`, then by `Killed`."""

from __future__ import annotations

import asyncio
import ctypes
import enum
import logging
import threading
import time
from typing import Any, Callable

from . import _django, _function
from ._function import Function
from ._journal import Journal, current
from ._spans import now
from .context import JobContext, Killed, Stopped

logger = logging.getLogger("raftsman")


class Cause(enum.Enum):
    """Why an execution is told to stop."""

    TERMINATED = "terminated"
    TIMED_OUT = "ran longer than its run timeout"
    CUT_OFF = "stopped: the tasktracker was cut off from the cluster"
    DRAINING = "stopped: the tasktracker is draining"


class Execution:
    """An execution from its begin to what is told of it."""

    def __init__(self, told: dict[str, Any], function: Function, journal: Journal, limits: tuple[int, int]) -> None:
        self.id: str = told["execution"]
        self.run_id: str = told.get("run_id", "")
        self.job = JobContext(told, journal)
        self.journal = journal
        self.cause: Cause | None = None
        #: When it is told to stop since its time is up, and when it is made to.
        self.timeout_at = self.kill_at = float("inf")
        #: Either its result is told, or it is given back while it runs.
        self.has_ended = self.is_abandoned = False
        #: It has outlived its run timeout for so long that it no longer counts against the slots.
        self.is_blocked = False
        self._grace, self._began = float("inf"), now()
        self._function, self._limits = function, limits
        self._gate = threading.Lock()
        self._thread: int | None = None
        self._task: tuple[asyncio.AbstractEventLoop, asyncio.Task[Any]] | None = None
        self._interrupted = False

    def run(self, ended: Callable[[Execution, dict[str, Any]], None]) -> None:
        """Runs a plain function in this thread."""
        began = now()
        self._thread = threading.get_ident()
        token = current.set(self.job)
        try:
            said = self._call()
        except (Stopped, Killed) as late:  # It came just behind the end of the function.
            said = self._failed(late)
        try:
            self._leave()
        except (Stopped, Killed):
            self._leave()
        _django.close_stale_connections()
        current.reset(token)
        ended(self, self._told(said, began))

    async def run_async(self, ended: Callable[[Execution, dict[str, Any]], None]) -> None:
        """Runs an async function on this loop."""
        began = now()
        current.set(self.job)
        task = asyncio.current_task()
        assert task is not None
        with self._gate:
            self._task = (asyncio.get_running_loop(), task)
            if self.cause is not None:
                self._cancel()
        said = None
        try:
            async with _django.around_async_job():
                value = await self._function.call(*self._function.arguments(self.job))
                said = _function.succeeded(value, self._limits[0])
        except BaseException as error:
            said = said or self._failed(error)  # A cancellation that arrives after the function returned changes nothing.
        with self._gate:
            self._task = None
        ended(self, self._told(said, began))

    def stop(self, cause: Cause, reason: str, grace: float) -> None:
        """The first step: it is asked. The first cause stays."""
        if self.cause is not None:
            return
        self._grace = grace
        self.kill_at = time.monotonic() + grace
        self.job._reason = f"{cause.value}: {reason}" if reason else cause.value
        with self._gate:
            self.cause = cause
            self._cancel()
        self.job._stop.set()

    def kill(self) -> None:
        """Raises `Stopped` in its code the first time, and `Killed` after that. A call into C delays both."""
        self.kill_at = float("inf")
        with self._gate:
            if not self._function.interrupt:
                return
            self._cancel()
            if self._thread is not None:
                error = self._timed(Killed if self._interrupted else Stopped)
                self._interrupted = self.job._heard = True
                _raise_in(self._thread, error)

    def _timed(self, kind: type[BaseException]) -> type[BaseException]:
        """A subclass that starts the next grace period when Python instantiates it, which is when it reaches the job.

        A job that returns late from a call into C thus still receives `Stopped` first, and has time to clean up.
        """

        def init(error: BaseException, *args: object) -> None:
            kind.__init__(error, *(args or (self.job._reason,)))
            self.kill_at = time.monotonic() + self._grace

        return type(kind.__name__, (kind,), {"__init__": init, "__module__": kind.__module__})

    def blocked_result(self) -> dict[str, Any]:
        """The result of a job that cannot be stopped. It allows no retry, which would run beside the blocked thread."""
        return self._told({"action": "EXECUTE_FAILED", "error": "did not stop after its run timeout"}, self._began)

    @property
    def was_killed(self) -> bool:
        """Whether `Stopped` has been sent to its thread."""
        return self._interrupted

    @property
    def is_in_thread(self) -> bool:
        """Whether a plain function is still running."""
        return self._thread is not None

    @property
    def was_interrupted(self) -> bool:
        """Whether it ended since this process could not let it go on. What failed before it noticed that failed by itself."""
        return self.cause in (Cause.CUT_OFF, Cause.DRAINING) and self.job._heard

    def _call(self) -> dict[str, Any]:
        try:
            _django.close_stale_connections()
            value = self._function.call(*self._function.arguments(self.job))
            return _function.succeeded(value, self._limits[0])
        except BaseException as error:
            return self._failed(error)

    def _failed(self, error: BaseException) -> dict[str, Any]:
        if self.cause is not None and isinstance(error, (Stopped, Killed, asyncio.CancelledError)):
            return {"action": "EXECUTE_EXCEPTION", "error": self.job._reason}
        said = _function.failed(error, self._limits[1])
        if said["action"] == "EXECUTE_EXCEPTION":
            logger.warning("%s %s failed", self.job.kind, self.run_id, exc_info=error)
        return said

    def _told(self, said: dict[str, Any], began: str) -> dict[str, Any]:
        return {"execution": self.id, "run_id": self.run_id, "start_time": began, "end_time": now(), **said}

    def _leave(self) -> None:
        """From here on nothing is raised in this thread any more."""
        with self._gate:
            thread, self._thread = self._thread, None
            if thread is not None and self._interrupted:
                _raise_in(thread, None)

    def _cancel(self) -> None:
        if self._task is not None and self._function.interrupt:
            loop, task = self._task
            self.job._heard = True
            loop.call_soon_threadsafe(task.cancel)


def _raise_in(thread: int, error: type[BaseException] | None) -> None:
    """Raises in another thread at its next step in Python; `None` takes back what was not raised yet."""
    python = getattr(ctypes, "pythonapi", None)
    if python is not None:  # as it is in CPython
        python.PyThreadState_SetAsyncExc(ctypes.c_ulong(thread), ctypes.py_object(error) if error else None)
