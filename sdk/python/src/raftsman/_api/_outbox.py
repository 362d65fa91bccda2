"""Turns submits into the rows of the cluster's outbox table."""

import contextlib
import functools
import json
from collections.abc import Callable, Iterator, Sequence
from typing import Any, NamedTuple, NoReturn

from .._encoding._serialization import decode_field
from ..options import Job
from . import _submit
from ._job_check import invalid, problems
from ._recording import Recorder

#: The application's function that inserts a row. It takes the transaction and the row's text.
type Insert = Callable[[Any, str], object]

#: The cluster's limits for the text of a row, and for the job that it decodes from it.
_ROW_BYTES_MAX, _JOB_BYTES_MAX = 12 << 20, 4 << 20

_encode_json = json.JSONEncoder(ensure_ascii=False, separators=(",", ":")).encode


class Outbox(NamedTuple):
    """The settings of a client that affect a submit with a transaction."""

    submitter: _submit.Submitter
    insert: Insert | None
    recorder: Recorder | None

    @contextlib.contextmanager
    def inserts(self, jobs: Sequence[Job], transaction: object, request_id: object) -> Iterator[list[Callable[[], object]]]:
        """Checks all jobs, and yields the calls that insert their rows, so that each client can make them in its own way.

        The block runs inside the middleware. The jobs are recorded if it succeeds.
        """
        if transaction is None:
            raise invalid({"transaction": "is None; pass what the client's outbox function needs, or omit it to submit directly"})
        if self.insert is None and self.recorder is None:
            raise invalid({"outbox": "is not set, but a submit with a transaction needs it; create the client with outbox=..."})
        if request_id is not None:
            raise invalid({"request_id": "cannot be combined with a transaction, because each row is submitted once; remove it"})
        with _submit.encoded_in_middleware(self.submitter, jobs) as bodies:
            rows = [_row(body, f"job {index}: " if len(bodies) > 1 else "") for index, body in enumerate(bodies)]
            yield [functools.partial(self.insert, transaction, row) for row in rows] if self.insert is not None else []
            if self.recorder:
                for body in bodies:
                    self.recorder._record(json.loads(_encode_json(body)), transaction)

    def row(self, job: Job) -> str:
        """Returns the text of a job's row."""
        with _submit.encoded_in_middleware(self.submitter, [job]) as (body,):
            return _row(body, "")


def _row(job: dict[str, Any], error_prefix: str) -> str:
    if found := problems(job):
        raise invalid(found, error_prefix)
    if _is_object_or_array(job.get("payload", "")):
        # The cluster stores such a value as it is written, so it must not be encoded again.
        others = _encode_json({name: value for name, value in job.items() if name != "payload"})
        row = f'{others[:-1]},"payload":{job["payload"]}}}'
    else:
        row = _encode_json(job)
    try:
        sizes = ((len(row.encode()), _ROW_BYTES_MAX, "as text"), (_payload_bytes(job), _JOB_BYTES_MAX, "of payloads"))
    except UnicodeEncodeError:
        raise invalid({"job": "has an option with a lone surrogate; use valid Unicode"}, error_prefix) from None
    for size, limit, what in sizes:
        if size > limit:
            problem = f"has {size} bytes {what}; at most {limit} are allowed, so store its data elsewhere and pass a reference"
            raise invalid({"job": problem}, error_prefix)
    return row


def _payload_bytes(job: dict[str, Any]) -> int:
    return len(decode_field(job, "payload")) + sum(map(_payload_bytes, job.get("steps", ())))


def _is_object_or_array(text: str) -> bool:
    """Whether the text is strictly valid JSON of that type, without surrounding white space."""
    if text[:1] + text[-1:] not in ("{}", "[]"):
        return False
    try:
        json.loads(text, parse_int=str, parse_constant=_reject_constant)
    except ValueError, RecursionError:
        return False
    return True


def _reject_constant(name: str) -> NoReturn:
    raise ValueError(f"{name} is not JSON")
