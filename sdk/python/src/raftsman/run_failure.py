"""What a failure handler learns about the run that failed; see `TaskTracker.failure_handler`."""

from dataclasses import dataclass
from datetime import datetime
from typing import Any

from ._encoding._time_format import parse_timestamp


@dataclass(frozen=True)
class RunFailure:
    """A run that has ended without success."""

    job_id: str
    run_id: str
    task_id: str
    kind: str
    planned_time: datetime | None
    cause: str
    """FAILED, RETRIES_EXHAUSTED, WORKER_LOST, TIMED_OUT, TERMINATED, START_DEADLINE or STEP_FAILED."""
    error: str
    outcome_unknown: bool
    """Whether the run is at most once and may have done its work."""
    message: str = ""
    """The error in one line, without its traceback, such as `ValueError: bad address`."""

    @staticmethod
    def of(data: dict[str, Any]) -> RunFailure:
        """@private"""
        texts = {name: data.get(name, "") for name in ("job_id", "run_id", "task_id", "kind", "cause", "error", "message")}
        planned_time = parse_timestamp(data.get("planned_time"))
        return RunFailure(**texts, planned_time=planned_time, outcome_unknown=data.get("outcome_unknown", False))
