"""The JobClient, which submits, awaits, manages and reads jobs."""

import inspect
import uuid
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, Generic, Literal, NoReturn, TypedDict, Unpack, overload

from ._api import _job_operations, _redirect, _submit
from ._api._access import Access
from ._api._job_operations import NOT_GIVEN
from ._api._operation import Operation, Pages, perform
from ._api._outbox import Insert, Outbox
from ._api._recording import Recorder, unsupported_call
from ._api._transport import Transport
from ._support import _guesses
from ._support._typing import AsyncReturns, Payload, Plain, Result, Returns, Typed, Value
from .arguments import BoundJob, rebind
from .calendars import Calendars
from .checkpoints import RunCheckpoints
from .context import JobContext
from .errors import Rejected
from .feedback import Feedback, Listener
from .gates import Gates
from .groups import Group, GroupInfo, list_groups
from .job_info import JobInfo, JobResult, LogLine, LogPage
from .middleware import Middleware, check_middleware
from .options import Job, JobOptions, Kind, SubmitOptions
from .progress import Backfill, Child, Explanation, StepStatus
from .schedules import Schedules
from .steps import StepRef, Steps


class _Settings(TypedDict, total=False):
    """The keyword arguments that all overloads of both clients' constructors share."""

    node_group: str
    identity: str | None
    request_timeout: float
    access: Access | None
    middleware: Iterable[Middleware]
    transport: Recorder | None
    outbox: Insert | None


