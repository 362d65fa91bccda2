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
from .client import JobClient, JobHandle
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
from .failures import JobFailure
from .feedback import AsyncListener, Feedback, Listener
from .gates import AsyncGates, Breaker, BreakerStatus, Gate, GateKeyStatus, Gates, GateStatus, GateWait, KeyLimits
from .groups import AsyncGroup, Group, GroupCounts, GroupInfo, GroupPause, WorkerInfo
from .items import Input, Item
from .job_info import JobInfo, JobResult, LogLine, LogPage, Progress
from .middleware import Middleware
from .options import Job, JobOptions, SubmitOptions
from .progress import Backfill, Cause, Child, Explanation, StepStatus
from .run_failure import RunFailure
from .schedules import AsyncSchedules, CronPreview, ScheduleInfo, Schedules
from .steps import Condition, Step, StepOptions, Steps
from .tasktracker import TaskTracker

__all__ = [
    "Access",
    "AsyncCalendars",
    "AsyncGates",
    "AsyncGroup",
    "AsyncJobClient",
    "AsyncJobHandle",
    "AsyncListener",
    "AsyncSchedules",
    "Backfill",
    "BoundJob",
    "Breaker",
    "BreakerStatus",
    "Calendar",
    "Calendars",
    "Cause",
    "Checkpoint",
    "Child",
    "Condition",
    "Conflict",
    "CronPreview",
    "Explanation",
    "Failed",
    "Feedback",
    "Gate",
    "GateKeyStatus",
    "GateStatus",
    "GateWait",
    "Gates",
    "Group",
    "GroupCounts",
    "GroupInfo",
    "GroupPause",
    "Health",
    "Input",
    "Item",
    "Job",
    "JobClient",
    "JobContext",
    "JobFailed",
    "JobFailure",
    "JobHandle",
    "JobInfo",
    "JobOptions",
    "JobResult",
    "KeyLimits",
    "Killed",
    "Later",
    "Listener",
    "LogLine",
    "LogPage",
    "Middleware",
    "NotAllowed",
    "NotApplied",
    "NotFinished",
    "NotFound",
    "OutcomeUnknown",
    "Parked",
    "ParkedWait",
    "Progress",
    "RaftsmanError",
    "Rejected",
    "RunCheckpoints",
    "RunFailure",
    "RunInfo",
    "ScheduleInfo",
    "Schedules",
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
    "WorkerInfo",
    "WorkerSetupError",
    "bind",
    "current_job",
]
