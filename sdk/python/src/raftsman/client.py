"""The JobClient, which submits, awaits, manages and reads jobs."""

from __future__ import annotations

import time
import uuid
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import TYPE_CHECKING, Any, Callable, Literal, TypeVar, overload

from . import _aliases, _redirect, _serialization
from ._access import Access
from ._levels import GATE_FIELDS, GATES_LEVEL, level_error, read_level, uses_gate_fields
from ._time_format import format_timestamp, parse_timestamp
from ._transport import ATTEMPT_TIMEOUT, Cancellation, Transport, path, query
from .calendars import Calendars
from .errors import Conflict, JobFailed, NotAllowed, NotApplied, NotFinished, Rejected, UnreadableValue, batch_rejection
from .feedback import Feedback, Listener
from .gates import Gates
from .job_info import JobInfo as JobInfo  # noqa: PLC0414 (the released location of the class)
from .middleware import Middleware, check_middleware
from .options import Job, JobOptions, Kind, encode_options, resolve_kind, write_payload
from .progress import Backfill, Child, Explanation, StepStatus
from .steps import StepRef, Steps, step_name, step_names

if TYPE_CHECKING:
    from typing_extensions import Unpack

T = TypeVar("T")

#: The length of one long poll for a result, in seconds. The client then polls again, in case the JobTracker has failed.
_WAIT_POLL_TIMEOUT = 5.0
_UNCHANGED: Any = object()
#: The feature level that introduced run overrides.
_OVERRIDES_LEVEL = 8
#: The feature level that introduced workflows and routing, and the fields of a job that require it.
_WORKFLOWS_LEVEL = 9
_WORKFLOW_FIELDS = ("steps", "shards", "auto_shards", "broadcast", "parallel", "tolerate", "labels", "sticky_key", "may_spawn")


