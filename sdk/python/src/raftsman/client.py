"""The JobClient: submits jobs, waits for them, steers and reads them."""

from __future__ import annotations

import time
import uuid
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from datetime import datetime
from typing import TYPE_CHECKING, Any, Callable, TypeVar, overload

from . import _redirect, _values
from ._access import Access
from ._link import ANSWER_WITHIN, Cancellation, Link, path, query
from ._spans import read_instant
from .errors import JobFailed, NotDone, NotFinished, Refused, UnreadableValue, refusal_in_batch
from .feedback import Feedback, Listener
from .options import Job, JobOptions, Kind, named, spec, write_payload

if TYPE_CHECKING:
    from typing_extensions import Unpack

T = TypeVar("T")

#: So long the answer to a wait is held back; then it is asked again, since a JobTracker may have died meanwhile.
_HOLD = 5.0
_AS_IT_IS: Any = object()


class JobClient:
    """Speaks to a cluster. It is cheap, connects when it is used, and any number of threads may share one.

    Where the JobTrackers are is taken from RAFTSMAN_ADDR, else from `access`. Each call is repeated at the next JobTracker
    until one answers, for `patience` seconds, and is done once.
    """

    def __init__(
        self,
        addresses: str | None = None,
        *,
        node_group: str = "default",
        identity: str | None = None,
        patience: float = 30.0,
        access: Access | None = None,
    ) -> None:
        access = _access(addresses, access)
        self._own_link = Link(access)
        self._has_address, self._created_under = bool(access.addresses), _redirect.current()
        self.node_group = node_group
        self.identity = identity or f"client-{uuid.uuid4().hex[:16]}"
        self.patience = patience

    def submit(
        self, kind: Kind, payload: Any = None, *, request_id: str | None = None, **options: Unpack[JobOptions]
    ) -> JobHandle:
        """Submits a job; `JobOptions` has what can be said about it.

            job = client.submit("order.ship", {"order_id": 7}, node_group="trade", max_retries=3)

        The kind may also be a function of a TaskTracker. Within 24 hours a call with the same `request_id` is done once.
        """
        job = self._job(Job(kind, payload, **options))
        told = self._change("jobs", body=job, request_id=request_id)
        return self._submitted(told)

    def cron(self, kind: Kind, expression: str, payload: Any = None, **options: Unpack[JobOptions]) -> JobHandle:
        """Runs a job at each instant of an expression.

            client.cron("report", "0 0 2 * * ?", task_id="nightly", time_zone="Asia/Shanghai")

        A program may say so at each start: with a task id the live job becomes what is said here.
        """
        given: JobOptions = {"on_conflict": "REPLACE", **options, "cron": expression}
        return self.submit(kind, payload, **given)

    def submit_many(self, jobs: Iterable[Job], *, request_id: str | None = None) -> list[JobHandle | Refused]:
        """Submits up to 10,000 jobs in one call; each has its own answer, in their order."""
        body = {"jobs": [self._job(job) for job in jobs]}
        if not body["jobs"]:
            return []
        told = self._change("jobs", "batch", body=body, request_id=request_id)
        return [
            refusal_in_batch(one.get("refusal", {})) if one["outcome"] == "REFUSED" else self._submitted(one)
            for one in told["results"]
        ]

    def job(self, job_id: str) -> JobHandle:
        """A job by its id, such as `42.0`. The cluster is not asked."""
        return JobHandle(self, job_id)

    def task(self, task_id: str, node_group: str | None = None) -> JobHandle:
        """The live job with a task id, else the last one that had it."""
        return JobHandle(self, self._read("groups", node_group or self.node_group, "tasks", task_id)["job"]["job_id"])

    def jobs(self, **filters: Any) -> Iterator[JobInfo]:
        """Lists jobs, page by page: `client.jobs(node_group="trade", states=["READY", "DEAD"])`.

        The filters are those of `GET /v1/jobs`, such as `kind`, `task_id_prefix`, `queue`, `newest_first`.
        """
        token: str | None = None
        while True:
            asked = {name: _in_query(value) for name, value in filters.items()}
            told = self._ask("GET", path("jobs") + query(**{"page_size": 200, **asked, "page_token": token}))
            yield from (JobInfo.of(job) for job in told["jobs"])
            token = told.get("next_page_token")
            if not token:
                return

    def listen(self, group: str, handler: Callable[[Feedback], Any], *, concurrency: int = 8) -> Listener:
        """Hears how the runs ended whose jobs were submitted with `feedback=group`, in threads of its own.

            with client.listen("shop", book): ...        # or client.listen("shop", book).run()

        What the handler raises is a failure: the feedback comes again, later and perhaps to another member of the group.
        """
        return Listener(self._link, group, self.identity, handler, concurrency)

    def close(self) -> None:
        """Closes its connections; it opens new ones when it is used again."""
        self._own_link.close()

    def __enter__(self) -> JobClient:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    @property
    def _link(self) -> Link:
        """A client without an explicit address follows a test cluster that started after it was created."""
        test_cluster = _redirect.current()
        if test_cluster is None or self._has_address or test_cluster is self._created_under:
            return self._own_link
        return test_cluster

    def _submitted(self, result: dict[str, Any]) -> JobHandle:
        return JobHandle(self, result["job_id"], result["outcome"], result["revision"], result.get("unchanged", False))

    def _job(self, job: Job) -> dict[str, Any]:
        kind, of_function = named(job.kind)
        made: JobOptions = {"node_group": self.node_group, "task_id": uuid.uuid4().hex, **of_function}
        given = write_payload(job.payload, job.options.get("content_type"))
        return {"kind": kind, **spec({**made, **job.options}), **given}

    def _ask(self, method: str, where: str, body: dict[str, Any] | None = None, **how: Any) -> dict[str, Any]:
        told: dict[str, Any] = self._link.call(method, where, body, patience=self.patience, **how).value
        return told

    def _read(self, *parts: str) -> dict[str, Any]:
        return self._ask("GET", path(*parts))

    def _change(self, *parts: str, body: dict[str, Any], request_id: str | None = None) -> dict[str, Any]:
        return self._ask("POST", path(*parts), body, changes=True, request_id=request_id or uuid.uuid4().hex)