class JobClient(Generic[Typed]):
    """A client for one cluster. It is cheap to create, connects on first use and is thread-safe.

    `addresses` is a comma-separated list of JobTrackers. It defaults to `access.addresses`, and then to RAFTSMAN_ADDR.
    `node_group` is the default node group of submitted jobs. A call is retried on the next JobTracker until one responds,
    for at most `request_timeout` seconds. Retries are idempotent, so a call takes effect at most once.

    `middleware` wraps each submit. With `typed_results=True`, `JobHandle.result` converts the result of a submitted function
    to its declared return type, such as a dataclass. Otherwise it returns the parsed JSON.

    `outbox` is the application's function that inserts one row into the table `raftsman_outbox`. A submit that names a
    `transaction` calls it with that value and the row's text.

    With a `raftsman.testing.RecordingTransport` as its `transport`, the client records its submits instead of sending them.
    """

    @overload
    def __init__(
        self: JobClient[Literal[True]],
        addresses: str | None = None,
        *,
        typed_results: Literal[True],
        **settings: Unpack[_Settings],
    ) -> None: ...
    @overload
    def __init__(
        self: JobClient[bool], addresses: str | None = None, *, typed_results: bool = False, **settings: Unpack[_Settings]
    ) -> None: ...
    @_guesses.explain_keywords(_guesses.CLIENT)
    def __init__(
        self,
        addresses: str | None = None,
        *,
        node_group: str = "default",
        identity: str | None = None,
        request_timeout: float = 30.0,
        access: Access | None = None,
        middleware: Iterable[Middleware] = (),
        typed_results: bool = False,
        transport: Recorder | None = None,
        outbox: Insert | None = None,
    ) -> None:
        if outbox is not None and not callable(outbox):
            raise TypeError("invalid outbox; use a function that takes a transaction and a row's text, and inserts the row")
        self._insert_row = outbox
        if transport is not None and not isinstance(transport, Recorder):
            raise TypeError(f"invalid transport {transport!r}; use a raftsman.testing.RecordingTransport")
        self._own_recorder = transport
        access = _merge_access(addresses, access)
        self._own_transport = Transport(access)
        self._has_address, self._created_under = bool(access.addresses), _redirect.current()
        self.node_group = node_group
        self.identity = identity or f"client-{uuid.uuid4().hex[:16]}"
        self.request_timeout = request_timeout
        self._typed_results = typed_results
        self._middleware = check_middleware(middleware)

    # One overload for each shape of a job function lets type checkers compare the payload with its parameter.
    @overload
    def submit(
        self, kind: Callable[[JobContext, Payload], AsyncReturns[Value]], payload: Payload, **options: Unpack[SubmitOptions]
    ) -> JobHandle[Value, Typed]: ...
    @overload
    def submit(
        self, kind: Callable[[Payload, JobContext], AsyncReturns[Value]], payload: Payload, **options: Unpack[SubmitOptions]
    ) -> JobHandle[Value, Typed]: ...
    @overload
    def submit(
        self, kind: Callable[[JobContext], AsyncReturns[Value]], payload: Any = None, **options: Unpack[SubmitOptions]
    ) -> JobHandle[Value, Typed]: ...
    @overload
    def submit(
        self, kind: Callable[[Payload], AsyncReturns[Value]], payload: Payload, **options: Unpack[SubmitOptions]
    ) -> JobHandle[Value, Typed]: ...
    @overload
    def submit(
        self, kind: Callable[[], AsyncReturns[Value]], payload: None = None, **options: Unpack[SubmitOptions]
    ) -> JobHandle[Value, Typed]: ...
    @overload
    def submit(
        self, kind: Callable[[JobContext, Payload], Returns[Value]], payload: Payload, **options: Unpack[SubmitOptions]
    ) -> JobHandle[Value, Typed]: ...
    @overload
    def submit(
        self, kind: Callable[[Payload, JobContext], Returns[Value]], payload: Payload, **options: Unpack[SubmitOptions]
    ) -> JobHandle[Value, Typed]: ...
    @overload
    def submit(
        self, kind: Callable[[JobContext], Returns[Value]], payload: Any = None, **options: Unpack[SubmitOptions]
    ) -> JobHandle[Value, Typed]: ...
    @overload
    def submit(
        self, kind: Callable[[Payload], Returns[Value]], payload: Payload, **options: Unpack[SubmitOptions]
    ) -> JobHandle[Value, Typed]: ...
    @overload
    def submit(
        self, kind: Callable[[], Returns[Value]], payload: None = None, **options: Unpack[SubmitOptions]
    ) -> JobHandle[Value, Typed]: ...
    @overload
    def submit(self, kind: str | Steps, payload: Any = None, **options: Unpack[SubmitOptions]) -> JobHandle[Any, Typed]: ...
    # A submit with a transaction has no handle.
    @overload
    def submit(
        self,
        kind: Callable[[JobContext, Payload], object],
        payload: Payload,
        *,
        transaction: object,
        **options: Unpack[JobOptions],
    ) -> None: ...
    @overload
    def submit(
        self,
        kind: Callable[[Payload, JobContext], object],
        payload: Payload,
        *,
        transaction: object,
        **options: Unpack[JobOptions],
    ) -> None: ...
    @overload
    def submit(
        self,
        kind: Callable[[JobContext], object] | str | Steps,
        payload: Any = None,
        *,
        transaction: object,
        **options: Unpack[JobOptions],
    ) -> None: ...
    @overload
    def submit(
        self, kind: Callable[[Payload], object], payload: Payload, *, transaction: object, **options: Unpack[JobOptions]
    ) -> None: ...
    @overload
    def submit(
        self, kind: Callable[[], object], payload: None = None, *, transaction: object, **options: Unpack[JobOptions]
    ) -> None: ...
    def submit(
        self,
        kind: Kind | Steps,
        payload: Any = None,
        *_: NoReturn,
        request_id: str | None = None,
        transaction: object = NOT_GIVEN,
        **options: Unpack[JobOptions],
    ) -> JobHandle | None:
        """Submits a job. `JobOptions` describes the options.

            job = client.submit("order.ship", {"order_id": 7}, node_group="trade", max_retries=3)

        `kind` may also be a function that is registered with a TaskTracker, such a function with its arguments from `bind`,
        or the `Steps` of a workflow. Calls with the same `request_id` within 24 hours submit the job only once.

        With a `transaction`, the job is checked and passed to the client's `outbox` function, whose errors are raised unchanged.
        The cluster creates the job after the commit, so the call returns `None`. It takes no `request_id`.
        """
        if _:
            raise TypeError(_guesses.SEVERAL_PAYLOADS)
        if transaction is not NOT_GIVEN:
            self._insert([Job(kind, payload, **options)], transaction, request_id)
            return None
        return self._handle_for(kind, self._perform(_submit.submit(self._submitter, Job(kind, payload, **options), request_id)))

    def outbox_json(self, kind: Kind | Steps, payload: Any = None, **options: Unpack[JobOptions]) -> str:
        """Returns the row that a `submit` with a transaction would insert. It does not contact the cluster."""
        return self._outbox.row(Job(kind, payload, **options))

    def cron(self, kind: Kind | Steps, expression: str, payload: Any = None, **options: Unpack[JobOptions]) -> JobHandle:
        """Submits a job that runs on a cron schedule.

            client.cron("report", "0 0 2 * * ?", task_id="nightly", time_zone="Asia/Shanghai")

        With a `task_id`, this is safe to call at every startup, because it replaces the active job with that task id.
        """
        return self.submit(kind, payload, **_submit.cron_options(expression, options))

    @overload
    def submit_many(self, jobs: Iterable[Job], *, request_id: str | None = None) -> list[JobHandle | Rejected]: ...
    @overload
    def submit_many(self, jobs: Iterable[Job], *, transaction: object) -> None: ...
    def submit_many(
        self, jobs: Iterable[Job], *, request_id: str | None = None, transaction: object = NOT_GIVEN
    ) -> list[JobHandle | Rejected] | None:
        """Submits up to 10,000 jobs in one call. Returns a handle or a `Rejected` error for each job, in the same order.

        With a `transaction`, it inserts one row for each job and returns `None`. An invalid job fails the call before any insert.
        """
        batch = list(jobs)
        if transaction is not NOT_GIVEN:
            self._insert(batch, transaction, request_id)
            return None
        results = self._perform(_submit.submit_many(self._submitter, batch, request_id))
        return [
            item if isinstance(item, Rejected) else self._handle_for(job._bound or job.kind, item)
            for job, item in zip(batch, results, strict=False)
        ]

    def job(self, job_id: str) -> JobHandle:
        """Returns a handle for a job id, such as `42.0`, without contacting the cluster."""
        return JobHandle(self, job_id)

    def task(self, task_id: str, node_group: str | None = None) -> JobHandle:
        """Returns the active job with this task id or, if there is none, the most recent job that had it."""
        return self.job(self._perform(_job_operations.find_task(node_group or self.node_group, task_id)))

    def signal_task(
        self, task_id: str, name: str, payload: Any = None, *, node_group: str | None = None, request_id: str | None = None
    ) -> str:
        """Like `JobHandle.signal`, for the active job with this task id."""
        group = node_group or self.node_group
        return self._perform(_job_operations.signal_task(task_id, name, payload, node_group=group, request_id=request_id))

    def jobs(self, **filters: Any) -> Iterator[JobInfo]:
        """Iterates over jobs, fetching pages as needed: `client.jobs(node_group="trade", states=["READY", "DEAD"])`.

        The filters are those of `GET /v1/jobs`, such as `kind`, `search`, `owner`, `tags`, `queue` and `newest_first`.
        `top_level_only=True` leaves out the children of workflows.
        """
        return self._iterate(_job_operations.jobs(filters))

    def group(self, name: str | None = None) -> Group:
        """Returns a node group, by default the client's, without contacting the cluster: `client.group("mail").counts()`."""
        return Group(self, self.node_group if name is None else name)

    def groups(self) -> list[GroupInfo]:
        """Returns the node groups with their counts, sorted by name."""
        return self._perform(list_groups())

    @property
    def schedules(self) -> Schedules:
        """The calls for schedules that the application's users edit: `client.schedules.list()`."""
        return Schedules(self)

    def gates(self, node_group: str | None = None) -> Gates:
        """Returns the gates of a node group, by default the client's: `client.gates().release("ledger", "acme")`."""
        return Gates(self, node_group or self.node_group)

    def calendars(self) -> Calendars:
        """Returns the cluster's business calendars: `client.calendars().set("office", holidays=[date(2031, 1, 1)])`."""
        return Calendars(self)

    def listen(self, group: str, handler: Callable[[Feedback], Any], *, concurrency: int = 8) -> Listener:
        """Calls `handler` in background threads with the result of each run whose job was submitted with `feedback=group`.

            with client.listen("shop", record): ...        # or client.listen("shop", record).run()

        If the handler raises, the feedback is delivered again later, possibly to another member of the group.
        """
        if self._recorder:
            raise unsupported_call("listen")
        return Listener(self._transport, group, self.identity, handler, concurrency)

    def close(self) -> None:
        """Closes the client's connections. The client reconnects if it is used again."""
        self._own_transport.close()

    def __enter__(self) -> JobClient[Typed]:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    @property
    def _transport(self) -> Transport:
        """A client without an explicit address follows a test cluster that started after it was created."""
        test_cluster = _redirect.current()
        if test_cluster is None or self._has_address or test_cluster is self._created_under:
            return self._own_transport
        return test_cluster

    @property
    def _recorder(self) -> Recorder | None:
        return self._own_recorder or (_redirect.recorders[-1] if _redirect.recorders else None)

    @property
    def _submitter(self) -> _submit.Submitter:
        return _submit.Submitter(self.node_group, self._middleware)

    @property
    def _outbox(self) -> Outbox:
        return Outbox(self._submitter, self._insert_row, self._recorder)

    def _insert(self, jobs: Sequence[Job], transaction: object, request_id: str | None) -> None:
        with self._outbox.inserts(jobs, transaction, request_id) as inserts:
            for insert in inserts:
                # Returning from here would lose the job without an error.
                if inspect.isawaitable(result := insert()):
                    if inspect.iscoroutine(result):
                        result.close()
                    raise TypeError("the outbox function is async, but a JobClient cannot await it; use an AsyncJobClient")

    def _handle_for(self, kind: Kind | Steps, result: dict[str, Any]) -> JobHandle:
        function = kind if self._typed_results and callable(kind) else None
        bound, unchanged = kind if isinstance(kind, BoundJob) else None, result.get("unchanged", False)
        return JobHandle(self, result["job_id"], result["outcome"], result["revision"], unchanged, function, bound)

    def _perform[T](self, operation: Operation[T]) -> T:
        if recorder := self._recorder:
            return perform(operation, recorder._respond)
        return perform(operation, lambda request: self._transport.fetch(request, self.request_timeout))

    def _iterate[T](self, pages: Pages[T] | None) -> Iterator[T]:
        token = None
        while pages and token != "":
            page, token = self._perform(pages.fetch(token))
            yield from page


