"""What the cluster reports about the checkpoints, waits and signals of a run."""

from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, overload

from ._encoding import _serialization
from ._encoding._time_format import parse_timestamp
from .errors import UnreadableValue


@dataclass(frozen=True)
class Checkpoint:
    """A named value that a run has stored. `kind` is RESULT, CURSOR, WAIT or SIGNAL."""

    name: str
    kind: str
    value_bytes: bytes = field(repr=False)
    """The encoded value. A list of checkpoints has only its first 1 KiB."""
    size: int
    """The size of the whole value in bytes."""
    pending: bool
    """Whether this is a wait that has not ended."""
    timed_out: bool
    signal: str
    deadline: datetime | None
    update_time: datetime | None

    @staticmethod
    def of(data: dict[str, Any]) -> Checkpoint:
        """Parses a `Checkpoint` of the HTTP API."""
        return Checkpoint(
            name=data["name"],
            kind=data["kind"],
            value_bytes=_serialization.decode_field(data, "value"),
            size=data.get("value_bytes", 0),
            pending=data.get("pending", False),
            timed_out=data.get("timed_out", False),
            signal=data.get("signal", ""),
            deadline=parse_timestamp(data.get("deadline")),
            update_time=parse_timestamp(data.get("update_time")),
        )

    @overload
    def value(self) -> Any: ...
    @overload
    def value[T](self, returns: type[T]) -> T: ...
    def value(self, returns: Any = Any) -> Any:
        """Decodes the value as `returns`, or as parsed JSON. Raises `UnreadableValue` if only its start was listed."""
        if len(self.value_bytes) < self.size:
            raise UnreadableValue(f"the list has only the start of checkpoint {self.name!r}; use checkpoints({self.name!r})")
        return _serialization.read(self.value_bytes, returns)


@dataclass(frozen=True)
class UnreadSignal:
    """A signal that its run has not received. `payload_bytes` has at most the first 1 KiB of its `size` bytes."""

    name: str
    payload_bytes: bytes = field(repr=False)
    size: int
    send_time: datetime | None

    @staticmethod
    def of(data: dict[str, Any]) -> UnreadSignal:
        """Parses an `UnreadSignal` of the HTTP API."""
        payload = _serialization.decode_field(data, "payload")
        return UnreadSignal(data["name"], payload, data.get("payload_bytes", 0), parse_timestamp(data.get("send_time")))


@dataclass(frozen=True)
class ParkedWait:
    """What a parked run waits for. `name` is empty for a snooze, and `signal` is empty if the run waits for a time."""

    name: str
    signal: str
    since_time: datetime | None
    until_time: datetime | None

    @staticmethod
    def of(data: dict[str, Any]) -> ParkedWait:
        """Parses a `Parked` of the HTTP API."""
        since_time, until_time = parse_timestamp(data.get("since_time")), parse_timestamp(data.get("until_time"))
        return ParkedWait(data.get("name", ""), data.get("signal", ""), since_time, until_time)


@dataclass(frozen=True)
class RunInfo:
    """The state of a run. `all` holds the complete run as the HTTP API returns it."""

    run_id: str
    state: str
    parked: ParkedWait | None
    parks: int
    """The number of executions that ended because the run was parked."""
    has_checkpoints: bool
    outcome_unknown: bool
    """Whether the run was at most once and its execution was lost or interrupted. Its work may or may not have happened."""
    all: dict[str, Any] = field(repr=False)

    @staticmethod
    def of(data: dict[str, Any]) -> RunInfo:
        """Parses a `Run` of the HTTP API."""
        return RunInfo(
            run_id=data["run_id"],
            state=data.get("state", ""),
            parked=ParkedWait.of(data["parked"]) if data.get("parked") else None,
            parks=data.get("parks", 0),
            has_checkpoints=data.get("has_checkpoints", False),
            outcome_unknown=data.get("outcome_unknown", False),
            all=data,
        )

    @property
    def failure_handler_job_id(self) -> str:
        """The job that the cluster has created to handle this run's failure. Empty if there is none."""
        return str(self.all.get("failure_handler_job_id") or "")


@dataclass(frozen=True)
class RunCheckpoints:
    """The checkpoints of a run by name, and its unread signals, oldest first. `run` is `None` if the job has no run yet."""

    run: RunInfo | None
    checkpoints: dict[str, Checkpoint]
    signals: list[UnreadSignal]
    continued_by: str
    """The id of the retry that has taken over the checkpoints, if any. The checkpoints are then those of that run."""

    @staticmethod
    def of(data: dict[str, Any]) -> RunCheckpoints:
        """Parses the response of `GET /v1/jobs/{job_id}/checkpoints`."""
        return RunCheckpoints(
            run=RunInfo.of(data["run"]) if data.get("run") else None,
            checkpoints={item["name"]: Checkpoint.of(item) for item in data.get("checkpoints", [])},
            signals=[UnreadSignal.of(item) for item in data.get("signals", [])],
            continued_by=data.get("continued_by", ""),
        )
