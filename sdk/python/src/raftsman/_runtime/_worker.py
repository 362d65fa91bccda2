"""The life cycle of a worker: it runs one session for each of its TaskTrackers, and owns what they share."""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import functools
import logging
import os
import signal
import socket
import sys
import threading
import time
import urllib.parse
from collections.abc import Callable, Iterable, Iterator, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any, Literal, TypeVar

from .._api._access import Access
from .._api._transport import Transport
from .._support import _guesses
from .._support._signals import is_handled_by_application, on_shutdown_signal
from ..errors import NotApplied
from . import _detached, _unserved
from ._event_loop import JobLoop
from ._fail_store import FailStore, move_results
from ._failure_hooks import FailureHook, check_failure_hook
from ._health import Health, serve_health
from ._hooks import HookThread
from ._job_log import capture_job_logs
from ._printed_output import capture_print
from ._process_pool import ChildSetup, ProcessPool, parse_memory_limit
from ._schedules import ScheduleRegistration
from ._session import Resources, Session, generate_identity
from ._shared_slots import SharedSlots
from ._target import Target, find_targets, stop_if_loading_program
from ._worker_pool import WorkerPool

if TYPE_CHECKING:
    from ..tasktracker import TaskTracker

# pdoc cannot resolve a type parameter in a module with postponed annotations.
H = TypeVar("H", bound=FailureHook)
type _Stack = contextlib.ExitStack[bool | None]
logger = logging.getLogger("raftsman")


#: The format that applies if the application has not configured logging.
DEFAULT_LOG_FORMAT = "%(asctime)s %(levelname)s %(name)s: %(message)s"
#: Each node group takes four threads and up to three connections.
_GROUPS_MAX = 100
#: After how many seconds the log names the start hook or import that a starting worker waits for.
_SLOW_START = 10.0
#: How often, in seconds, the main thread wakes up. It must do so to handle a signal that another thread has received.
_SIGNAL_CHECK = 1.0
#: The settings that trackers with shared slots have in common, with the defaults of a TaskTracker.
_POOL_SETTINGS: dict[str, Any] = {
    "concurrency": 4,
    "pool": "threads",
    "max_jobs_per_child": None,
    "max_memory_per_child": None,
    "drain_timeout": 25.0,
    "_blocked_max": None,
}

#: Background tasks of `run_async` that hold back a signal until they have drained.
_draining_tasks: set[asyncio.Task[Any]] = set()


