"""What the jobs did, as their workers recorded it, and the rules that compare it with the cluster's history. The rules are pure."""

from base64 import b64decode
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any

Json = dict[str, Any]


@dataclass
class Attempt:
    """One call of a job function."""

    #: It is unique, and the attempt reports it in its result or error.
    receipt: str
    has_finished: bool = False
    #: Whether the worker asked it to stop, as it does when its lease expires.
    was_stopped: bool = False


@dataclass
class Entry:
    """One submitted job."""

    task_id: str
    is_at_most_once: bool
    fails: bool
    seconds: float
    attempts: list[Attempt] = field(default_factory=list)
    handler_calls: int = 0


def problems(entry: Entry, job: Json | None) -> Iterator[str]:
    """Compares an acknowledged job with the API's record of it, after the cluster has had the time to finish it."""
    if job is None:
        yield "lost job"
        return
    run, has_ended = job["run"], "end_time" in job
    receipts = [attempt.receipt for attempt in entry.attempts if attempt.has_finished and not attempt.was_stopped]
    has_succeeded = job["state"] == "SUCCEEDED" or (bool(receipts) and not entry.fails)
    has_planned_outcome = bool(receipts) and (job["state"] == "SUCCEEDED") != entry.fails
    if not has_ended:
        yield "stuck run"
    if any(receipt not in stored_outcome(run) for receipt in receipts):
        yield "discarded result"
    if has_succeeded and (entry.handler_calls or run.get("failure_handler_job_id")):
        yield "failure handler of a success"
    if receipts and entry.fails and not entry.handler_calls:
        yield "failure without a handler"
    if entry.is_at_most_once and len(entry.attempts) > 1:
        yield "repeated at-most-once job"
    if has_ended and not has_planned_outcome and not has_lost_its_dispatch(entry, job):
        yield "wrong outcome"


def has_lost_its_dispatch(entry: Entry, job: Json) -> bool:
    """An at-most-once execution is never pushed twice. If a pause loses the push, the run is DEAD although it never started."""
    return entry.is_at_most_once and not entry.attempts and job["state"] == "DEAD" and bool(job["run"].get("outcome_unknown"))


def stored_outcome(run: Json) -> str:
    return f"{run.get('result', '')} {b64decode(run.get('result_base64', '')).decode()} {run.get('error', '')}"
