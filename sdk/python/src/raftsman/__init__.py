"""The Raftsman SDK. Submit jobs with a `JobClient` and run them with a `TaskTracker`.

Connection settings default to these environment variables: RAFTSMAN_ADDR, RAFTSMAN_TLS, RAFTSMAN_CA_FILE,
RAFTSMAN_CERT_FILE, RAFTSMAN_KEY_FILE, and RAFTSMAN_TOKEN_FILE or RAFTSMAN_TOKEN.
"""

from ._api._access import Access
from ._runtime._health import Health
from ._runtime._worker import Worker
from .aio import AsyncJobClient, AsyncJobHandle
from .arguments import BoundJob, bind
from .calendars import AsyncCalendars, Calendar, Calendars
from .checkpoints import Checkpoint, ParkedWait, RunCheckpoints, RunInfo, UnreadSignal
from .client import JobClient, JobHandle, JobInfo, JobResult, LogLine
from .context import Failed, JobContext, Killed, Later, Parked, SignalTimeout, Stopped, current_job
from .errors import (
    Conflict,
    JobFailed,
    NotAllowed,
    NotApplied,
    NotFinished,
    NotFound,
    OutcomeUnknown,
    RaftsmanError,
    Rejected,
    TooManyBlockedJobs,
    UnreadableValue,
    WorkerSetupError,
)
from .feedback import AsyncListener, Feedback, Listener
from .gates import AsyncGates, Gate, GateKeyStatus, Gates, GateStatus, GateWait, KeyLimits
from .items import Input, Item
from .middleware import Middleware
from .options import Job, JobOptions, SubmitOptions
from .progress import Backfill, Cause, Child, Explanation, StepStatus
from .steps import Condition, Step, StepOptions, Steps
from .tasktracker import TaskTracker

Ended = JobResult
"""@private The released name of `JobResult`."""
NotDone = NotApplied
"""@private The released name of `NotApplied`."""
Refused = Rejected
"""@private The released name of `Rejected`."""

__all__ = [
    "Access",
    "AsyncCalendars",
    "AsyncGates",
    "AsyncJobClient",
    "AsyncJobHandle",
    "AsyncListener",
    "Backfill",
    "BoundJob",
    "Calendar",
    "Calendars",
    "Cause",
    "Checkpoint",
    "Child",
    "Condition",
    "Conflict",
    "Ended",
    "Explanation",
    "Failed",
    "Feedback",
    "Gate",
    "GateKeyStatus",
    "GateStatus",
    "GateWait",
    "Gates",
    "Health",
    "Input",
    "Item",
    "Job",
    "JobClient",
    "JobContext",
    "JobFailed",
    "JobHandle",
    "JobInfo",
    "JobOptions",
    "JobResult",
    "KeyLimits",
    "Killed",
    "Later",
    "Listener",
    "LogLine",
    "Middleware",
    "NotAllowed",
    "NotApplied",
    "NotDone",
    "NotFinished",
    "NotFound",
    "OutcomeUnknown",
    "Parked",
    "ParkedWait",
    "RaftsmanError",
    "Refused",
    "Rejected",
    "RunCheckpoints",
    "RunInfo",
    "SignalTimeout",
    "Step",
    "StepOptions",
    "StepStatus",
    "Steps",
    "Stopped",
    "SubmitOptions",
    "TaskTracker",
    "TooManyBlockedJobs",
    "UnreadSignal",
    "UnreadableValue",
    "Worker",
    "WorkerSetupError",
    "bind",
    "current_job",
]
