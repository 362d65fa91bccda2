"""What can go wrong with a call, named by what its caller can do next."""

from __future__ import annotations

import re
from typing import Any

_TOKEN_SECRET = re.compile(r"(rft_[^_\s]+_)[0-9A-Fa-f]{8,}")

#: What to do about a reason, in the words of a Python program; the other reasons say it in their message.
_CURES = {
    "UNAUTHENTICATED": "name the file with your token in RAFTSMAN_TOKEN_FILE",
    "PERMISSION_DENIED": "ask an admin for a token that may do this",
    "JOB_NOT_FOUND": "finished jobs are removed by age and by count; see `raftsman cluster limits`",
    "RUN_NOT_FOUND": "finished runs are removed by age and by count; see `raftsman cluster limits`",
    "JOB_EXISTS": "cancel it, take another task_id, or submit with on_conflict='REPLACE'",
    "REVISION_CONFLICT": "read the job, and decide anew on what it is now",
    "IDEMPOTENCY_MISMATCH": "give each new call a new request_id",
    "REQUEST_TOO_LARGE": "send it in smaller calls",
    "NO_JOBTRACKER": "check RAFTSMAN_ADDR and that the JobTrackers run",
    "NO_LEADER": "if it lasts, `raftsman cluster status` tells which JobTrackers are missing",
    "NOT_INITIALIZED": "run `raftsman cluster init` once",
    "BUSY": "call again later",
    "DISK_LOW": "free space on the JobTrackers' disks",
    "IDENTITY_IN_USE": "give each TaskTracker an identity of its own, or stop the other one",
}


class RaftsmanError(Exception):
    """Whatever this package raises by itself.

    `reason` is one of the product's errors, such as `JOB_EXISTS`. `retryable` is whether the same call may be made again as it
    is. `maybe_done` is whether it may have been done all the same. `fields` has what is wrong with each field.
    """

    def __init__(
        self,
        message: str,
        *,
        reason: str = "INTERNAL",
        retryable: bool = False,
        maybe_done: bool = False,
        fields: dict[str, str] | None = None,
    ) -> None:
        cure = _CURES.get(reason)
        super().__init__(redact(f"{message}: {cure}" if cure else message))
        self.reason = reason
        self.retryable = retryable
        self.maybe_done = maybe_done
        self.fields = {name: redact(problem) for name, problem in (fields or {}).items()}


class Refused(RaftsmanError):
    """Nothing was done: correct the call. `fields` says what is wrong with each."""


class NotAllowed(Refused):
    """Nothing was done: the caller needs a token, or another one."""


class NotFound(Refused):
    """There is no such job, run or node group, or it is forgotten."""


class Conflict(Refused):
    """Nothing was done, since things are not as the caller took them to be: read, and decide anew."""


class NotDone(RaftsmanError):
    """No JobTracker could do it in time, and surely nothing was done: call again later."""


class OutcomeUnknown(RaftsmanError):
    """No answer came in time, and it may have been done: call again with the same `request_id`, or read."""


class NotFinished(RaftsmanError, TimeoutError):
    """The job did not end in the time that was given. It goes on: ask again, do not submit it again."""


class JobFailed(RaftsmanError):
    """The job ended otherwise than with success: `state` says how, `error` why, `attempts` how often it was tried."""

    def __init__(self, job_id: str, state: str, error: str, attempts: int) -> None:
        times = "once" if attempts == 1 else f"{attempts} times"
        super().__init__(f"job {job_id} ended as {state}, tried {times}: {error or 'no error was given'}")
        self.job_id = job_id
        self.state = state
        self.error = error
        self.attempts = attempts


class UnreadableValue(RaftsmanError, ValueError):
    """A payload or a result is not what its reader takes it for."""


class TooManyBlockedJobs(RaftsmanError):
    """A TaskTracker has ended because more than `blocked_max` jobs ignored their run timeout. Restart the process."""


def redact(text: str) -> str:
    """Hides the secret part of tokens, such as one that was given in place of a file name."""
    return _TOKEN_SECRET.sub(r"\1***", text)


def refusal(reason: str, message: str, *, status: int = 400, fields: dict[str, str] | None = None) -> Refused:
    """The exception for a refusal by its reason and HTTP status."""
    kind = {401: NotAllowed, 403: NotAllowed, 404: NotFound, 409: Conflict, 412: Conflict}.get(status, Refused)
    return kind(message, reason=reason, fields=fields)


#: The refusals of single jobs in a batch have no status of their own.
_STATUS = {"JOB_EXISTS": 409, "REVISION_CONFLICT": 409, "PERMISSION_DENIED": 403, "JOB_NOT_FOUND": 404}


def refusal_in_batch(told: dict[str, Any]) -> Refused:
    """The exception for a job that was refused among others."""
    fields = {wrong.get("field", ""): wrong.get("problem", "") for wrong in told.get("violations", [])}
    reason = told.get("reason", "INTERNAL")
    return refusal(reason, told.get("message", "refused"), status=_STATUS.get(reason, 400), fields=fields)
