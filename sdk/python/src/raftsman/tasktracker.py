"""The TaskTracker, which registers functions as jobs and runs them."""

import contextlib
import logging
import os
from collections.abc import Callable, Iterable, Mapping
from typing import Any, Literal, Unpack

from ._api._access import Access
from ._encoding._time_format import Duration
from ._runtime import _unserved
from ._runtime._failure_hooks import FailureHook
from ._runtime._hooks import Hook, check_hook
from ._runtime._job_function import JobFunction, RetryOn
from ._runtime._schedules import check_pruning
from ._runtime._transactions import TRANSACTION_MODES, TransactionMode
from ._runtime._worker import DEFAULT_LOG_FORMAT, Worker
from ._support import _guesses
from .middleware import Middleware, check_middleware
from .options import Job, JobOptions, Kind, check_option_names, encode_options, merge_options, resolve_kind
from .steps import Steps

logger = logging.getLogger("raftsman")

_KIND_LENGTH_MAX = 64

LOG_FORMAT = DEFAULT_LOG_FORMAT
"""@private The format that applies if the application has not configured logging."""


class TaskTracker(Worker):
    """Runs the jobs of a node group. It is a `Worker` for that one group, and can also be part of a larger one.

        tracker = TaskTracker("trade")

        @tracker.job("order.ship")
        def ship(ctx: JobContext, order: ShipOrder) -> str: ...

        tracker.run()

    The TaskTracker runs up to `concurrency` jobs at a time (default: 4): synchronous functions in threads, and async functions
    on one event loop. `identity` is its stable name. With a `results_dir`, the identity and any unacknowledged results survive a
    restart. During a shutdown, jobs that are still running after `drain_timeout` seconds (default: 25) are interrupted and run
    elsewhere once they have stopped. With `labels`, it also runs the jobs that require them.

    Use `pool="processes"` for CPU-bound jobs: threads share one core, and a job that holds the GIL stops the heartbeat. Each
    job then runs in one of `concurrency` child processes, which import the TaskTracker again. A child is replaced after
    `max_jobs_per_child` jobs, and after a job that leaves it with more resident memory than `max_memory_per_child` (bytes, or
    a size such as `"512MiB"`).

    `middleware` wraps each execution and the submit of each schedule. With `register_schedules=False`, the schedules of `cron`
    and `every` are not submitted. With a `schedule_set`, which names the application, the cluster cancels the schedules that
    none of its workers has declared for `prune_after` (default: 10 minutes). `retry_undecodable` and `reject_missing_fields`
    are the defaults for `job`.

    A function that is declared with `at_most_once=True` never starts twice for one run, even if its job was submitted by name.
    With `enforce_at_most_once=False`, only the job's own option counts. `checkpoints_in_transaction` applies to `once` and
    `save` in an open Django transaction: `"reject"` fails the run, and `"store"` stores them immediately.

    With `capture_print`, what a job writes to `sys.stdout` and `sys.stderr` also goes to its job log.

    With threads, a job that is blocked in a call into C cannot be stopped. About 30 seconds after its run timeout, its slot
    is replaced. With more than `blocked_max` such jobs (default: `concurrency`), the TaskTracker becomes unhealthy, drains and
    raises `TooManyBlockedJobs`.
    """

    @_guesses.explain_keywords(_guesses.WORKER)
    def __init__(
        self,
        node_group: str = "default",
        *,
        identity: str | None = None,
        concurrency: int | None = None,
        results_dir: str | os.PathLike[str] | None = None,
        drain_timeout: float | None = None,
        access: Access | None = None,
        blocked_max: int | None = None,
        labels: Mapping[str, str] | None = None,
        pool: Literal["threads", "processes"] | None = None,
        max_jobs_per_child: int | None = None,
        max_memory_per_child: int | str | None = None,
        register_schedules: bool = True,
        middleware: Iterable[Middleware] = (),
        schedule_set: str | None = None,
        prune_after: Duration | None = None,
        retry_undecodable: bool = True,
        reject_missing_fields: bool = True,
        enforce_at_most_once: bool = True,
        checkpoints_in_transaction: TransactionMode = "reject",
        capture_print: bool = False,
    ) -> None:
        if not isinstance(node_group, str) and isinstance(node_group, Iterable):
            raise TypeError(f"invalid node_group {node_group!r}; {_guesses.SEVERAL_GROUPS}")
        if checkpoints_in_transaction not in TRANSACTION_MODES:
            raise ValueError(f"invalid checkpoints_in_transaction {checkpoints_in_transaction!r}; use 'reject' or 'store'")
        self.node_group: str = node_group
        super().__init__(
            [self],
            identity=identity,
            concurrency=concurrency,
            results_dir=results_dir,
            drain_timeout=drain_timeout,
            blocked_max=blocked_max,
            pool=pool,
            max_jobs_per_child=max_jobs_per_child,
            max_memory_per_child=max_memory_per_child,
            register_schedules=register_schedules,
        )
        check_pruning(schedule_set, prune_after)
        self.schedule_set, self.prune_after = schedule_set, prune_after
        self.labels = dict(labels or {})
        self._middleware, self._access = check_middleware(middleware), access
        self._retry_undecodable, self._reject_missing_fields = retry_undecodable, reject_missing_fields
        self._enforce_at_most_once, self._transaction_mode = enforce_at_most_once, checkpoints_in_transaction
        self._capture_print = capture_print
        self._functions: dict[str | None, JobFunction] = {}
        self._defaults: dict[str, JobOptions] = {}
        self._schedules: dict[str, Job] = {}
        self._start_hooks: list[Hook] = []
        self._stop_hooks: list[Hook] = []
        self._failure_hooks: list[FailureHook] = []
        _unserved.add_tracker(self)

    def job[F: Callable[..., Any]](
        self,
        kind: str | None = None,
        *,
        interrupt: bool = True,
        retry_on: RetryOn | None = None,
        retry_undecodable: bool | None = None,
        reject_missing_fields: bool | None = None,
        **defaults: Unpack[JobOptions],
    ) -> Callable[[F], F]:
        """Returns a decorator that registers a function for a job kind. Without a kind, it handles all unregistered kinds.

        The function may take the payload, a `JobContext` (or an unannotated parameter named `ctx`), both or neither. The
        payload is decoded as the parameter's type, such as a dataclass, a pydantic model, `bytes` or `str`. The return value
        becomes the job's result. Raising `Failed` fails the run permanently, and raising `Later` requests a retry after a
        delay. Any other exception causes a retry if the job has retries left.

        In place of one payload, the function may take several arguments; see `bind`. With `retry_on`, only these exception
        classes and `Later` cause a retry. A payload that cannot be decoded fails only the attempt, unless `retry_undecodable`
        is false. Without `reject_missing_fields`, a `TypedDict` is not checked. Both default to the tracker's settings.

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
        if not defaults.get("gate"):
            defaults.pop("gate", None)

        def register(call: F) -> F:
            if kind in self._functions:
                raise ValueError(f"a function is already registered for {kind or 'all other kinds'}")
            self._functions[kind] = JobFunction(
                call,
                kind,
                interrupt,
                self._middleware,
                retry_on=retry_on,
                retry_undecodable=self._retry_undecodable if retry_undecodable is None else retry_undecodable,
                reject_missing_fields=self._reject_missing_fields if reject_missing_fields is None else reject_missing_fields,
                enforce_at_most_once=self._enforce_at_most_once,
                transaction_mode=self._transaction_mode,
                capture_print=self._capture_print,
                failure_hooks=self._failure_hooks,
            )
            self._functions[kind].is_at_most_once = bool(defaults.get("at_most_once"))
            self._functions[kind].is_declared_secret = bool(defaults.get("secret_payload"))
            if kind is not None:
                self._defaults[kind] = defaults
                with contextlib.suppress(AttributeError):  # A bound method does not accept attributes.
                    call.__raftsman_job__ = (kind, self.node_group)  # type: ignore[attr-defined]
                    call.__raftsman_options__ = defaults  # type: ignore[attr-defined]
            return call

        return register

    def failure_handler[F: Callable[..., Any]](self, job: Kind, *, kind: str | None = None) -> Callable[[F], F]:
        """Returns a decorator that registers the failure handler of a job's function, or of a kind.

            @tracker.failure_handler(convert)
            def convert_failed(upload: Upload, failure: RunFailure) -> None: ...

        The cluster runs it once for each run that ends without success, even if the job crashed its worker. It takes the job's
        payload or arguments, and optionally a `RunFailure` and a `JobContext`. It has 20 retries.

        Its `kind` defaults to that of the job with the suffix `.failed`. Submits of the function and this tracker's schedules
        name it by themselves. A job that is submitted by the name of its kind needs the option `failure_handler`.
        """
        job_kind, options = resolve_kind(job)
        handler_kind = kind or f"{job_kind}.failed"
        if len(handler_kind) > _KIND_LENGTH_MAX:
            raise ValueError(f"the kind {handler_kind!r} has more than {_KIND_LENGTH_MAX} characters; pass a shorter kind=...")
        if options.get("node_group", self.node_group) != self.node_group:
            raise ValueError(f"a failure handler runs in its job's node group; use the TaskTracker of {options['node_group']!r}")

        is_secret = options.get("secret_payload") or (
            job_kind in self._functions and self._functions[job_kind].has_secret_payload
        )

        def register(call: F) -> F:
            self.job(handler_kind, secret_payload=bool(is_secret))(call)
            self._functions[handler_kind].is_failure_handler = True
            self._defaults.setdefault(job_kind, {})["failure_handler"] = handler_kind
            getattr(job, "__raftsman_options__", {})["failure_handler"] = handler_kind
            return call

        return register

    def cron(
        self, job: Kind | Steps, expression: str, payload: Any = None, *, name: str | None = None, **options: Unpack[JobOptions]
    ) -> None:
        """Declares a cron schedule, which the TaskTracker registers at each start.

            tracker.cron(report, "0 0 2 * * ?", name="nightly", time_zone="Asia/Shanghai")

        `name` is the schedule's task id, and defaults to the kind. An unchanged schedule keeps its due runs and stays suspended
        if an operator has suspended it. If the cluster rejects a schedule, the TaskTracker drains and raises `Rejected`.
        One with no occurrence left ends. Removing this call cancels the schedule only if there is a `schedule_set`.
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
        """Like `cron`, for a fixed interval. The first run is at the first registration, and deploys keep the interval."""
        self._add_schedule(job, payload, name, {**options, "every": interval})

    def on_process_start[H: Hook](self, hook: H) -> H:
        """A decorator for a function that runs before the first job: in each child process or, with threads, in the worker.

        The function takes no arguments. An async one runs on the event loop of the async jobs. If it raises, the worker ends
        with `WorkerSetupError`. If it contains `yield`, the code after that runs after the stop hooks.
        """
        check_hook(hook)
        self._start_hooks.append(hook)
        return hook

    def on_process_stop[H: Hook](self, hook: H) -> H:
        """Like `on_process_start`, for the time after the last job. Stop hooks run in reverse order, and errors are logged.

        A child process has 10 seconds for them. They do not run in a child that crashes or is killed.
        """
        check_hook(hook)
        self._stop_hooks.append(hook)
        return hook

    def __enter__(self) -> TaskTracker:
        self.start()
        return self

    def _add_schedule(self, job: Kind | Steps, payload: Any, name: str | None, options: JobOptions) -> None:
        if (self._owner or self)._sessions:
            raise ValueError("schedules are registered when the TaskTracker starts; declare them before that")
        name = name or options.get("task_id") or (None if isinstance(job, Steps) else resolve_kind(job)[0])
        if not name:
            raise TypeError("the schedule of a workflow needs a name; pass name=...")
        if name in self._schedules:
            raise ValueError(f"two schedules have the name {name!r}; give each its own with name=...")
        encode_options(options, job)  # Reports a wrong option at the line that has it.
        self._schedules[name] = Job(job, payload, **merge_options(options, {"task_id": name}))

    def _schedules_with_defaults(self) -> dict[str, Job]:
        jobs = {}
        for name, job in self._schedules.items():
            defaults = self._defaults.get(job.kind, {}) if isinstance(job.kind, str) else {}
            if isinstance(job.kind, str) and job.kind in self._functions and self._functions[job.kind].has_secret_payload:
                defaults = {**defaults, "secret_payload": True}
            jobs[name] = Job(job.kind, job.payload, **merge_options(defaults, job.options))
        return jobs

    def _resolve_functions(self) -> None:
        if not self._functions:
            fix = "register a function with @tracker.job(...)"
            raise TypeError(f"the TaskTracker has no jobs for node group {self.node_group}; {fix}")
        for function in self._functions.values():
            function.resolve()
