"""The TaskTracker: makes functions jobs, and runs them."""

from __future__ import annotations

import asyncio
import contextlib
import functools
import logging
import os
import signal
import socket
import threading
from collections.abc import Iterator
from typing import Any, Callable, TypeVar

from ._access import Access
from ._function import Function
from ._journal import JobLogHandler
from ._kept import Kept
from ._link import Link
from ._session import Session, fresh_identity
from ._signals import is_handled_by_application, on_shutdown_signal
from .errors import NotDone

logger = logging.getLogger("raftsman")

F = TypeVar("F", bound=Callable[..., Any])

#: Background tasks of `run_async` that hold back a signal until they have drained.
_draining_tasks: set[asyncio.Task[Any]] = set()


class TaskTracker:
    """Runs the jobs of a node group.

        tracker = TaskTracker("trade")

        @tracker.job("order.ship")
        def ship(ctx: JobContext, order: ShipOrder) -> str: ...

        tracker.run()

    It runs `slots` jobs at a time: plain functions in threads, async ones on one loop. `identity` is its stable name. With a
    `results_dir` results that the cluster has not acknowledged outlive the process, and so does the name. What runs longer
    than `drain_timeout` seconds after it was told to end is interrupted and runs elsewhere.

    A job that is blocked in a call into C cannot be stopped. About 30 seconds after its run timeout, its slot is replaced. With
    more than `blocked_max` such jobs (default: `slots`), the TaskTracker becomes unhealthy, drains and raises
    `TooManyBlockedJobs`.
    """

    def __init__(
        self,
        node_group: str = "default",
        *,
        identity: str | None = None,
        slots: int = 4,
        results_dir: str | os.PathLike[str] | None = None,
        drain_timeout: float = 25.0,
        access: Access | None = None,
        blocked_max: int | None = None,
    ) -> None:
        self.node_group = node_group
        self.identity = identity
        self.slots = slots
        self._blocked_max = blocked_max
        self._results_dir, self._drain_timeout, self._access = results_dir, drain_timeout, access
        self._functions: dict[str | None, Function] = {}
        self._session: Session | None = None
        self._thread: threading.Thread | None = None
        self._refused: Exception | None = None
        self._ready = threading.Event()

    def job(self, kind: str | None = None, *, interrupt: bool = True) -> Callable[[F], F]:
        """Makes a function the job of a kind; without a kind, of all kinds that have no function of their own.

        It may take the payload, a `JobContext` (or what is called `ctx`), both or nothing. The payload comes as its
        parameter's type says: a dataclass, a pydantic model, `bytes`, `str` or any other. What it returns is the job's
        result. An exception is a retry if there are any left, `Failed` is none, and `Later` is one when it says.

        A job that is to stop sees `ctx.cancelled`; an async one is cancelled. One that goes on has `Stopped` raised in it
        after a grace period, and `Killed` after another. With `interrupt=False` it only sees `ctx.cancelled`.
        """

        def register(call: F) -> F:
            if kind in self._functions:
                raise ValueError(f"there is a function for {kind or 'all other kinds'} already")
            self._functions[kind] = Function(call, kind, interrupt)
            if kind is not None:
                with contextlib.suppress(AttributeError):  # A bound method has no room for it.
                    call.__raftsman_job__ = (kind, self.node_group)  # type: ignore[attr-defined]
            return call

        return register

    def run(self) -> None:
        """Runs jobs until SIGTERM or SIGINT, or until an operator lets it leave. What runs is finished first.

        Where nobody has set up `logging`, it shows INFO and above on stderr.
        """
        if not logging.getLogger().handlers:
            logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(name)s: %(message)s")
        with self._open(None) as session, on_shutdown_signal(self._told_to_end):
            session.run()

    async def run_async(self) -> None:
        """Like `run`, but inside a running loop, which its async functions share. If it is cancelled, it drains.

        The application keeps its signals. Its own handlers are called at once. If it has none and does not await this task,
        the signal takes its default effect after the drain.
        """
        task = asyncio.current_task()

        def on_signal(number: int) -> None:
            self._told_to_end(number)
            # asyncio has no public way to ask whether a task is awaited; an awaited task has a done callback.
            if task and not getattr(task, "_callbacks", True) and not is_handled_by_application(number):
                _draining_tasks.add(task)
                task.add_done_callback(functools.partial(_raise_after_last_drain, number))

        with self._open(asyncio.get_running_loop()) as session, on_shutdown_signal(on_signal, forward=True):
            running = asyncio.ensure_future(asyncio.to_thread(session.run))
            try:
                await asyncio.shield(running)
            except asyncio.CancelledError:
                session.drain()
                await running
                raise

    def start(self, timeout: float = 10.0) -> None:
        """Runs jobs in the background, from when the cluster knows it; `stop` ends that. `with tracker:` does both."""
        self._refused = None
        self._ready.clear()

        def run() -> None:
            try:
                with self._open(None) as session:
                    session.run()
            except Exception as error:
                logger.error("the tasktracker has ended: %s", error)
                self._refused = error
                self._ready.set()

        self._thread = threading.Thread(target=run, name="raftsman-tasktracker", daemon=True)
        self._thread.start()
        if not self.wait_until_ready(timeout):
            self.stop(0)
            raise NotDone(f"no JobTracker took the tasktracker in {timeout} s", reason="NO_JOBTRACKER", retryable=True)
        if self._refused:
            raise self._refused

    def stop(self, drain_timeout: float | None = None) -> None:
        """Finishes what runs and leaves."""
        if self._session:
            self._session.drain(drain_timeout)
        if self._thread:
            self._thread.join()
        self._thread = None

    def wait_until_ready(self, timeout: float | None = None) -> bool:
        """Whether the cluster knows it within that time."""
        return self._ready.wait(timeout)

    @property
    def healthy(self) -> bool:
        """For a health check: whether it is running, is connected to the cluster and has not too many blocked jobs."""
        session = self._session
        return session is not None and session.is_healthy

    def __enter__(self) -> TaskTracker:
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def _told_to_end(self, _: int) -> None:
        if self._session:
            self._session.drain()

    @contextlib.contextmanager
    def _open(self, loop: asyncio.AbstractEventLoop | None) -> Iterator[Session]:
        """A session that can begin, and what it leaves behind."""
        if not self._functions:
            raise TypeError("the tasktracker has no jobs: give it functions by @tracker.job(..)")
        for function in self._functions.values():
            function.resolve()
        link, kept = Link(self._access or Access()), Kept(self._results_dir) if self._results_dir else None
        fresh = fresh_identity(socket.gethostname())
        self.identity = self.identity or (kept.identity(fresh) if kept else fresh)
        self._ready.clear()
        root = logging.getLogger()
        # Without a handler `logging` shows warnings on stderr, and with this one it would not any more.
        handlers = [JobLogHandler(), *([] if root.handlers or not logging.lastResort else [logging.lastResort])]
        for handler in handlers:
            root.addHandler(handler)
        try:
            who = {"node_group": self.node_group, "identity": self.identity}
            how: Any = {"slots": self.slots, "kept": kept, "drain_timeout": self._drain_timeout, "loop": loop}
            blocked_max = self.slots if self._blocked_max is None else self._blocked_max
            self._session = Session(link, who, self._functions, self._ready, blocked_max=blocked_max, **how)
            yield self._session
        finally:
            for handler in handlers:
                root.removeHandler(handler)
            self._session = None
            link.close()
            if kept:
                kept.close()


def _raise_after_last_drain(number: int, task: asyncio.Task[Any]) -> None:
    _draining_tasks.discard(task)
    if not _draining_tasks:
        signal.raise_signal(number)
