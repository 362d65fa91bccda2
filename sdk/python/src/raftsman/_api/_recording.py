"""A transport for tests, which records submits instead of sending them."""

import json
import threading
from dataclasses import dataclass, field
from typing import Any, Self

from .._encoding import _serialization
from ..errors import RaftsmanError, batch_rejection
from ..options import Kind, resolve_kind
from . import _redirect
from ._job_check import invalid, problems
from ._request import Request

_REQUEST_ID_LENGTH_MAX = 256


@dataclass(frozen=True)
class RecordedJob:
    """A submit that a `RecordingTransport` has accepted. `all` holds the complete job as the HTTP API would receive it."""

    job_id: str
    task_id: str
    node_group: str
    kind: str
    params: dict[str, str]
    payload_bytes: bytes
    all: dict[str, Any] = field(repr=False)
    transaction: Any = field(default=None, repr=False)
    """The transaction that the submit named, or `None` for a direct submit."""

    @property
    def payload(self) -> Any:
        """The payload as a function without annotations would receive it, such as parsed JSON."""
        return _serialization.read(self.payload_bytes, Any, self.all["content_type"])

    def payload_as[T](self, kind: type[T]) -> T:
        """Decodes the payload as a type, such as a dataclass."""
        value: T = _serialization.read(self.payload_bytes, kind, self.all["content_type"])
        return value


class Recorder:
    """The part of `raftsman.testing.RecordingTransport` that clients use."""

    def __init__(self) -> None:
        self._lock, self._jobs, self._count = threading.Lock(), list[RecordedJob](), 0

    def jobs(self, kind: Kind | None = None) -> list[RecordedJob]:
        """Returns the recorded jobs in order: all of them, or those of one kind or registered function."""
        name = None if kind is None else resolve_kind(kind)[0]
        with self._lock:
            return [job for job in self._jobs if name in (None, job.kind)]

    def clear(self) -> None:
        """Discards the recorded jobs."""
        with self._lock:
            self._jobs.clear()

    def __enter__(self) -> Self:
        _redirect.recorders.append(self)
        return self

    def __exit__(self, *_: object) -> None:
        _redirect.recorders.remove(self)

    def _respond(self, request: Request) -> dict[str, Any]:
        if request.method != "POST" or request.target not in ("/v1/jobs", "/v1/jobs/batch", "/v1/schedules"):
            raise unsupported_call(f"{request.method} {request.target.partition('?')[0]}")
        body = json.loads(request.encode_body() or b"")
        if len(request.request_id or "") > _REQUEST_ID_LENGTH_MAX:
            raise batch_rejection(_refusal({"request_id": f"must have at most {_REQUEST_ID_LENGTH_MAX} characters"}))
        if request.target == "/v1/jobs/batch":
            return {"results": [self._record(job) for job in body["jobs"]]}
        result = self._record(body["job"] if request.target == "/v1/schedules" else body)
        if "refusal" in result:
            raise batch_rejection(result["refusal"])
        return result

    def _record(self, job: dict[str, Any], transaction: object = None) -> dict[str, Any]:
        if found := problems(job):
            return {"outcome": "REFUSED", "refusal": _refusal(found)}
        payload = _serialization.decode_field(job, "payload")
        with self._lock:
            self._count += 1
            job_id = f"{self._count}.0"
            names = (job["task_id"], job["node_group"], job["kind"])
            self._jobs.append(RecordedJob(job_id, *names, job.get("params") or {}, payload, job, transaction))
        return {"outcome": "ACCEPTED", "job_id": job_id, "revision": 1}


def unsupported_call(call: str) -> RaftsmanError:
    """Returns the error for a call that only a cluster could answer."""
    fix = "run the recorded jobs with its method run, or use the raftsman_cluster fixture"
    return RaftsmanError(f"a recording client only records submits, so it cannot perform {call}; {fix}")


def _refusal(fields: dict[str, str]) -> dict[str, Any]:
    violations = [{"field": name, "problem": problem} for name, problem in fields.items()]
    return {"reason": "INVALID_ARGUMENT", "message": str(invalid(fields)), "violations": violations}