@dataclass(frozen=True)
class JobInfo:
    """A job as the cluster has it. `all` is everything, as the HTTP API tells it."""

    job_id: str
    task_id: str
    node_group: str
    kind: str
    state: str
    revision: int
    next_time: datetime | None
    error: str
    all: dict[str, Any] = field(repr=False)

    @staticmethod
    def of(told: dict[str, Any]) -> JobInfo:
        """Of a `StoredJob`."""
        job, run = told["spec"], told.get("run", {})
        return JobInfo(
            told["job_id"], job["task_id"], job["node_group"], job["kind"], told["state"], told["revision"],
            read_instant(told.get("next_time")), run.get("error", ""), told,
        )  # fmt: skip


@dataclass(frozen=True)
class LogLine:
    """A line of the job log: `type` is `BIZ` for what the job's code wrote."""

    time: datetime | None
    level: str
    type: str
    text: str
    run_id: str


@dataclass(frozen=True)
class Ended:
    """How a job ended: the result or the error of its last run, and how often that was tried."""

    state: str
    result_bytes: bytes = field(repr=False)
    error: str
    attempts: int

    @staticmethod
    def of(told: dict[str, Any]) -> Ended:
        """Of the answer to a wait."""
        run = told.get("run", {})
        return Ended(told["state"], _values.exact(run, "result"), run.get("error", ""), len(run.get("attempts", [])))


