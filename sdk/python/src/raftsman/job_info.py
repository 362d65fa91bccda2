"""The state, settings, result and log of a job, as the cluster reports them."""

from dataclasses import dataclass, field
from datetime import datetime
from typing import Any

from ._encoding import _serialization
from ._encoding._time_format import parse_duration, parse_timestamp
from .checkpoints import RunInfo
from .gates import Gate, GateWait
from .run_failure import RunFailure


@dataclass(frozen=True)
class Progress:
    """What a job last reported with `JobContext.progress`. `total` is 0 if it is unknown."""

    done: int
    total: int
    message: str


@dataclass(frozen=True)
class JobInfo:
    """The state of a job in the cluster. `all` holds the complete job as the HTTP API returns it."""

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
    def of(data: dict[str, Any]) -> JobInfo:
        """Parses a `StoredJob` of the HTTP API."""
        job, run = data["spec"], data.get("run", {})
        return JobInfo(
            data["job_id"], job["task_id"], job["node_group"], job["kind"], data["state"], data["revision"],
            parse_timestamp(data.get("next_time")), run.get("error", ""), data,
        )  # fmt: skip

    @property
    def run(self) -> RunInfo | None:
        """The job's current or last run, or `None` if it has none."""
        return RunInfo.of(self.all["run"]) if self.all.get("run") else None

    @property
    def progress(self) -> Progress | None:
        """The progress of the job's current run, or `None` if it has reported none."""
        run = self.all.get("run") or {}
        if run.get("progress") is None:
            return None
        return Progress(
            int(run["progress"].get("done", 0)), int(run["progress"].get("total", 0)), run.get("progress_message", "")
        )

    @property
    def failure(self) -> RunFailure | None:
        """For a failure handler, the run that failed."""
        return RunFailure.of(self.all["failure"]) if self.all.get("failure") else None

    @property
    def secret_payload(self) -> bool:
        """Whether the cluster withholds the payload from readers."""
        return bool(self.all["spec"].get("secret_payload"))

    @property
    def gate(self) -> Gate | str | None:
        """The gate that the job declares, or the name of the gate if the job only refers to it."""
        gate = self.all["spec"].get("gate")
        if not gate:
            return None
        name: str = gate["name"]
        return name if gate.get("limits") is None else Gate._of(name, gate["limits"])

    @property
    def gate_key(self) -> str:
        """The job's key at its gate."""
        return str((self.all["spec"].get("gate") or {}).get("key", ""))

    @property
    def gate_wait(self) -> GateWait | None:
        """Why the gate holds the job back, or `None` if it does not."""
        wait = (self.all.get("waiting") or {}).get("gate")
        return GateWait.of(wait) if wait else None

    @property
    def debounce(self) -> float | None:
        """The debounce delay in seconds."""
        return _seconds((self.all["spec"].get("debounce") or {}).get("delay"))

    @property
    def debounce_max_wait(self) -> float | None:
        """The longest time, in seconds, for which submits can postpone a run."""
        return _seconds((self.all["spec"].get("debounce") or {}).get("max_wait"))

    @property
    def calendar(self) -> str | None:
        """The name of the cron schedule's calendar."""
        return (self.all["spec"].get("cron") or {}).get("calendar") or None

    @property
    def shift(self) -> int:
        """The working day to which occurrences move, or 0."""
        return (self.all["spec"].get("cron") or {}).get("shift") or 0

    @property
    def start_time(self) -> datetime | None:
        """The start of the schedule (inclusive)."""
        return parse_timestamp(self.all["spec"].get("start_time"))

    @property
    def end_time(self) -> datetime | None:
        """The end of the schedule (exclusive)."""
        return parse_timestamp(self.all["spec"].get("end_time"))

    @property
    def spread(self) -> float | None:
        """The bound of the job's fixed offset, in seconds."""
        return _seconds(self.all["spec"].get("spread"))


@dataclass(frozen=True)
class LogLine:
    """An entry in the job log. `type` is `BIZ` for a line that the job's own code logged."""

    time: datetime | None
    level: str
    type: str
    text: str
    run_id: str

    @staticmethod
    def of(data: dict[str, Any]) -> LogLine:
        """Parses an entry of `GET /v1/jobs/{job_id}/logs`."""
        return LogLine(
            parse_timestamp(data.get("time")), data["level"], data["type"], data.get("text", ""), data.get("run_id", "")
        )


@dataclass(frozen=True)
class LogPage:
    """The lines of a job log that follow a cursor; see `JobHandle.logs`."""

    lines: list[LogLine]
    cursor: str
    """The value of `after` for the next call, also if there were no lines."""
    ended: bool
    """Whether the job has finished and all its lines have been returned."""


@dataclass(frozen=True)
class JobResult:
    """A finished job's final state, with the result or error of its last run and that run's number of attempts."""

    state: str
    result_bytes: bytes = field(repr=False)
    error: str
    attempts: int

    @staticmethod
    def of(data: dict[str, Any]) -> JobResult:
        """Parses the response of `GET /v1/jobs/{job_id}/result`."""
        run = data.get("run", {})
        return JobResult(
            data["state"], _serialization.decode_field(run, "result"), run.get("error", ""), len(run.get("attempts", []))
        )


def _seconds(duration: str | None) -> float | None:
    return parse_duration(duration) if duration else None
