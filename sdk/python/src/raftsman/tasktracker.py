"""The TaskTracker, which registers functions as jobs and runs them."""

from __future__ import annotations

import asyncio
import contextlib
import functools
import logging
import os
import signal
import socket
import sys
import threading
import time
from collections.abc import Iterable, Iterator, Mapping
from typing import TYPE_CHECKING, Any, Callable, Literal, TypedDict, TypeVar, overload

from ._api._access import Access
from ._api._transport import Transport
from ._encoding._time_format import Duration
from ._runtime import _schedules
from ._runtime._fail_store import FailStore
from ._runtime._job_function import JobFunction
from ._runtime._job_log import JobLogHandler
from ._runtime._process_pool import ChildSetup, ProcessPool, parse_memory_limit
from ._runtime._session import Session, generate_identity
from ._runtime._target import Target, find_target, stop_if_loading_program
from ._support import _aliases
from ._support._signals import is_handled_by_application, on_shutdown_signal
from .client import JobClient
from .errors import NotApplied
from .middleware import Middleware, check_middleware
from .options import Job, JobOptions, Kind, check_option_names, encode_options, merge_options, resolve_kind
from .steps import Steps

if TYPE_CHECKING:
    from typing_extensions import Unpack

logger = logging.getLogger("raftsman")

F = TypeVar("F", bound=Callable[..., Any])
Number = TypeVar("Number", int, float)

LOG_FORMAT = "%(asctime)s %(levelname)s %(name)s: %(message)s"
"""@private The format that applies if the application has not configured logging."""

#: Background tasks of `run_async` that hold back a signal until they have drained.
_draining_tasks: set[asyncio.Task[Any]] = set()