class JobClient:
    """A client for one cluster. It is cheap to create, connects on first use and is thread-safe.

    `addresses` is a comma-separated list of JobTrackers. It defaults to `access.addresses`, and then to RAFTSMAN_ADDR.
    `node_group` is the default node group of submitted jobs. A call is retried on the next JobTracker until one responds,
    for at most `request_timeout` seconds. Retries are idempotent, so a call takes effect at most once.
    """

    @overload
    def __init__(
        self,
        addresses: str | None = None,
        *,
        node_group: str = "default",
        identity: str | None = None,
        request_timeout: float = 30.0,
        access: Access | None = None,
        middleware: Iterable[Middleware] = (),
    ) -> None: ...
    @overload
    def __init__(
        self,
        addresses: str | None = None,
        *,
        node_group: str = ...,
        identity: str | None = None,
        patience: float,
        access: Access | None = None,
        middleware: Iterable[Middleware] = (),
    ) -> None: ...
    @_aliases.keyword_aliases(patience="request_timeout")
    def __init__(
        self,
        addresses: str | None = None,
        *,
        node_group: str = "default",
        identity: str | None = None,
        request_timeout: float = 30.0,
        access: Access | None = None,
        middleware: Iterable[Middleware] = (),
    ) -> None:
        access = _merge_access(addresses, access)
        self._own_transport = Transport(access)
        self._has_address, self._created_under = bool(access.addresses), _redirect.current()
        self.node_group = node_group
        self.identity = identity or f"client-{uuid.uuid4().hex[:16]}"
        self.request_timeout = request_timeout
        self._level = 0
        self._middleware = check_middleware(middleware)

    @property
    def patience(self) -> float:
        """@private The released name of `request_timeout`."""
        return self.request_timeout

    @patience.setter
    def patience(self, seconds: float) -> None:
        self.request_timeout = seconds

    def submit(
        self, kind: Kind | Steps, payload: Any = None, *, request_id: str | None = None, **options: Unpack[JobOptions]
    ) -> JobHandle:
        """Submits a job. `JobOptions` describes the options.

            job = client.submit("order.ship", {"order_id": 7}, node_group="trade", max_retries=3)

        `kind` may also be a function that is registered with a TaskTracker, or the `Steps` of a workflow. Calls with the same
        `request_id` within 24 hours submit the job only once.
        """
        job = self._encode_job(Job(kind, payload, **options))
        response = self._mutate("jobs", body=job, request_id=request_id)
        return self._handle_for(response)

    def cron(self, kind: Kind | Steps, expression: str, payload: Any = None, **options: Unpack[JobOptions]) -> JobHandle:
        """Submits a job that runs on a cron schedule.

            client.cron("report", "0 0 2 * * ?", task_id="nightly", time_zone="Asia/Shanghai")

        With a `task_id`, this is safe to call at every startup, because it replaces the active job with that task id.
        """
        cron_options: JobOptions = {"on_conflict": "REPLACE", **options, "cron": expression}
        return self.submit(kind, payload, **cron_options)

    def submit_many(self, jobs: Iterable[Job], *, request_id: str | None = None) -> list[JobHandle | Rejected]:
        """Submits up to 10,000 jobs in one call. Returns a handle or a `Rejected` error for each job, in the same order."""
        body = {"jobs": [self._encode_job(job) for job in jobs]}
        if not body["jobs"]:
            return []
        response = self._mutate("jobs", "batch", body=body, request_id=request_id)
        return [
            batch_rejection(result.get("refusal", {})) if result["outcome"] == "REFUSED" else self._handle_for(result)
            for result in response["results"]
        ]

    def job(self, job_id: str) -> JobHandle:
        """Returns a handle for a job id, such as `42.0`, without contacting the cluster."""
        return JobHandle(self, job_id)

    def task(self, task_id: str, node_group: str | None = None) -> JobHandle:
        """Returns the active job with this task id or, if there is none, the most recent job that had it."""
        return JobHandle(self, self._read("groups", node_group or self.node_group, "tasks", task_id)["job"]["job_id"])

    def jobs(self, **filters: Any) -> Iterator[JobInfo]:
        """Iterates over jobs, fetching pages as needed: `client.jobs(node_group="trade", states=["READY", "DEAD"])`.

        The filters are those of `GET /v1/jobs`, such as `kind`, `search`, `owner`, `tags`, `queue` and `newest_first`.
        `top_level_only=True` leaves out the children of workflows.
        """
        parameters = {name: _query_value(value) for name, value in filters.items()}
        yield from map(JobInfo.of, self._pages(path("jobs"), "jobs", **{"page_size": 200, **parameters}))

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
        return Listener(self._transport, group, self.identity, handler, concurrency)

    def close(self) -> None:
        """Closes the client's connections. The client reconnects if it is used again."""
        self._own_transport.close()

    def __enter__(self) -> JobClient:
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

    def _require_overrides_support(self) -> None:
        """During an upgrade, a JobTracker may forward a trigger to an older leader, which would ignore its overrides."""
        try:
            level = self._read("cluster").get("feature_level", 0)
        except NotAllowed:
            # A scoped token may not read the level. An older JobTracker still rejects the unknown field.
            return
        if level < _OVERRIDES_LEVEL:
            raise level_error("run overrides")

    def _require_workflow_support(self) -> None:
        """During an upgrade, a JobTracker may forward a workflow to an older leader, which would store it as a plain job."""
        self._require_level(_WORKFLOWS_LEVEL, "workflows and routing")

    def _require_gate_support(self) -> None:
        self._require_level(GATES_LEVEL, "gates, debounce, calendars, start and end times, and spread")

    def _require_level(self, level: int, feature: str) -> None:
        """The level never decreases, so it is read again only while it is too low."""
        if self._level < level:
            self._level = max(self._level, read_level(self._request))
        if self._level < level:
            raise level_error(feature)

    def _encode_options(self, options: JobOptions) -> dict[str, Any]:
        fields = encode_options(options)
        if uses_gate_fields(fields):
            self._require_gate_support()
        elif any(name in fields for name in _WORKFLOW_FIELDS):
            self._require_workflow_support()
        return fields

    def _handle_for(self, result: dict[str, Any]) -> JobHandle:
        return JobHandle(self, result["job_id"], result["outcome"], result["revision"], result.get("unchanged", False))

    def _encode_job(self, job: Job) -> dict[str, Any]:
        if job.options.get("debounce") is not None and not job.options.get("task_id"):
            text = "debounce merges the submits that have the same task id; pass task_id=..."
            raise Rejected(text, reason="INVALID_ARGUMENT", fields={"task_id": "is required with debounce"})
        function_options: JobOptions
        if isinstance(job.kind, Steps):
            kind, function_options = "workflow", {"steps": job.kind}
        else:
            kind, function_options = resolve_kind(job.kind)
        defaults: JobOptions = {"node_group": self.node_group, "task_id": uuid.uuid4().hex, **function_options}
        payload_fields = write_payload(job.payload, job.options.get("content_type"))
        fields = self._encode_options({**defaults, **job.options})
        # Only an update has something to remove, and an older JobTracker rejects these names even without a value.
        fields = {name: value for name, value in fields.items() if value is not None or name not in GATE_FIELDS}
        return {"kind": kind, **fields, **payload_fields}

    def _request(self, method: str, target: str, body: dict[str, Any] | None = None, **call_options: Any) -> dict[str, Any]:
        response: dict[str, Any] = self._transport.call(method, target, body, timeout=self.request_timeout, **call_options).value
        return response

    def _pages(self, target: str, name: str, /, **parameters: Any) -> Iterator[dict[str, Any]]:
        """Iterates over the list `name` of a paged response."""
        token: str | None = None
        while True:
            response = self._request("GET", target + query(**{**parameters, "page_token": token}))
            yield from response.get(name, [])
            token = response.get("next_page_token")
            if not token:
                return

    def _read(self, *parts: str) -> dict[str, Any]:
        return self._request("GET", path(*parts))

    def _mutate(self, *parts: str, body: dict[str, Any], request_id: str | None = None) -> dict[str, Any]:
        return self._request("POST", path(*parts), body, mutates=True, request_id=request_id or uuid.uuid4().hex)