class Worker:
    """Runs the TaskTrackers of several node groups in one process.

        Worker([mail, media]).run()
        Worker([mail, reports], concurrency=4, pool="processes").run()

    The trackers share the slots and one pool, whose settings default to those of the first tracker. Any group can use all slots,
    and busy groups share them equally. A tracker whose own settings would not hold there has its own slots and pool.

    With `shared=False`, every tracker has its own, and a setting of the worker replaces that of every tracker.

    `TaskTracker` describes the settings. Jobs, middleware, labels, schedules and connection settings stay with each tracker. If
    one tracker fails or is told to exit, the whole worker drains.
    """

    @_guesses.explain_keywords(_guesses.WORKER)
    def __init__(
        self,
        trackers: Iterable[TaskTracker],
        *,
        identity: str | None = None,
        concurrency: int | None = None,
        results_dir: str | os.PathLike[str] | None = None,
        drain_timeout: float | None = None,
        blocked_max: int | None = None,
        pool: Literal["threads", "processes"] | None = None,
        max_jobs_per_child: int | None = None,
        max_memory_per_child: int | str | None = None,
        register_schedules: bool = True,
        shared: bool = True,
    ) -> None:
        self.trackers = _check_trackers(trackers)
        """The TaskTrackers, one for each node group."""
        self.shared = shared
        """Whether the trackers without their own settings share the slots and the pool."""
        first = self.trackers[0]
        #: The values of the settings that the application has not chosen for this object.
        self._implicit: dict[str, Any] = {}

        def inherit[T](name: str, value: T | None) -> T:
            if value is not None:
                return value
            inherited: T = self._implicit.setdefault(name, _POOL_SETTINGS[name] if first is self else getattr(first, name))
            return inherited

        self.pool: Literal["threads", "processes"] = inherit("pool", pool)
        if self.pool not in ("threads", "processes"):
            raise ValueError(f"invalid pool {pool!r}; use 'threads' or 'processes'")
        if max_jobs_per_child is not None and max_jobs_per_child < 1:
            raise ValueError(f"invalid max_jobs_per_child {max_jobs_per_child!r}; use at least 1, or None for no limit")
        self.max_jobs_per_child: int | None = inherit("max_jobs_per_child", max_jobs_per_child)
        memory_bytes_max = None if max_memory_per_child is None else parse_memory_limit(max_memory_per_child)
        self.max_memory_per_child: int | None = inherit("max_memory_per_child", memory_bytes_max)
        self.concurrency: int = _parse_number("concurrency", inherit("concurrency", concurrency), int)
        if first is not self and self.concurrency < 1:
            raise ValueError(f"invalid concurrency {self.concurrency!r}; use at least 1")
        self.drain_timeout: float = _parse_number("drain_timeout", inherit("drain_timeout", drain_timeout), float)
        self._blocked_max: int | None = inherit("_blocked_max", blocked_max)
        self.identity, self.results_dir, self.register_schedules = identity, results_dir, register_schedules
        #: The value of `identity` if an earlier run has generated it for this process.
        self._generated_identity = ""
        #: Where child processes load the trackers from. The worker command sets it; otherwise it is searched for.
        self._targets: list[Target] | None = None
        #: The worker that has last run this tracker, if that was another one.
        self._owner: Worker | None = None
        self._sessions: list[Session] = []
        self._registrations: list[ScheduleRegistration] = []
        self._thread: threading.Thread | None = None
        self._error: Exception | None = None
        self._ready = threading.Event()
        #: The timeouts of this run's drain requests, which can arrive before the sessions exist.
        self._drain_requests: list[float | None] = []
        #: Until the sessions run, returns the start hook or import that the worker waits for.
        self._pending_step: Callable[[], str | None] = lambda: None

    def on_failure(self, hook: H) -> H:
        """A decorator for a function that receives a `JobFailure` for each failed execution of the worker's trackers.

        That includes `Later`, timeouts and child processes that die, but no cancellation, drain or wait. The function runs in its
        own thread, with the context variables that the job and its middleware had. With `pool="processes"`, it runs in the child
        unless that has died. The job's result waits for up to 3 seconds for it. Its exceptions are logged.
        """
        check_failure_hook(hook)
        for tracker in self.trackers:
            if hook not in tracker._failure_hooks:
                tracker._failure_hooks.append(hook)
        return hook

    def run(self) -> None:
        """Runs jobs until SIGTERM, SIGINT or an operator's request to exit, and then waits for running jobs to finish.

        If `logging` has not been configured, messages of level INFO and above are written to stderr.
        """
        if not logging.getLogger().handlers:
            logging.basicConfig(level=logging.INFO, format=DEFAULT_LOG_FORMAT)
        self._reset()
        with self._open(None) as resources, on_shutdown_signal(lambda _: self._drain()):
            self._serve(resources)

    async def run_async(self) -> None:
        """Like `run`, but async jobs share the caller's event loop. To drain, cancel the task and await it.

        The application's own signal handlers are still called immediately. If the application has none and does not await
        this task, the signal takes its default effect after the drain.
        """
        task = asyncio.current_task()

        def on_signal(number: int) -> None:
            self._drain()
            # asyncio has no public way to ask whether a task is awaited; an awaited task has a done callback.
            if task and not getattr(task, "_callbacks", True) and not is_handled_by_application(number):
                _draining_tasks.add(task)
                task.add_done_callback(functools.partial(_raise_after_last_drain, number))

        self._reset()
        with _log_failure(), self._open(asyncio.get_running_loop()) as resources, on_shutdown_signal(on_signal, forward=True):
            running = asyncio.ensure_future(asyncio.to_thread(self._serve, resources))
            try:
                await asyncio.shield(running)
            except asyncio.CancelledError:
                self._drain()
                # A task group of AnyIO, which FastAPI uses, repeats its cancellation at every `await` that has no shield.
                scope = getattr(sys.modules.get("anyio"), "CancelScope", None)
                with scope(shield=True) if scope else contextlib.nullcontext():
                    await running
                raise

    def start(self, timeout: float = 10.0) -> None:
        """Starts running jobs in the background, and waits up to `timeout` seconds for the connection to the cluster.

        Call `stop` to shut down. `with tracker:` calls both methods. Within the same time, it waits for the registration of
        the schedules, and raises `Rejected` if one is invalid.
        """
        stop_if_loading_program()
        deadline = time.monotonic() + timeout
        self._reset()

        def run() -> None:
            try:
                with _log_failure(), self._open(None) as resources:
                    self._serve(resources)
            except Exception:
                self._ready.set()

        self._thread = threading.Thread(target=run, name="raftsman-tasktracker", daemon=True)
        self._thread.start()
        if not self.wait_until_ready(timeout):
            cause = f" because {step} has not finished" if (step := self._pending_step()) else ""
            self.stop(0)
            text = f"the TaskTracker could not connect within {timeout} s{cause}"
            raise NotApplied(text, reason="NO_JOBTRACKER", retryable=True)
        sessions = self._sessions
        for registration in self._registrations:
            registration.wait(max(deadline - time.monotonic(), 0))
        if not sessions or any(session.failure for session in sessions):
            self.stop()
        if self._error:
            raise self._error

    def stop(self, drain_timeout: float | None = None) -> None:
        """Waits for running jobs to finish, and then disconnects from the cluster.

        A job that cannot be stopped at the drain timeout keeps its lease until it ends or the process exits.
        """
        (self._owner or self)._drain(drain_timeout)
        if self._thread:
            self._thread.join()
        self._thread = None

    def wait_until_ready(self, timeout: float | None = None) -> bool:
        """Waits up to `timeout` seconds for the connection to the cluster, and returns whether it was established."""
        return self._ready.wait(timeout)

    @property
    def health(self) -> Health:
        """Whether the worker is live and ready, and why not. A tracker that is part of a `Worker` reports that worker."""
        if self._owner:
            return self._owner.health
        if self._error:
            return Health(live=False, ready=False, reason=f"stopped with an error: {self._error}")
        if step := self._pending_step():
            return Health(live=True, ready=False, reason=f"not connected to the cluster yet; waiting for {step}")
        sessions = self._sessions
        for tracker, session in zip(self.trackers, sessions, strict=False):
            if problem := session.readiness_problem():
                return Health(live=True, ready=False, reason=f"node group {tracker.node_group}: {problem}")
        return Health(live=True, ready=bool(sessions), reason="" if sessions else "not running")

    @property
    def healthy(self) -> bool:
        """The same as `health.ready`."""
        return self.health.ready

    def serve_health(self, port: int, host: str = "") -> contextlib.AbstractContextManager[int]:
        """Serves `/livez` and `/readyz` during a `with` block, which receives the port. An empty `host` means all interfaces."""
        return serve_health(host, port, lambda: self.health)

    def __enter__(self) -> Worker:
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def _reset(self) -> None:
        """Forgets the previous run. It is called before any thread starts, so that no later drain request is lost."""
        self._error, self._owner, self._registrations, self._drain_requests = None, None, [], []
        self._ready.clear()
        _unserved.mark_served(tracker.node_group for tracker in self.trackers)

    def _is_explicit(self, name: str) -> bool:
        return name not in self._implicit or getattr(self, name) != self._implicit[name]

    def _override(self, name: str, value: object) -> None:
        setattr(self, name, value)
        self._implicit.pop(name, None)

    def _treat_settings_as_defaults(self) -> None:
        """For a framework that gives all its trackers the same settings."""
        self._implicit = {name: getattr(self, name) for name in _POOL_SETTINGS}

    def _pool_members(self) -> list[list[TaskTracker]]:
        """Returns the trackers of each pool."""
        sharing = list(filter(self._shares_pool, self.trackers))
        return ([sharing] if sharing else []) + [[tracker] for tracker in self.trackers if tracker not in sharing]

    def _shares_pool(self, tracker: TaskTracker) -> bool:
        if not self.shared or len(self.trackers) == 1:
            return self.shared
        # Even an equal concurrency promises further slots, unless the common ones are derived from it.
        adds_slots = tracker._is_explicit("concurrency") and tracker is not self.trackers[0]
        chosen = filter(tracker._is_explicit, _POOL_SETTINGS)
        return not adds_slots and all(getattr(tracker, name) == getattr(self, name) for name in chosen)

    def _setting(self, tracker: TaskTracker, name: str) -> Any:
        """Returns the value of one of the `_POOL_SETTINGS` that applies to a tracker."""
        is_replaced = self._is_explicit(name) and not (self.shared and tracker._is_explicit(name))
        return getattr(self if is_replaced or self._shares_pool(tracker) else tracker, name)

    def _drain(self, timeout: float | None = None) -> None:
        self._drain_requests.append(timeout)
        if sessions := self._sessions:
            sessions[0].drain(timeout)

    def _on_connected(self) -> None:
        if all(session.connected.is_set() for session in self._sessions):
            for worker in (self, *self.trackers):
                worker._ready.set()

    def _warn_about_unserved_handlers(self, ended: threading.Event) -> None:
        while not self._ready.wait(1.0) and not ended.is_set():
            pass
        if not ended.wait(_unserved.START_ALLOWANCE):
            _unserved.warn()

    @contextlib.contextmanager
    def _open(self, loop: asyncio.AbstractEventLoop | None) -> Iterator[list[Resources]]:
        """Creates the sessions, and releases their resources afterwards. It yields the resources of each tracker."""
        stop_if_loading_program()
        sessions: list[Session] = []
        lasting = contextlib.ExitStack()  # It has what a detached session still needs.
        try:
            with contextlib.ExitStack() as stack:
                stack.callback(_detached.close_after, sessions, lasting)
                for tracker in self.trackers:
                    tracker._resolve_functions()
                    tracker._owner = None if tracker is self else self
                    tracker._ready.clear()
                lasting.enter_context(capture_job_logs())
                if any(tracker._capture_print and self._setting(tracker, "pool") != "processes" for tracker in self.trackers):
                    stack.enter_context(capture_print())
                common = Resources(self._open_threads(lasting), JobLoop(loop), None, None, sessions, {})
                lasting.callback(common.loop.close)
                resources = self._open_pools(stack, common)
                self._add_sessions(stack, lasting, resources)
                self._sessions = sessions
                for timeout in self._drain_requests:
                    self._sessions[0].drain(timeout)
                ended = threading.Event()
                stack.callback(ended.set)
                threading.Thread(
                    target=self._warn_about_unserved_handlers, args=(ended,), name="raftsman-check", daemon=True
                ).start()
                yield resources
        except Exception as error:
            self._error = error
            raise
        finally:
            self._sessions = []

    def _open_threads(self, stack: _Stack) -> WorkerPool:
        name = "job" if len(self.trackers) > 1 else self.trackers[0].node_group
        return stack.enter_context(contextlib.closing(WorkerPool(f"raftsman-{name}")))

    def _open_pools(self, stack: _Stack, common: Resources) -> list[Resources]:
        resources: dict[TaskTracker, Resources] = {}
        for trackers in self._pool_members():
            if processes := self._process_pool(trackers):
                stack.callback(processes.close)
            slots = SharedSlots(self.concurrency) if len(trackers) > 1 else None
            resources.update(dict.fromkeys(trackers, common._replace(processes=processes, slots=slots)))
        return [resources[tracker] for tracker in self.trackers]

    def _add_sessions(self, stack: _Stack, lasting: _Stack, all_resources: Sequence[Resources]) -> None:
        transports: dict[Access, Transport] = {}
        generated = generate_identity(socket.gethostname())
        for tracker, resources, fail_store in zip(self.trackers, all_resources, self._open_fail_stores(stack), strict=False):
            concurrency, blocked_max = self._setting(tracker, "concurrency"), self._setting(tracker, "_blocked_max")
            access = tracker._access or Access()
            if access not in transports:
                transports[access] = lasting.enter_context(contextlib.closing(Transport(access)))
            if tracker.identity == tracker._generated_identity and _detached.holds_identity(tracker._generated_identity):
                tracker.identity = None
            tracker.identity = self.identity or tracker.identity or (fail_store.identity(generated) if fail_store else generated)
            if tracker.identity == generated and not fail_store:
                tracker._generated_identity = generated
            session = Session(
                transports[access],
                {"node_group": tracker.node_group, "identity": tracker.identity},
                tracker._functions,
                resources,
                on_connected=self._on_connected,
                concurrency=concurrency,
                labels=tracker.labels,
                blocked_max=concurrency if blocked_max is None else blocked_max,
                fail_store=fail_store,
                drain_timeout=self._setting(tracker, "drain_timeout"),
                has_fixed_identity=tracker.identity != tracker._generated_identity,
            )
            resources.sessions.append(session)
            if self.register_schedules and tracker.register_schedules and (tracker._schedules or tracker.schedule_set):
                self._registrations.append(ScheduleRegistration(tracker, transports[access], session))
                stack.callback(self._registrations[-1].stop)

    def _open_fail_stores(self, stack: _Stack) -> list[FailStore | None]:
        """A stored result does not name its node group, so groups that share a directory each get a subdirectory.

        An earlier process may have served other groups, and so have used the other layout.
        """
        sharing: dict[Path, list[str]] = {}
        for tracker in self.trackers:
            if configured := self.results_dir or tracker.results_dir:
                sharing.setdefault(Path(configured), []).append(tracker.node_group)
        stores: dict[str, FailStore] = {}
        for directory, groups in sharing.items():
            subdirectories = [directory / f"group-{urllib.parse.quote(group, safe='')}.d" for group in groups]
            used, unused = (subdirectories, directory) if len(groups) > 1 else ([directory], subdirectories[0])
            opened = [stack.enter_context(contextlib.closing(FailStore(path))) for path in used]
            move_results(unused, opened)
            stores.update(zip(groups, opened, strict=False))
        return [stores.get(tracker.node_group) for tracker in self.trackers]

    def _process_pool(self, trackers: Sequence[TaskTracker]) -> ProcessPool | None:
        names = ("pool", "concurrency", "max_jobs_per_child", "max_memory_per_child")
        pool, concurrency, jobs_max, memory_bytes_max = (self._setting(trackers[0], name) for name in names)
        if pool != "processes":
            if jobs_max or memory_bytes_max:
                logger.warning('max_jobs_per_child and max_memory_per_child have no effect without pool="processes"')
            return None
        groups = {tracker.node_group: (list(tracker._functions), tracker._access or Access()) for tracker in trackers}
        setup = ChildSetup(
            self._targets or find_targets(self, trackers),
            groups,
            any(tracker._stop_hooks for tracker in trackers),
            sys.argv,
            logging.getLogger().level,
            {tracker.node_group: len(tracker._failure_hooks) for tracker in trackers},
        )
        return ProcessPool(setup, concurrency or 1, jobs_max, memory_bytes_max)

    def _serve(self, resources: Sequence[Resources]) -> None:
        """Runs the sessions until all have ended or are detached, and raises the error that ended one."""
        sessions = resources[0].sessions
        with contextlib.ExitStack() as stack:
            if not self._prepare_for_jobs(stack, resources):
                return
            try:
                for session in sessions:
                    context = contextvars.copy_context()  # Async jobs inherit it.
                    threading.Thread(target=session.run, name="raftsman-session", daemon=True, context=context).start()
                for session in sessions:
                    while not session.released.wait(_SIGNAL_CHECK):
                        pass
            except BaseException:  # A second SIGINT interrupts only this thread.
                for session in sessions:
                    if not session.is_detached:
                        session.abort()
                raise
        for session in sessions:
            if session.failure:
                raise session.failure

    def _prepare_for_jobs(self, stack: _Stack, resources: Sequence[Resources]) -> bool:
        """Starts the children and runs the start hooks. Returns false if the worker was stopped before they had finished."""
        common, warn_at = resources[0], time.monotonic() + _SLOW_START
        first, pools = common.sessions[0], list(dict.fromkeys(item.processes for item in resources if item.processes))
        in_threads = [tracker for tracker, item in zip(self.trackers, resources, strict=False) if not item.processes]
        hook: str | None = None
        logged_step: str | None = None

        def on_step(description: str) -> None:
            nonlocal hook
            hook = description

        def should_stop() -> bool:
            nonlocal logged_step
            if time.monotonic() >= warn_at and (step := self._pending_step()) and step != logged_step:
                logger.warning("the worker has not started within %g s; waiting for %s", _SLOW_START, step)
                logged_step = step
            return first.is_drain_overdue if hook else first.is_draining and bool(pools)

        self._pending_step = lambda: next(filter(None, (pool.pending_step for pool in pools)), hook)
        try:
            for pool in pools:
                pool.launch()
            for pool in pools:
                pool.wait_until_started(should_stop)
            has_started = not self._pending_step()
            if has_started and in_threads:
                hooks = HookThread(in_threads, lambda coroutine: common.loop.submit(coroutine).result(), on_step)
                stack.callback(hooks.close)
                context = hooks.wait_until_started(should_stop)
                has_started = context is not None
                common.variables.update(context or {})
            if not has_started:
                logger.warning("shutting down although %s has not finished", self._pending_step() or "the start")
            return has_started
        finally:
            self._pending_step = lambda: None


