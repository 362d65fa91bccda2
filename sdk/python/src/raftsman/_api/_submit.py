"""The operations that submit jobs: defaults, trace context, middleware and encoding."""

from __future__ import annotations

import contextlib
import functools
import json
import uuid
from collections.abc import Iterable, Iterator, Sequence
from typing import TYPE_CHECKING, Any, NamedTuple
from urllib.parse import quote

from .._encoding._encoder import unordered_arrays
from .._encoding._secrecy import secret_if
from .._runtime._job_log import current
from .._support._ids import new_id
from ..errors import Conflict, Rejected, batch_rejection
from ..middleware import Middleware
from ..options import Job, JobOptions, encode_options, merge_options, resolve_kind, write_payload
from ..steps import Steps
from ._operation import Operation, post, request_id_text
from ._request import Request

if TYPE_CHECKING:
    from ..options import Kind

#: The namespace of the task ids that are derived from request ids. Changing it would break retries across releases.
_TASK_ID_NAMESPACE = uuid.UUID("7c1f0b0e-5a52-4c0b-9d0a-3f6a1d2e8b41")
_REMOVABLE_FIELDS = ("gate", "debounce", "start_time", "end_time", "spread")


class Submitter(NamedTuple):
    """The settings of a client that affect its submits."""

    node_group: str
    middleware: Sequence[Middleware]


class OtherKindExists(Conflict):
    """An active job of another kind has the task id, so its result would not be that of the submitted work."""


def submit(submitter: Submitter, job: Job, request_id: str | None) -> Operation[dict[str, Any]]:
    """Submits one job, and returns the API's result."""
    job = _resolve_with_task_id(job, submitter.node_group, request_id, 0)
    if not submitter.middleware:
        return (yield from send(submit_request(encode_job(job), request_id)))
    with contextlib.ExitStack() as stack:
        _enter_middleware(stack, submitter.middleware, job)
        return (yield from send(submit_request(encode_job(job), request_id)))


@contextlib.contextmanager
def encoded_in_middleware(submitter: Submitter, jobs: Sequence[Job]) -> Iterator[list[dict[str, Any]]]:
    """Yields the bodies that `submit` would send. The block runs inside the middleware of every job."""
    with contextlib.ExitStack() as stack:
        bodies = []
        for given in jobs:
            job = _resolve_with_task_id(given, submitter.node_group, None, 0)
            _enter_middleware(stack, submitter.middleware, job)
            bodies.append(encode_job(job))
        yield bodies


def put_schedule(submitter: Submitter, job: Job, *, declared: bool) -> Operation[dict[str, Any]]:
    """Puts a schedule, and returns the API's result with the `task` that middleware may have changed."""
    job = resolve_job(job, submitter.node_group, "")
    own_params = set(job.options.get("params") or ())
    with contextlib.ExitStack() as stack:
        _enter_middleware(stack, submitter.middleware, job)
        fields = encode_job(job)
        with secret_if(fields.get("secret_payload")):
            sets = unordered_arrays(job.payload)
        added = [f"params.{name}" for name in fields.get("params") or () if name not in own_params]
        body = {"job": fields, "declared": declared, "unordered_arrays": sets, "ignored_changes": added}
        result = yield _naming_execution(post("schedules", body=body))
        return {**result, "task": {"node_group": fields["node_group"], "task_id": fields["task_id"]}}


def send(request: Request) -> Operation[dict[str, Any]]:
    """Sends a `submit_request`, and returns the API's result."""
    result: dict[str, Any] = yield request
    _check_existing_kind(request.body or {}, result)
    return result


def _check_existing_kind(job: dict[str, Any], result: dict[str, Any]) -> None:
    if (existing := result.get("existing_kind")) and existing != job["kind"]:
        raise OtherKindExists(
            f"{job['kind']} was not submitted, because job {result['job_id']} of the kind {existing} has its task id",
            reason="JOB_EXISTS",
        )


def submit_request(job: dict[str, Any], request_id: str | None) -> Request:
    """Returns the request for an encoded job."""
    group, key = str(job.get("node_group")), request_id_text(request_id)
    request = Request("POST", "/v1/jobs", job, mutates=True, request_id=key, batch_group=group)
    return _naming_execution(request)


def submitter_header(execution_fields: dict[str, Any]) -> str:
    """Returns the header with which a running execution can submit to a full queue."""
    return ",".join(quote(str(execution_fields[name]), safe="") for name in ("execution", "node_group", "identity"))


def _naming_execution(request: Request) -> Request:
    running = current.get()
    fields = running._channel.execution_fields if running and running._channel else None
    return request._replace(submitter=submitter_header(fields)) if fields else request