class _Settings(TypedDict, total=False):
    """The keyword arguments that the overloads of the constructor share."""

    identity: str | None
    results_dir: str | os.PathLike[str] | None
    drain_timeout: float
    access: Access | None
    blocked_max: int | None
    labels: Mapping[str, str] | None
    pool: Literal["threads", "processes"]
    max_jobs_per_child: int | None
    max_memory_per_child: int | str | None
    register_schedules: bool
    middleware: Iterable[Middleware]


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

    Use `pool="processes"` for CPU-bound jobs: threads share one core, and a job that holds the GIL stops the heartbeat. Each
    job then runs in one of `concurrency` child processes, which import the TaskTracker again. A child is replaced after
    `max_jobs_per_child` jobs, and after a job that leaves it with more resident memory than `max_memory_per_child` (bytes, or
    a size such as `"512MiB"`).

    `middleware` wraps each execution and the submit of each schedule. With `register_schedules=False`, the schedules of `cron`
    and `every` are not submitted.

    With threads, a job that is blocked in a call into C cannot be stopped. About 30 seconds after its run timeout, its slot
    is replaced. With more than `blocked_max` such jobs (default: `concurrency`), the TaskTracker becomes unhealthy, drains and
    raises `TooManyBlockedJobs`.
    """

    @overload
    def __init__(self, node_group: str = "default", *, concurrency: int = 4, **settings: Unpack[_Settings]) -> None: ...
    @overload
    def __init__(self, node_group: str = "default", *, slots: int, **settings: Unpack[_Settings]) -> None: ...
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
        pool: Literal["threads", "processes"] = "threads",
        max_jobs_per_child: int | None = None,
        max_memory_per_child: int | str | None = None,
        register_schedules: bool = True,
        middleware: Iterable[Middleware] = (),
    ) -> None:
        if pool not in ("threads", "processes"):
            raise ValueError(f"invalid pool {pool!r}; use 'threads' or 'processes'")
        if max_jobs_per_child is not None and max_jobs_per_child < 1:
            raise ValueError(f"invalid max_jobs_per_child {max_jobs_per_child!r}; use at least 1, or None for no limit")
        self.pool, self.max_jobs_per_child = pool, max_jobs_per_child
        self.max_memory_per_child = None if max_memory_per_child is None else parse_memory_limit(max_memory_per_child)
        self.register_schedules = register_schedules
        self._middleware = check_middleware(middleware)
        self.node_group = node_group
        self.identity = identity
        self.concurrency = _parse_number("concurrency", concurrency, int)
        self.labels = dict(labels or {})
        self._blocked_max = blocked_max
        self.drain_timeout = _parse_number("drain_timeout", drain_timeout, float)
        self.results_dir, self._access = results_dir, access
        self._functions: dict[str | None, JobFunction] = {}
        self._defaults: dict[str, JobOptions] = {}
        self._schedules: dict[str, Job] = {}
        self._registration: _schedules.ScheduleRegistration | None = None
        #: Where child processes load this tracker from. The worker command sets it; otherwise it is searched for.
        self._target: Target | None = None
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

    def job(self, kind: str | None = None, *, interrupt: bool = True, **defaults: Unpack[JobOptions]) -> Callable[[F], F]:
        """Returns a decorator that registers a function for a job kind. Without a kind, it handles all unregistered kinds.

        The function may take the payload, a `JobContext` (or an unannotated parameter named `ctx`), both or neither. The
        payload is decoded as the parameter's type, such as a dataclass, a pydantic model, `bytes` or `str`. The return value
        becomes the job's result. Raising `Failed` fails the run permanently, and raising `Later` requests a retry after a
        delay. Any other exception causes a retry if the job has retries left.

        When a job is asked to stop, `ctx.cancelled` becomes true, and an async job is cancelled. If a synchronous job keeps
        running, `Stopped` is raised in it after a grace period, and `Killed` after a second one. A child process is killed
        instead. With `interrupt=False`, only `ctx.cancelled` is set.

        `defaults` are `JobOptions`, such as `max_retries=3` or `gate=Gate(...)`. They apply when the function itself is
        submitted or made a step, and to this tracker's schedules. They do not apply to a job that is submitted by the name of
        its kind. A function that returns `Steps` continues as a workflow, whose steps must use the kinds in `may_spawn`.
        """
        if callable(kind):
            raise TypeError(f'invalid kind {kind!r}; use @tracker.job("kind"), with parentheses')
        check_option_names(defaults, JobOptions, "job")
        if not defaults.get("may_spawn"):  # Even an empty value would require a newer feature level.
            defaults.pop("may_spawn", None)
        if not defaults.get("gate"):
            defaults.pop("gate", None)

        def register(call: F) -> F:
            if kind in self._functions:
                raise ValueError(f"a function is already registered for {kind or 'all other kinds'}")
            self._functions[kind] = JobFunction(call, kind, interrupt, self._middleware)
            if kind is not None:
                self._defaults[kind] = defaults
                with contextlib.suppress(AttributeError):  # A bound method does not accept attributes.
                    call.__raftsman_job__ = (kind, self.node_group)  # type: ignore[attr-defined]
                    call.__raftsman_options__ = defaults  # type: ignore[attr-defined]
            return call

        return register

    def cron(
        self, job: Kind | Steps, expression: str, payload: Any = None, *, name: str | None = None, **options: Unpack[JobOptions]
    ) -> None:
        """Declares a cron schedule, which the TaskTracker registers at each start.

            tracker.cron(report, "0 0 2 * * ?", name="nightly", time_zone="Asia/Shanghai")

        `name` is the schedule's task id, and defaults to the kind. An unchanged schedule keeps its due runs and stays suspended
        if an operator has suspended it. If the cluster rejects a schedule, the TaskTracker drains and raises `Rejected`.
        Removing this call does not cancel the schedule; use `client.task(name).cancel()`.
        """
        self._add_schedule(job, payload, name, {**options, "cron": expression})

    def every(
        self,
        job: Kind | Steps,
        interval: Duration,
        payload: Any = None,
        *,
        name: str | None = None,
        **options: Unpack[JobOptions],
    ) -> None:
        """Like `cron`, for a fixed interval. The first run is at the first registration, and restarts keep the interval."""
        self._add_schedule(job, payload, name, {**options, "every": interval})

    def _add_schedule(self, job: Kind | Steps, payload: Any, name: str | None, options: JobOptions) -> None:
        if self._session:
            raise ValueError("schedules are registered when the TaskTracker starts; declare them before that")
        name = name or options.get("task_id") or (None if isinstance(job, Steps) else resolve_kind(job)[0])
        if not name:
            raise TypeError("the schedule of a workflow needs a name; pass name=...")
        if name in self._schedules:
            raise ValueError(f"two schedules have the name {name!r}; give each its own with name=...")
        encode_options(options)  # Reports a wrong option at the line that has it.
        self._schedules[name] = Job(job, payload, **merge_options(options, {"task_id": name, "on_conflict": "REPLACE"}))

    def run(self) -> None:
        """Runs jobs until SIGTERM, SIGINT or an operator's request to exit, and then waits for running jobs to finish.

        If `logging` has not been configured, messages of level INFO and above are written to stderr.
        """
        if not logging.getLogger().handlers:
            logging.basicConfig(level=logging.INFO, format=LOG_FORMAT)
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

        Call `stop` to shut down. `with tracker:` calls both methods. Within the same time, it waits for the registration of
        the schedules, and raises `Rejected` if one is invalid.
        """
        stop_if_loading_program()
        deadline = time.monotonic() + timeout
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
        session = self._session
        if self._registration:
            self._registration.wait(max(deadline - time.monotonic(), 0))
        if self._schedules and (session is None or session.failure):
            self.stop()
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
        """Whether the TaskTracker is connected to the cluster, and is neither draining nor failed. For health checks."""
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
        stop_if_loading_program()
        if not self._functions:
            raise TypeError("the TaskTracker has no jobs; register a function with @tracker.job(...)")
        for function in self._functions.values():
            function.resolve()
        processes = self._process_pool()
        transport, fail_store = Transport(self._access or Access()), FailStore(self.results_dir) if self.results_dir else None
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
                "drain_timeout": self.drain_timeout,
                "loop": loop,
                "processes": processes,
            }
            blocked_max = self.concurrency if self._blocked_max is None else self._blocked_max
            self._session = Session(
                transport, identity_fields, self._functions, self._ready, blocked_max=blocked_max, **session_options
            )
            self._registration = self._start_registration(self._session)
            yield self._session
        finally:
            if self._registration:
                self._registration.stop()
            if processes:
                processes.close()
            for handler in handlers:
                root.removeHandler(handler)
            self._session = None
            transport.close()
            if fail_store:
                fail_store.close()

    def _process_pool(self) -> ProcessPool | None:
        if self.pool != "processes":
            if self.max_jobs_per_child or self.max_memory_per_child:
                logger.warning('max_jobs_per_child and max_memory_per_child have no effect without pool="processes"')
            return None
        target = self._target or find_target(self, (function.call for function in self._functions.values()))
        setup = ChildSetup(target, list(self._functions), self._access or Access(), sys.argv, logging.getLogger().level)
        return ProcessPool(setup, self.concurrency, self.max_jobs_per_child, self.max_memory_per_child)

    def _start_registration(self, session: Session) -> _schedules.ScheduleRegistration | None:
        if not self.register_schedules or not self._schedules:
            return None
        jobs = {}
        for name, job in self._schedules.items():
            defaults = self._defaults.get(job.kind, {}) if isinstance(job.kind, str) else {}
            jobs[name] = Job(job.kind, job.payload, **merge_options(defaults, job.options))
        client = JobClient(
            node_group=self.node_group,
            request_timeout=_schedules.REQUEST_TIMEOUT,
            access=self._access,
            middleware=self._middleware,
        )
        return _schedules.ScheduleRegistration(client, jobs, session.fail)


def _parse_number(name: str, value: Number | str, convert: Callable[[str], Number]) -> Number:
    """A string from an environment variable would otherwise fail only later, in the thread that enforces timeouts."""
    try:
        return convert(value) if isinstance(value, str) else value
    except ValueError:
        raise ValueError(f"invalid {name} {value!r}; use a number") from None


def _raise_after_last_drain(number: int, task: asyncio.Task[Any]) -> None:
    _draining_tasks.discard(task)
    if not _draining_tasks:
        signal.raise_signal(number)