@dataclass(frozen=True)
class JobHandle:
    """A job in the cluster.

    After a submit `outcome` is `ACCEPTED`, `EXISTS` or `REPLACED`. What acts on the job answers what that achieved, in the
    words of the product, such as `CANCEL_REQUESTED`.

    `unchanged` is true if the outcome is `REPLACED` but an identical periodic job existed, so nothing changed.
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
        """Waits for the end and gives what the job returned, as a `returns` if one is given.

        Raises `JobFailed` if it did not succeed, and `NotFinished` if the timeout (seconds) comes first.
        """
        return self._result_of(self.wait(timeout), returns)

    def _result_of(self, ended: Ended, returns: Any) -> Any:
        if ended.state != "SUCCEEDED":
            raise JobFailed(self.id, ended.state, ended.error, ended.attempts)
        try:
            return _values.read(ended.result_bytes, returns)
        except UnreadableValue as error:
            raise UnreadableValue(f"the result of job {self.id} cannot be read: {error}") from None

    def wait(self, timeout: float | None = None) -> Ended:
        """Waits for the end, however that is. Raises `NotFinished` if the timeout (seconds) comes first."""
        return self._wait(timeout, None)

    def _wait(self, timeout: float | None, cancellation: Cancellation | None) -> Ended:
        until = float("inf") if timeout is None else time.monotonic() + timeout
        state = "not known"
        while True:
            left = max(until - time.monotonic(), 0.001)
            hold = min(left, _HOLD)
            where = path("jobs", self.id, "result") + query(timeout=f"{max(round(hold * 1000), 1)}ms")
            how: Any = {"patience": min(self.client.patience, left + 1), "answer_within": hold + ANSWER_WITHIN}
            try:
                told = self.client._link.call("GET", where, given_up=cancellation, **how).value
                if told["done"]:
                    return Ended.of(told)
                state = told["state"]
            except NotDone:
                if time.monotonic() < until:
                    raise
            if time.monotonic() >= until:
                text = f"job {self.id} has not ended after {timeout} s; it is {state} and goes on, so ask again"
                raise NotFinished(text, reason="DEADLINE_EXCEEDED", retryable=True)

    def info(self) -> JobInfo:
        """What the cluster has of it."""
        return JobInfo.of(self.client._read("jobs", self.id)["job"])

    def logs(self) -> Iterator[LogLine]:
        """Its job log: what happened to it, and what its code wrote."""
        token: str | None = None
        while True:
            where = path("jobs", self.id, "logs") + query(page_size=1000, page_token=token)
            told = self.client._ask("GET", where)
            for line in told["entries"]:
                at = read_instant(line.get("time"))
                yield LogLine(at, line["level"], line["type"], line.get("text", ""), line.get("run_id", ""))
            token = told.get("next_page_token")
            if not token:
                return

    def cancel(self, reason: str = "") -> str:
        """Ends the job. CANCELLED: nothing of it runs or will. CANCEL_REQUESTED: what executes was told to stop."""
        return self._act("cancel", reason)

    def terminate(self, reason: str = "", *, run_id: str | None = None) -> str:
        """Stops what it executes, or one run; later instants come."""
        run = run_id or self.info().all.get("run", {}).get("run_id")
        if not run:
            return "NOT_EXECUTING"
        job_id, _, number = run.partition("/")
        answer: str = self.client._change("jobs", job_id, "runs", number, "terminate", body=_because(reason))["outcome"]
        return answer

    def suspend(self, reason: str = "") -> str:
        """What executes ends by itself, nothing else starts until the job is resumed."""
        return self._act("suspend", reason)

    def resume(self, reason: str = "") -> str:
        """Lets a suspended job go on."""
        return self._act("resume", reason)

    def trigger(self, reason: str = "") -> str:
        """Runs it now, whatever its schedule says."""
        return self._act("trigger", reason)

    def retry(self, reason: str = "") -> str:
        """Runs its last dead run again."""
        return self._act("retry", reason)

    def update(self, *, payload: Any = _AS_IT_IS, revision: int = 0, reason: str = "", **options: Unpack[JobOptions]) -> str:
        """Changes what is named here and nothing else: `job.update(cron="0 0 3 * * ?", priority=5)`.

        With a `revision` only if the job still has that; else the answer is REVISION_CONFLICT.
        """
        given = {} if payload is _AS_IT_IS else write_payload(payload, options.get("content_type"))
        body = {"job": {**spec(options), **given}, "expected_revision": revision, **_because(reason)}
        answer: str = self.client._change("jobs", self.id, "update", body=body)["outcome"]
        return answer

    def _act(self, act: str, reason: str) -> str:
        answer: str = self.client._change("jobs", self.id, act, body=_because(reason))["outcome"]
        return answer


def _because(reason: str) -> dict[str, Any]:
    return {"reason": reason} if reason else {}


def _in_query(value: Any) -> Any:
    return str(value).lower() if isinstance(value, bool) else value


def _access(addresses: str | None, access: Access | None) -> Access:
    access = access or Access()
    return Access(**{**access.__dict__, "addresses": addresses or access.addresses})