@contextlib.contextmanager
def _log_failure() -> Iterator[None]:
    """The application may never read the error of a worker that runs in the background."""
    try:
        yield
    except Exception as error:
        logger.error("the TaskTracker stopped: %s", error)
        raise


def _check_trackers(given: Iterable[TaskTracker]) -> list[TaskTracker]:
    trackers = list(given) if isinstance(given, Iterable) else [None]
    if not all(isinstance(tracker, Worker) and hasattr(tracker, "node_group") for tracker in trackers):
        raise TypeError(f"invalid trackers {given!r}; use a list of TaskTrackers")
    if not 1 <= len(trackers) <= _GROUPS_MAX:
        raise ValueError(f"the worker has {len(trackers)} TaskTrackers; give it 1 to {_GROUPS_MAX}")
    names = [tracker.node_group for tracker in trackers]
    for name in names:
        if names.count(name) > 1:
            raise ValueError(f"two TaskTrackers serve node group {name!r}; register the jobs of a group on one tracker")
    return trackers


def _parse_number[Number: (int, float)](name: str, value: Number | str, convert: Callable[[str], Number]) -> Number:
    """A string from an environment variable would otherwise fail only later, in the thread that enforces timeouts."""
    try:
        return convert(value) if isinstance(value, str) else value
    except ValueError:
        raise ValueError(f"invalid {name} {value!r}; use a number") from None


def _raise_after_last_drain(number: int, task: asyncio.Task[Any]) -> None:
    _draining_tasks.discard(task)
    if not _draining_tasks:
        signal.raise_signal(number)
