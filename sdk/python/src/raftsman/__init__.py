"""Raftsman's SDK: submit jobs with a `JobClient`, run them with a `TaskTracker`.

Where the JobTrackers are and how to speak to them is taken from the environment: RAFTSMAN_ADDR, RAFTSMAN_TLS,
RAFTSMAN_CA_FILE, RAFTSMAN_CERT_FILE, RAFTSMAN_KEY_FILE, and RAFTSMAN_TOKEN_FILE or RAFTSMAN_TOKEN.
"""

from ._access import Access
from .aio import AsyncJobClient, AsyncJobHandle
from .client import Ended, JobClient, JobHandle, JobInfo, LogLine
from .context import Failed, JobContext, Killed, Later, Stopped, current_job
from .errors import (
    Conflict,
    JobFailed,
    NotAllowed,
    NotDone,
    NotFinished,
    NotFound,
    OutcomeUnknown,
    RaftsmanError,
    Refused,
    TooManyBlockedJobs,
    UnreadableValue,
)
from .feedback import Feedback, Listener
from .options import Job, JobOptions
from .tasktracker import TaskTracker

__all__ = [
    "Access",
    "AsyncJobClient",
    "AsyncJobHandle",
    "Conflict",
    "Ended",
    "Failed",
    "Feedback",
    "Job",
    "JobClient",
    "JobContext",
    "JobFailed",
    "JobHandle",
    "JobInfo",
    "JobOptions",
    "Killed",
    "Later",
    "Listener",
    "LogLine",
    "NotAllowed",
    "NotDone",
    "NotFinished",
    "NotFound",
    "OutcomeUnknown",
    "RaftsmanError",
    "Refused",
    "Stopped",
    "TaskTracker",
    "TooManyBlockedJobs",
    "UnreadableValue",
    "current_job",
]
