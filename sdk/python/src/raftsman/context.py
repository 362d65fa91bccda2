"""What the code of a job is told about its execution, and what it may tell back."""

from __future__ import annotations

import logging
import threading
from datetime import datetime
from typing import Any

from . import _values
from ._journal import Journal, current
from ._spans import Span, read_instant


class Failed(Exception):
    """Raise it when the job has failed for good: EXECUTE_FAILED, without a retry."""


class Later(Exception):
    """Raise it when the job is to come again: EXECUTE_LATER, `after` a span or the job's own delay, if it has retries left."""

    def __init__(self, why: str = "", after: Span | None = None) -> None:
        super().__init__(why)
        self.after = after


class Stopped(Exception):
    """Raised in a job that was told to stop. Clean up and let it pass."""


class Killed(BaseException):
    """Raised in a job that is still running one grace period after `Stopped`. `except Exception` does not catch it."""


class _Logger(logging.LoggerAdapter):  # type: ignore[type-arg]  # It takes none before Python 3.11.
    """Marks its records with their job, so that threads of the job may log too."""

    def process(self, msg: Any, kwargs: Any) -> tuple[Any, Any]:
        kwargs["extra"] = {**kwargs.get("extra", {}), "raftsman_job": (self.extra or {})["raftsman_job"]}
        return msg, kwargs


class JobContext:
    """One execution of a job, as its code sees it."""

    def __init__(self, told: dict[str, Any], journal: Journal) -> None:
        self._told, self._journal = told, journal
        self._stop = threading.Event()
        self._reason = ""
        self._heard = False
        #: The job's texts beside its payload.
        self.params: dict[str, str] = told.get("params", {})
        #: The payload as it came; the function is given it by its type.
        self.payload: bytes = _values.exact(told, "payload")

    @property
    def fencing_token(self) -> int:
        """A number that only grows: hand it to what the job writes to, and let that refuse a smaller one than it has seen."""
        return int(self._told["execution"])

    @property
    def job_id(self) -> str:
        """Such as `42.0`."""
        return str(self._told.get("job_id", ""))

    @property
    def run_id(self) -> str:
        """Such as `42.0/3`: the same for each retry."""
        return str(self._told.get("run_id", ""))

    @property
    def task_id(self) -> str:
        """The submitter's name of the job."""
        return str(self._told.get("task_id", ""))

    @property
    def node_group(self) -> str:
        """The job's node group."""
        return str(self._told.get("node_group", ""))

    @property
    def kind(self) -> str:
        """The job's kind."""
        return str(self._told.get("kind", ""))

    @property
    def content_type(self) -> str:
        """The payload's media type."""
        return str(self._told.get("content_type", ""))

    @property
    def attempt(self) -> int:
        """Which attempt at the run this is, from 1."""
        return int(self._told.get("attempt", 1))

    @property
    def planned_time(self) -> datetime | None:
        """When the run was due; the same for each retry."""
        return read_instant(self._told.get("planned_time"))

    @property
    def trace(self) -> dict[str, str]:
        """`traceparent` and `tracestate` of the submit, if it had some."""
        return dict(self._told.get("trace", {}))

    @property
    def logger(self) -> logging.LoggerAdapter[Any]:
        """Writes into the job log, as does every other logger that is used inside a job."""
        logger = logging.getLogger("raftsman.job")
        if logger.level == logging.NOTSET:
            logger.setLevel(logging.INFO)
        return _Logger(logger, {"raftsman_job": self})

    def log(self, level: str, text: str) -> None:
        """Writes a line into the job log alone. The level is DEBUG, INFO, WARN or ERROR."""
        self._journal.line(level, text)

    def progress(self, done: float, total: int | None = None) -> None:
        """How far it is: a part of 1, such as 0.4, or so many of a total."""
        if total is None:
            done, total = round(min(max(done, 0), 1) * 100), 100
        self._journal.progress(int(done), int(total))

    @property
    def cancelled(self) -> bool:
        """Whether it is to stop: somebody said so, its time is up, or the TaskTracker is cut off from the cluster or ends."""
        if self._stop.is_set():
            self._heard = True
        return self._heard

    @property
    def stop_reason(self) -> str:
        """Why it is to stop, for people."""
        return self._reason if self.cancelled else ""

    def sleep(self, seconds: float) -> None:
        """Waits, and raises `Stopped` as soon as the job is to stop."""
        if self._stop.wait(seconds):
            self._heard = True
            raise Stopped(self._reason)

    def __repr__(self) -> str:
        return f"JobContext({self.kind} {self.run_id} {self.fencing_token})"


def current_job() -> JobContext | None:
    """The job inside which this is called, else `None`."""
    return current.get()