@dataclass(frozen=True)
class LogLine:
    """An entry in the job log. `type` is `BIZ` for a line that the job's own code logged."""

    time: datetime | None
    level: str
    type: str
    text: str
    run_id: str


@dataclass(frozen=True)
class JobResult:
    """A finished job's final state, with the result or error of its last run and that run's number of attempts."""

    state: str
    result_bytes: bytes = field(repr=False)
    error: str
    attempts: int

    @staticmethod
    @_aliases.keyword_aliases(told="data")
    def of(data: dict[str, Any]) -> JobResult:
        """Parses the response of `GET /v1/jobs/{job_id}/result`."""
        run = data.get("run", {})
        return JobResult(
            data["state"], _serialization.decode_field(run, "result"), run.get("error", ""), len(run.get("attempts", []))
        )


Ended = JobResult
"""@private The released name of `JobResult`."""


@dataclass(frozen=True)
class JobHandle:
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

    @overload
    def result(self, timeout: float | None = None) -> Any: ...
    @overload
    def result(self, timeout: float | None = None, *, returns: type[T]) -> T: ...
    def result(self, timeout: float | None = None, *, returns: Any = Any) -> Any:
        """Waits for the job to finish and returns its result, converted to the type `returns` if one is given.

        Raises `JobFailed` if the job did not succeed, and `NotFinished` if it is still active after `timeout` seconds.
        """
        return self._result_of(self.wait(timeout), returns)

    def _result_of(self, job_result: JobResult, returns: Any) -> Any:
        if job_result.state != "SUCCEEDED":
            raise JobFailed(self.id, job_result.state, job_result.error, job_result.attempts)
        try:
            return _serialization.read(job_result.result_bytes, returns)
        except UnreadableValue as error:
            raise UnreadableValue(f"cannot decode the result of job {self.id}: {error}") from None

    def wait(self, timeout: float | None = None) -> JobResult:
        """Waits for the job to finish in any state. Raises `NotFinished` if it is still active after `timeout` seconds."""
        return self._wait(timeout, None)

    def _wait(self, timeout: float | None, cancellation: Cancellation | None) -> JobResult:
        deadline = float("inf") if timeout is None else time.monotonic() + timeout
        state = "unknown"
        while True:
            remaining = max(deadline - time.monotonic(), 0.001)
            poll_timeout = min(remaining, _WAIT_POLL_TIMEOUT)
            target = path("jobs", self.id, "result") + query(timeout=f"{max(round(poll_timeout * 1000), 1)}ms")
            call_options: Any = {
                "timeout": min(self.client.request_timeout, remaining + 1),
                "attempt_timeout": poll_timeout + ATTEMPT_TIMEOUT,
            }
            try:
                response = self.client._transport.call("GET", target, abort=cancellation, **call_options).value
                if response["done"]:
                    return JobResult.of(response)
                state = response["state"]
            except NotApplied:
                if time.monotonic() < deadline:
                    raise
            if time.monotonic() >= deadline:
                text = f"job {self.id} did not finish within {timeout} s (state: {state}); it was not cancelled, so wait again"
                raise NotFinished(text, reason="DEADLINE_EXCEEDED", retryable=True)

    def info(self) -> JobInfo:
        """Returns the job's current state."""
        return JobInfo.of(self.client._read("jobs", self.id)["job"])

    def logs(self) -> Iterator[LogLine]:
        """Iterates over the job log, which holds the job's events and the lines that its code logged."""
        for line in self.client._pages(path("jobs", self.id, "logs"), "entries", page_size=1000):
            logged_at = parse_timestamp(line.get("time"))
            yield LogLine(logged_at, line["level"], line["type"], line.get("text", ""), line.get("run_id", ""))

    def steps(self, *, run_id: str | None = None) -> dict[str, StepStatus]:
        """Returns the progress of each step by name, for the newest run or for the run `run_id`."""
        statuses = map(StepStatus.of, self._read_steps(run_id).get("steps", []))
        return {status.name: status for status in statuses}

    def children(
        self, step: StepRef = "shards", *, only: Literal["ACTIVE", "SUCCEEDED", "FAILED"] | None = None, run_id: str | None = None
    ) -> Iterator[Child]:
        """Iterates over the children of a step in index order. The default is the only step of a sharded job."""
        run_id = run_id or self._read_steps(None).get("run", {}).get("run_id")
        if run_id:
            target = self._run_path(run_id, "children")
            yield from map(Child.of, self.client._pages(target, "children", step=step_name(step), filter=only, page_size=1000))

    def explain(self, step: StepRef | None = None, *, run_id: str | None = None) -> Explanation:
        """Explains why the newest run, or one of its steps, is waiting, was skipped, started late or failed."""
        target = self._run_path(run_id, "explain") + query(step=None if step is None else step_name(step))
        return Explanation.of(self.client._request("GET", target))

    def approve(self, step: StepRef, reason: str = "", *, run_id: str | None = None) -> None:
        """Approves the waiting children of a step. Raises `Conflict` if the step is not waiting for an approval."""
        for child in self._awaiting_approval(step_name(step), run_id):
            child.resume(reason)

    def reject(self, step: StepRef, reason: str = "", *, run_id: str | None = None) -> None:
        """Rejects the waiting children of a step. Raises `Conflict` if the step is not waiting for an approval."""
        for child in self._awaiting_approval(step_name(step), run_id):
            child.cancel(reason)

    def backfill(
        self,
        start: datetime,
        end: datetime,
        *,
        parallel: int = 1,
        missing: bool = False,
        priority: int | None = None,
        dry_run: bool = False,
        request_id: str | None = None,
    ) -> Backfill:
        """Runs a copy of this periodic job for each of its scheduled times from `start` (inclusive) to `end` (exclusive).

        `missing` leaves out the times that have a successful run. `dry_run` only counts the times.
        """
        body: dict[str, Any] = {"from_time": format_timestamp(start), "to_time": format_timestamp(end)}
        body.update(parallel=parallel, missing=missing, priority=priority, dry_run=dry_run)
        self.client._require_workflow_support()
        response = self.client._mutate("jobs", self.id, "backfill", body=body, request_id=request_id)
        job = self.client.job(response["job_id"]) if response.get("job_id") else None
        count = response.get("planned_times", {}).get("count", 0)
        return Backfill(job, count, response.get("exists", False), response.get("already_succeeded", 0))

    def _run_path(self, run_id: str | None, resource: str) -> str:
        if not run_id:
            return path("jobs", self.id, resource)
        job_id, _, number = run_id.partition("/")
        return path("jobs", job_id, "runs", number, resource)

    def _read_steps(self, run_id: str | None) -> dict[str, Any]:
        return self.client._request("GET", self._run_path(run_id, "steps"))

    def _awaiting_approval(self, step: str, run_id: str | None) -> list[JobHandle]:
        response = self._read_steps(run_id)
        statuses = {status.name: status for status in map(StepStatus.of, response.get("steps", []))}
        if step not in statuses:
            raise Rejected(f"job {self.id} has no step {step!r}; its steps are {list(statuses)}", reason="INVALID_ARGUMENT")
        is_approval = statuses[step].all["step"].get("approval", False)
        children = self.children(step, only="ACTIVE", run_id=response.get("run", {}).get("run_id")) if is_approval else iter(())
        waiting = [self.client.job(child.job_id) for child in children if child.state == "SUSPENDED"]
        if not waiting:
            text = f"step {step} of job {self.id} is not waiting for an approval; its state is {statuses[step].state}"
            raise Conflict(text, reason="WORKFLOW_REJECTED")
        return waiting

    def cancel(self, reason: str = "") -> str:
        """Cancels the job.

        Returns `CANCELLED` if nothing is running or will run, and `CANCEL_REQUESTED` if an execution was asked to stop.
        """
        return self._perform("cancel", reason)

    def terminate(self, reason: str = "", *, run_id: str | None = None) -> str:
        """Stops the job's current run, or the run `run_id`. Later scheduled runs still take place."""
        run = run_id or self.info().all.get("run", {}).get("run_id")
        if not run:
            return "NOT_EXECUTING"
        job_id, _, number = run.partition("/")
        outcome: str = self.client._mutate("jobs", job_id, "runs", number, "terminate", body=_reason_field(reason))["outcome"]
        return outcome

    def suspend(self, reason: str = "") -> str:
        """Suspends the job. Running executions finish, but nothing else starts until the job is resumed."""
        return self._perform("suspend", reason)

    def resume(self, reason: str = "") -> str:
        """Resumes a suspended job."""
        return self._perform("resume", reason)

    def trigger(
        self,
        reason: str = "",
        *,
        payload: Any = _UNCHANGED,
        content_type: str | None = None,
        params: dict[str, str] | None = None,
    ) -> str:
        """Runs the job now, regardless of its schedule.

        `payload` replaces the job's payload, and `params` are added to its params, for this run only. They may have 64 KiB in
        total. Raises `Conflict` if they are given and the cluster is below feature level 8.
        """
        overrides: dict[str, Any] = {"content_type": content_type} if content_type else {}
        if payload is not _UNCHANGED:
            overrides.update(write_payload(payload, content_type))
        if params:
            overrides["params"] = params
        if not overrides:
            return self._perform("trigger", reason)
        self.client._require_overrides_support()
        body = {"overrides": overrides, **_reason_field(reason)}
        outcome: str = self.client._mutate("jobs", self.id, "trigger", body=body)["outcome"]
        return outcome

    def retry(self, reason: str = "", *, rerun: Sequence[StepRef] = (), skip: Sequence[StepRef] = ()) -> str:
        """Retries the job's last dead run. A workflow resumes at its failed steps.

        The steps in `rerun` run again although they succeeded, and the failed steps in `skip` count as successful.
        """
        if not rerun and not skip:
            return self._perform("retry", reason)
        self.client._require_workflow_support()
        body = {"rerun_steps": step_names(rerun), "skip_steps": step_names(skip), **_reason_field(reason)}
        outcome: str = self.client._mutate("jobs", self.id, "retry", body=body)["outcome"]
        return outcome

    @overload
    def update(
        self, *, payload: Any = ..., expected_revision: int = 0, reason: str = "", **options: Unpack[JobOptions]
    ) -> str: ...
    @overload
    def update(self, *, payload: Any = ..., revision: int, reason: str = "", **options: Unpack[JobOptions]) -> str: ...
    @_aliases.keyword_aliases(revision="expected_revision")
    def update(
        self, *, payload: Any = _UNCHANGED, expected_revision: int = 0, reason: str = "", **options: Unpack[JobOptions]
    ) -> str:
        """Changes only the given settings: `job.update(cron="0 0 3 * * ?", priority=5)`.

        If `expected_revision` is not 0 and the job has another revision, nothing changes and the outcome is
        `REVISION_CONFLICT`. `None` removes a `gate`, `calendar`, `shift`, `start_time`, `end_time` or `spread`.
        """
        payload_fields = {} if payload is _UNCHANGED else write_payload(payload, options.get("content_type"))
        body = {
            "job": {**self.client._encode_options(options), **payload_fields},
            "expected_revision": expected_revision,
            **_reason_field(reason),
        }
        outcome: str = self.client._mutate("jobs", self.id, "update", body=body)["outcome"]
        return outcome

    def _perform(self, operation: str, reason: str) -> str:
        outcome: str = self.client._mutate("jobs", self.id, operation, body=_reason_field(reason))["outcome"]
        return outcome


def _reason_field(reason: str) -> dict[str, Any]:
    return {"reason": reason} if reason else {}


def _query_value(value: Any) -> Any:
    return str(value).lower() if isinstance(value, bool) else value


def _merge_access(addresses: str | None, access: Access | None) -> Access:
    access = access or Access()
    return Access(**{**access.__dict__, "addresses": addresses or access.addresses})