@dataclass(frozen=True)
class JobHandle(Generic[Result, Typed]):
    """A reference to a job in the cluster.

    After a submission, `outcome` is `ACCEPTED`, `EXISTS` or `REPLACED`. `unchanged` is true if the outcome is `REPLACED` but
    an identical periodic job existed, so nothing changed.

    Methods that change the job return the outcome that the API reports, such as `CANCEL_REQUESTED`.
    """

    client: JobClient = field(repr=False, compare=False)
    id: str
    outcome: str = field(default="", compare=False)
    revision: int = field(default=0, compare=False)
    unchanged: bool = field(default=False, compare=False)
    #: The function whose declared return type `result` converts to.
    _function: Callable[..., Any] | None = field(default=None, repr=False, compare=False)
    #: The result of `bind`, if the job was submitted as one.
    _bound: BoundJob[Any] | None = field(default=None, repr=False, compare=False)

    @overload
    def result(self: JobHandle[Value, Literal[True]], timeout: float | None = None, *, run_id: str | None = None) -> Value: ...  # type: ignore[overload-overlap]
    @overload
    def result(self: JobHandle[Plain, bool], timeout: float | None = None, *, run_id: str | None = None) -> Plain: ...
    @overload
    def result(self, timeout: float | None = None, *, run_id: str | None = None) -> Any: ...
    @overload
    def result[T](self, timeout: float | None = None, *, returns: type[T], run_id: str | None = None) -> T: ...
    def result(self, timeout: float | None = None, *, returns: Any = NOT_GIVEN, run_id: str | None = None) -> Any:
        """Waits for the job, or for its run `run_id`, and returns its result, converted to the type `returns` if one is given.

        If the client has `typed_results=True`, `returns` defaults to the return type of the submitted function.
        Raises `JobFailed` if the job did not succeed, and `NotFinished` if it is still active after `timeout` seconds.
        """
        return self.client._perform(_job_operations.result(self.id, timeout, returns, self._function, run_id))

    def wait(self, timeout: float | None = None, *, run_id: str | None = None) -> JobResult:
        """Waits for the job, or its run `run_id`, to finish in any state. Raises `NotFinished` after `timeout` seconds."""
        return self.client._perform(_job_operations.wait(self.id, timeout, run_id))

    def info(self) -> JobInfo:
        """Returns the job's current state."""
        return self.client._perform(_job_operations.info(self.id))

    @overload
    def logs(self) -> Iterator[LogLine]: ...
    @overload
    def logs(self, *, after: str | None) -> LogPage: ...
    def logs(self, *, after: str | None = NOT_GIVEN) -> Iterator[LogLine] | LogPage:
        """Iterates over the job log, which holds the job's events and the lines that its code logged.

        With `after`, it instead returns a `LogPage` of up to 1,000 new lines. Pass `None` or an empty string at first, and then
        the `cursor` of the previous page.
        """
        if after is NOT_GIVEN:
            return self.client._iterate(_job_operations.logs(self.id))
        return self.client._perform(_job_operations.logs_after(self.id, after))

    def steps(self, *, run_id: str | None = None) -> dict[str, StepStatus]:
        """Returns the progress of each step by name, for the newest run or for the run `run_id`."""
        return self.client._perform(_job_operations.steps(self.id, run_id))

    def children(
        self, step: StepRef = "shards", *, only: Literal["ACTIVE", "SUCCEEDED", "FAILED"] | None = None, run_id: str | None = None
    ) -> Iterator[Child]:
        """Iterates over the children of a step in index order. The default is the only step of a sharded job."""
        yield from self.client._iterate(self.client._perform(_job_operations.children(self.id, step, only, run_id)))

    def explain(self, step: StepRef | None = None, *, run_id: str | None = None) -> Explanation:
        """Explains why the newest run, or one of its steps, is waiting, was skipped, started late or failed."""
        return self.client._perform(_job_operations.explain(self.id, step, run_id))

    def checkpoints(self, name: str | None = None, *, run_id: str | None = None) -> RunCheckpoints:
        """Returns the checkpoints and unread signals of the newest run. `name` selects one checkpoint, with its whole value."""
        return self.client._perform(_job_operations.checkpoints(self.id, name, run_id))

    def signal(self, name: str, payload: Any = None, *, run_id: str | None = None, request_id: str | None = None) -> str:
        """Sends a signal to the job's only active run, or to the run `run_id`, and returns the run's id.

        The run keeps the signal until `JobContext.receive` or a step takes it. The payload is encoded like a result. Calls with
        the same `request_id` send one signal. Raises `Conflict` if there is no such active run, or if its inbox is full.
        """
        return self.client._perform(_job_operations.signal(self.id, name, payload, run_id=run_id, request_id=request_id))

    def approve(self, step: StepRef, reason: str = "", *, run_id: str | None = None) -> None:
        """Approves the waiting children of a step. Raises `Conflict` if the step is not waiting for an approval.

        It needs `run_id` if the job's work has changed since the run started, or if runs with different input are waiting.
        """
        self.client._perform(_job_operations.decide_approval(self.id, step, run_id, "resume", reason))

    def reject(self, step: StepRef, reason: str = "", *, run_id: str | None = None) -> None:
        """Rejects the waiting children of a step. Raises `Conflict` if the step is not waiting for an approval."""
        self.client._perform(_job_operations.decide_approval(self.id, step, run_id, "reject", reason))

    def backfill(
        self,
        start: datetime,
        end: datetime,
        *,
        parallel: int = 1,
        missing: bool = False,
        allow_repeat: bool = False,
        priority: int | None = None,
        dry_run: bool = False,
        request_id: str | None = None,
    ) -> Backfill:
        """Runs a copy of this periodic job for each of its scheduled times from `start` (inclusive) to `end` (exclusive).

        The times that have succeeded are left out, unless `allow_repeat` is set without `missing`.
        `dry_run` only counts the times.
        """
        fields = {"parallel": parallel, "missing": missing, "priority": priority, "dry_run": dry_run}
        return self.client._perform(
            _job_operations.backfill(
                self.id, (start, end), self.client.job, request_id=request_id, allow_repeat=allow_repeat, **fields
            )
        )

    def cancel(self, reason: str = "") -> str:
        """Cancels the job.

        Returns `CANCELLED` if nothing is running or will run, and `CANCEL_REQUESTED` if an execution was asked to stop.
        """
        return self.client._perform(_job_operations.change(self.id, "cancel", reason))

    def terminate(self, reason: str = "", *, run_id: str | None = None, cleanup: bool = False) -> str:
        """Stops the job's current run, or the run `run_id`. Later scheduled runs still take place.

        With `cleanup`, a workflow still runs the steps that run always or on failure.
        """
        return self.client._perform(_job_operations.terminate(self.id, reason, run_id, cleanup=cleanup))

    def suspend(self, reason: str = "") -> str:
        """Suspends the job. Running executions finish, but nothing else starts until the job is resumed."""
        return self.client._perform(_job_operations.change(self.id, "suspend", reason))

    def resume(self, reason: str = "") -> str:
        """Resumes a suspended job."""
        return self.client._perform(_job_operations.change(self.id, "resume", reason))

    def trigger(
        self,
        reason: str = "",
        *,
        payload: Any = NOT_GIVEN,
        content_type: str | None = None,
        params: dict[str, str] | None = None,
    ) -> str:
        """Runs the job now, regardless of its schedule.

        `payload` replaces the job's payload, and `params` are added to its params, for this run only. They may have 64 KiB in
        total. The payload may be a result of `bind`.
        """
        return self.client._perform(
            _job_operations.trigger(
                self.id,
                reason,
                payload=rebind(self._bound, payload),
                content_type=content_type,
                params=params,
            )
        )

    def start_run(
        self,
        reason: str = "",
        *,
        payload: Any = NOT_GIVEN,
        content_type: str | None = None,
        params: dict[str, str] | None = None,
        request_id: str | None = None,
    ) -> str:
        """Triggers the job like `trigger`, and returns the `run_id` for `result`, `wait`, `approve` and `terminate`.

        Calls with the same `request_id` start only one run. Raises `NotFound` if the job does not exist.
        """
        overrides = {"payload": rebind(self._bound, payload), "content_type": content_type, "params": params}
        return self.client._perform(_job_operations.start_run(self.id, reason, request_id=request_id, **overrides))

    @_guesses.explain_keywords({})
    def retry(
        self,
        reason: str = "",
        *,
        include_failed: bool = False,
        rerun: Sequence[StepRef] = (),
        skip: Sequence[StepRef] = (),
        from_start: bool = False,
        allow_repeat: bool = False,
    ) -> str:
        """Retries the job's last DEAD run or, with `include_failed`, its last FAILED or DEAD run.

        Returns `ACCEPTED`, or `NOT_DEAD` if there is no such run. A workflow resumes at its failed steps.
        The steps in `rerun` run again although they succeeded, and the failed steps in `skip` count as successful.
        The new run keeps the checkpoints. With `from_start`, it keeps no checkpoints, signals or finished steps.
        A retry that repeats a success which it does not name fails with `PRECONDITION_FAILED`, unless `allow_repeat` confirms it.
        """
        return self.client._perform(
            _job_operations.retry(
                self.id, reason, rerun, skip, from_start=from_start, include_failed=include_failed, allow_repeat=allow_repeat
            )
        )

    def dismiss(self, reason: str = "") -> str:
        """Marks the job's last FAILED or DEAD run as handled. Returns `DISMISSED`, or `NOT_DEAD` if there is no such run."""
        return self.client._perform(_job_operations.dismiss(self.id, reason))

    def delete(self, reason: str = "") -> str:
        """Deletes the job and its history. Returns `DELETED`, `NOT_FOUND`, or `EXECUTING` if a run must end first."""
        return self.client._perform(_job_operations.delete_job(self.id, reason))

    def update(
        self, *, payload: Any = NOT_GIVEN, expected_revision: int = 0, reason: str = "", **options: Unpack[JobOptions]
    ) -> str:
        """Changes only the given settings: `job.update(cron="0 0 3 * * ?", priority=5)`.

        If `expected_revision` is not 0 and the job has another revision, nothing changes and the outcome is
        `REVISION_CONFLICT`. `None` removes a `gate`, `calendar`, `shift`, `start_time`, `end_time` or `spread`. The
        `payload` may be a result of `bind`.
        """
        payload = rebind(self._bound, payload)
        return self.client._perform(
            _job_operations.update(self.id, reason, payload=payload, expected_revision=expected_revision, options=options)
        )


def _merge_access(addresses: str | None, access: Access | None) -> Access:
    access = access or Access()
    return Access(**{**access.__dict__, "addresses": addresses or access.addresses})