def submit_many(submitter: Submitter, jobs: Sequence[Job], request_id: str | None) -> Operation[list[dict[str, Any] | Rejected]]:
    """Submits a batch, and returns the API's result or the rejection of each job."""
    results: dict[int, dict[str, Any] | Rejected] = {}
    pending: list[tuple[int, contextlib.ExitStack[bool | None], dict[str, Any]]] = []
    with contextlib.ExitStack() as batch:
        for index, given in enumerate(jobs):
            job = _resolve_with_task_id(given, submitter.node_group, request_id, index)
            try:
                with contextlib.ExitStack() as entering:
                    _enter_middleware(entering, submitter.middleware, job)
                    stack = batch.enter_context(entering.pop_all())
            except Rejected as error:
                results[index] = error
                continue
            pending.append((index, stack, encode_job(job)))
        if pending:
            bodies = [body for _, _, body in pending]
            groups = ",".join(sorted({str(body.get("node_group")) for body in bodies}))
            request = _naming_execution(post("jobs", "batch", body={"jobs": bodies}, request_id=request_id))
            response = yield request._replace(batch_group=groups)
            # The contexts end in the reverse order of their start, as context variables require.
            for (index, stack, body), result in reversed(list(zip(pending, response["results"], strict=False))):
                try:
                    with stack:
                        if result["outcome"] == "REFUSED":
                            raise batch_rejection(result.get("refusal", {}))
                        _check_existing_kind(body, result)
                    results[index] = result
                except Rejected as error:
                    results[index] = error
    return [results[index] for index in sorted(results)]


def resolve_job(job: Job, node_group: str, task_id: str) -> Job:
    """Returns a copy with the name of its kind and all default options."""
    kind, defaults = _kind_and_defaults(job.kind)
    running = current.get()
    trace: Any = {name: value for name, value in running.trace.items() if value} if running else {}
    options = merge_options({"node_group": node_group, "task_id": task_id, **trace, **defaults}, job.options)
    resolved = Job(kind, job.payload, **options)
    resolved._given_kind = job._given_kind
    return resolved


def resolve_with_default_id(job: Job, node_group: str, task_id: str) -> Job:
    """Like `resolve_job`, for a task id that does not count as the caller's choice."""
    return resolve_job(job, node_group, _GeneratedId(task_id))


def encode_job(job: Job) -> dict[str, Any]:
    """Returns the API's `Job` for a resolved job."""
    kind, _ = _kind_and_defaults(job.kind)
    if isinstance(task_id := job.options.get("task_id"), uuid.UUID):
        raise TypeError(f"invalid task_id {task_id!r}; a task id is a string, so pass task_id=str(...)")
    # Only an update has something to remove.
    encoded = encode_options(job.options, job._given_kind)
    fields = {name: value for name, value in encoded.items() if value is not None or name not in _REMOVABLE_FIELDS}
    if job.options.get("debounce") is not None and isinstance(job.options.get("task_id") or _GeneratedId(), _GeneratedId):
        text = "debounce merges the submits that have the same task id; pass task_id=..."
        raise Rejected(text, reason="INVALID_ARGUMENT", fields={"task_id": "is required with debounce"})
    with secret_if(fields.get("secret_payload")):
        return {"kind": kind, **fields, **write_payload(job.payload, job.options.get("content_type"))}


def cron_options(expression: str, options: JobOptions) -> JobOptions:
    """Returns the options of a cron job that replaces its previous version."""
    return {"on_conflict": "REPLACE", **options, "cron": expression}


class _GeneratedId(str):
    """A task id that neither the caller nor middleware has chosen."""


def _resolve_with_task_id(given: Job, node_group: str, request_id: str | None, index: int) -> Job:
    """Resolves a job. Its default task id is generated or, with a request id, derived from that and from the job.

    A repeated submit must have the same task id, because the cluster rejects a request id that is reused for a different job.
    Another job must not, because it would be ignored if the request id has expired and the first job is still active.
    The trace context is left out, because the cluster ignores it when it compares requests.
    """
    job = resolve_with_default_id(given, node_group, new_id())
    if request_id and isinstance(job.options["task_id"], _GeneratedId):
        content = ""
        with contextlib.suppress(Rejected, TypeError, ValueError):  # Middleware may yet correct the job.
            fields = {**encode_job(job), "task_id": None, "secret_params": None, "trace": None}
            if "secret_payload" in fields:  # A reader could test guesses of the payload against the task id.
                fields.update(payload=None, payload_base64=None, steps=None)
            content = json.dumps(fields, sort_keys=True)
        name = f"{index} {request_id_text(request_id)} {content}"
        job.options["task_id"] = _GeneratedId(uuid.uuid5(_TASK_ID_NAMESPACE, name).hex)
    return job


def _kind_and_defaults(kind: Kind | Steps) -> tuple[str, JobOptions]:
    return ("workflow", {"steps": kind}) if isinstance(kind, Steps) else resolve_kind(kind)


def _enter_middleware(stack: contextlib.ExitStack[bool | None], middleware: Iterable[Middleware], job: Job) -> None:
    for item in middleware:
        manager = item.around_submit(job)
        manager.__enter__()
        stack.push(functools.partial(_exit_without_suppressing, manager))


def _exit_without_suppressing(manager: contextlib.AbstractContextManager[object], *exception: Any) -> None:
    """A failed submit has no handle to return."""
    manager.__exit__(*exception)
