"""The TaskTracker, which registers functions as jobs and runs them."""

from __future__ import annotations

import asyncio
import contextlib
import functools
import logging
import os
import signal
import socket
import threading
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Callable, TypeVar, overload

from . import _aliases
from ._access import Access
from ._fail_store import FailStore
from ._job_function import JobFunction
from ._job_log import JobLogHandler
from ._session import Session, generate_identity
from ._signals import is_handled_by_application, on_shutdown_signal
from ._transport import Transport
from .errors import NotApplied
from .gates import Gate
from .options import SpawnTarget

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

    The TaskTracker runs up to `concurrency` jobs at a time: synchronous functions in threads, and async functions on one
    event loop. `identity` is its stable name. With a `results_dir`, the identity and any unacknowledged results survive a
    restart. During a shutdown, jobs that are still running after `drain_timeout` seconds are interrupted and run elsewhere.
    With `labels`, it also runs the jobs that require them.

    A job that is blocked in a call into C cannot be stopped. About 30 seconds after its run timeout, its slot is replaced.
    With more than `blocked_max` such jobs (default: `concurrency`), the TaskTracker becomes unhealthy, drains and raises
    `TooManyBlockedJobs`.
    """

    @overload
    def __init__(
        self,
        node_group: str = "default",
        *,
        identity: str | None = None,
        concurrency: int = 4,
        results_dir: str | os.PathLike[str] | None = None,
        drain_timeout: float = 25.0,
        access: Access | None = None,
        blocked_max: int | None = None,
        labels: Mapping[str, str] | None = None,
    ) -> None: ...
    @overload
    def __init__(
        self,
        node_group: str = ...,
        *,
        identity: str | None = None,
        slots: int,
        results_dir: str | os.PathLike[str] | None = None,
        drain_timeout: float = ...,
        access: Access | None = None,
        blocked_max: int | None = None,
        labels: Mapping[str, str] | None = None,
    ) -> None: ...
    @_aliases.keyword_aliases(slots="concurrency")
    def __init__(
        self,
        node_group: str = "default",
        *,
        identity: str | None = None,
        concurrency: int = 4,
        results_dir: str | os.PathLike[str] | None = None,
        drain_timeout: float = 25.0,
        access: Access | None = None,
        blocked_max: int | None = None,
        labels: Mapping[str, str] | None = None,
    ) -> None:
        self.node_group = node_group
        self.identity = identity
        self.concurrency = concurrency
        self.labels = dict(labels or {})
        self._blocked_max = blocked_max
        self._results_dir, self._drain_timeout, self._access = results_dir, drain_timeout, access
        self._functions: dict[str | None, JobFunction] = {}
        self._session: Session | None = None
        self._thread: threading.Thread | None = None
        self._error: Exception | None = None
        self._ready = threading.Event()

    @property
    def slots(self) -> int:
        """@private The released name of `concurrency`."""
        return self.concurrency

    @slots.setter
    def slots(self, concurrency: int) -> None:
        self.concurrency = concurrency

    def job(
        self,
        kind: str | None = None,
        *,
        interrupt: bool = True,
        may_spawn: Sequence[SpawnTarget] = (),
        gate: Gate | str | None = None,
    ) -> Callable[[F], F]:
        """Returns a decorator that registers a function for a job kind. Without a kind, it handles all unregistered kinds.

        The function may take the payload, a `JobContext` (or an unannotated parameter named `ctx`), both or neither. The
        payload is decoded as the parameter's type, such as a dataclass, a pydantic model, `bytes` or `str`. The return value
        becomes the job's result. Raising `Failed` fails the run permanently, and raising `Later` requests a retry after a
        delay. Any other exception causes a retry if the job has retries left.

        When a job is asked to stop, `ctx.cancelled` becomes true, and an async job is cancelled. If a synchronous job keeps
        running, `Stopped` is raised in it after a grace period, and `Killed` after a second one. With `interrupt=False`,
        only `ctx.cancelled` is set.

        A function that returns `Steps` continues as a workflow. The steps must use the kinds in the job's `may_spawn`. The list
        given here is the default when the function itself is submitted or made a step. So is `gate`, which does not apply to
        jobs that are submitted by the name of their kind.
        """

        def register(call: F) -> F:
            if kind in self._functions:
                raise ValueError(f"a function is already registered for {kind or 'all other kinds'}")
            self._functions[kind] = JobFunction(call, kind, interrupt)
            if kind is not None:
                with contextlib.suppress(AttributeError):  # A bound method does not accept attributes.
                    call.__raftsman_job__ = (kind, self.node_group)  # type: ignore[attr-defined]
                    call.__raftsman_may_spawn__ = may_spawn  # type: ignore[attr-defined]
                    call.__raftsman_gate__ = gate  # type: ignore[attr-defined]
            return call

        return register

    def run(self) -> None:
        """Runs jobs until SIGTERM, SIGINT or an operator's request to exit, and then waits for running jobs to finish.

        If `logging` has not been configured, messages of level INFO and above are written to stderr.
        """
        if not logging.getLogger().handlers:
            logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(name)s: %(message)s")
        with self._open_session(None) as session, on_shutdown_signal(self._drain_on_signal):
            session.run()

    async def run_async(self) -> None:
        """Like `run`, but async jobs share the caller's event loop. Cancelling the task drains the TaskTracker.

        The application's own signal handlers are still called immediately. If the application has none and does not await
        this task, the signal takes its default effect after the drain.
        """
        task = asyncio.current_task()

        def on_signal(number: int) -> None:
            self._drain_on_signal(number)
            # asyncio has no public way to ask whether a task is awaited; an awaited task has a done callback.
            if task and not getattr(task, "_callbacks", True) and not is_handled_by_application(number):
                _draining_tasks.add(task)
                task.add_done_callback(functools.partial(_raise_after_last_drain, number))

        with self._open_session(asyncio.get_running_loop()) as session, on_shutdown_signal(on_signal, forward=True):
            running = asyncio.ensure_future(asyncio.to_thread(session.run))
            try:
                await asyncio.shield(running)
            except asyncio.CancelledError:
                session.drain()
                await running
                raise

    def start(self, timeout: float = 10.0) -> None:
        """Starts running jobs in the background, and waits up to `timeout` seconds for the connection to the cluster.

        Call `stop` to shut down. `with tracker:` calls both methods.
        """
        self._error = None
        self._ready.clear()

        def run() -> None:
            try:
                with self._open_session(None) as session:
                    session.run()
            except Exception as error:
                logger.error("the TaskTracker stopped: %s", error)
                self._error = error
                self._ready.set()

        self._thread = threading.Thread(target=run, name="raftsman-tasktracker", daemon=True)
        self._thread.start()
        if not self.wait_until_ready(timeout):
            self.stop(0)
            raise NotApplied(f"the TaskTracker could not connect within {timeout} s", reason="NO_JOBTRACKER", retryable=True)
        if self._error:
            raise self._error

    def stop(self, drain_timeout: float | None = None) -> None:
        """Waits for running jobs to finish, and then disconnects from the cluster."""
        if self._session:
            self._session.drain(drain_timeout)
        if self._thread:
            self._thread.join()
        self._thread = None

    def wait_until_ready(self, timeout: float | None = None) -> bool:
        """Waits up to `timeout` seconds for the connection to the cluster, and returns whether it was established."""
        return self._ready.wait(timeout)

    @property
    def healthy(self) -> bool:
        """Whether the TaskTracker is running, is connected and has at most `blocked_max` blocked jobs. For health checks."""
        session = self._session
        return session is not None and session.is_healthy

    def __enter__(self) -> TaskTracker:
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def _drain_on_signal(self, _: int) -> None:
        if self._session:
            self._session.drain()

    @contextlib.contextmanager
    def _open_session(self, loop: asyncio.AbstractEventLoop | None) -> Iterator[Session]:
        """Creates a session, and releases its resources afterwards."""
        if not self._functions:
            raise TypeError("the TaskTracker has no jobs; register a function with @tracker.job(...)")
        for function in self._functions.values():
            function.resolve()
        transport, fail_store = Transport(self._access or Access()), FailStore(self._results_dir) if self._results_dir else None
        generated = generate_identity(socket.gethostname())
        self.identity = self.identity or (fail_store.identity(generated) if fail_store else generated)
        self._ready.clear()
        root = logging.getLogger()
        # `logging` writes warnings to stderr only if there is no handler. Keep that behaviour after adding the job log handler.
        handlers = [JobLogHandler(), *([] if root.handlers or not logging.lastResort else [logging.lastResort])]
        for handler in handlers:
            root.addHandler(handler)
        try:
            identity_fields = {"node_group": self.node_group, "identity": self.identity}
            session_options: Any = {
                "concurrency": self.concurrency,
                "labels": self.labels,
                "fail_store": fail_store,
                "drain_timeout": self._drain_timeout,
                "loop": loop,
            }
            blocked_max = self.concurrency if self._blocked_max is None else self._blocked_max
            self._session = Session(
                transport, identity_fields, self._functions, self._ready, blocked_max=blocked_max, **session_options
            )
            yield self._session
        finally:
            for handler in handlers:
                root.removeHandler(handler)
            self._session = None
            transport.close()
            if fail_store:
                fail_store.close()


def _raise_after_last_drain(number: int, task: asyncio.Task[Any]) -> None:
    _draining_tasks.discard(task)
    if not _draining_tasks:
        signal.raise_signal(number)
