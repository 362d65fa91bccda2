"""Runs around each task in the pool's process: it commits the at-most-once mark, and collects what the parent reports."""

import contextlib
import contextvars
import functools
import itertools
import mmap
import os
import sys
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from celery import Task, signals
from celery.exceptions import ImproperlyConfigured, SoftTimeLimitExceeded

from ..._api._request import Request, Sender
from ..._runtime._error_origin import error_origin
from ..._runtime._job_log import JobLogBuffer
from ...errors import NotApplied, OutcomeUnknown
from .._broker._queues import record_successors
from .._caller import calling_with, running_task
from .._cluster import cluster_at
from .._internals import (
    current_failure,
    summarize,
    unwrap_exception,
    watch_chord_bodies,
    watch_unraised_retries,
    wrap_chord_counts,
)
from . import _shared_marks
from ._monitors import start_check_in
from ._publish_signals import send_publish_signals
from ._task_log import start_capture, stop_capture

_report: contextvars.ContextVar[Report | None] = contextvars.ContextVar("raftsman_task_report", default=None)
_repeatable_run: contextvars.ContextVar[str | None] = contextvars.ContextVar("raftsman_repeatable_run", default=None)
#: The pool's processes share this memory with their parent. It has a byte for each process id that Linux can assign.
_counted = mmap.mmap(-1, 1 << 22)


class Start(NamedTuple):
    """What the pool's process does around a task."""

    #: The broker URL and the timeout for the calls before the start.
    url: str
    timeout: float
    #: The fields that identify the execution.
    claim: dict[str, str]
    run_id: str
    needs_mark: bool
    #: Whether to ask the main process for the mark first.
    shares_mark: bool
    captures_all_loggers: bool
    #: The headers of a schedule's occurrence, if its publish signals are to be sent.
    published_headers: dict[str, Any] | None
    #: The task id of the schedule, if the task is one of its occurrences.
    schedule: str | None


class _Unconfirmed(Exception):
    """The cluster did not confirm a call that the task's start depends on."""


@dataclass
class Report:
    """It has the return value of Celery's tracer, the error that escaped it, or the reason why the task did not start."""

    traced: Any = None
    error: Any = None
    not_started: str = ""
    #: Whether the cluster may have committed the mark of a task that did not start.
    may_be_marked: bool = False
    #: Why the body of a chord that this task has completed was not sent.
    chord_error: str = ""
    #: Whether the task lists its exception in `throws`.
    is_failure_expected: bool = False
    #: The origin of the task's exception. Its traceback does not reach the parent.
    error_origin: dict[str, Any] | None = None
    #: Set if the task has sent a retry without raising it: the summary of the retry's exception, or an empty text.
    retry_cause: str | None = None
    successors: list[str] = field(default_factory=list)
    lines: list[dict[str, Any]] = field(default_factory=list)


def run_task(start: Start, celery_id: str, trace: Callable[..., Any], *arguments: Any) -> Report:
    """Calls Celery's tracer. If it needs the mark, that happens only once the cluster will never start this run again."""
    _set_counted(0)  # A killed process may have had the same id.
    if not start.needs_mark:
        with contextlib.suppress(ImproperlyConfigured):  # A call that needs the client reports this.
            cluster_at(start.url)  # Relative paths are resolved before a task can change the directory.
    report, log_buffer = Report(), JobLogBuffer(lambda: None)
    start_capture(log_buffer, of_all_loggers=start.captures_all_loggers)
    _report.set(report)
    _repeatable_run.set(None if start.needs_mark else start.run_id)
    watch_chord_bodies(_record_chord_error)
    watch_unraised_retries(_record_retry)
    wrap_chord_counts(_counting_member)
    try:
        with running_task(start.claim), record_successors(celery_id, report.successors):
            if start.published_headers:
                send_publish_signals(functools.partial(_call_checkpoints, start), start.published_headers, arguments)
            if start.needs_mark:
                _mark(start)
            if start.schedule:
                start_check_in(start.schedule, arguments[2])
            report.traced = trace(*arguments)
    except _Unconfirmed as error:
        report.not_started = str(error)
        report.may_be_marked = isinstance(error.__cause__, (NotApplied, OutcomeUnknown, SoftTimeLimitExceeded))
    except Exception:  # The thread and solo pools would call no callback.
        report.error = current_failure()
    finally:
        stop_capture()
        _report.set(None)
        _repeatable_run.set(None)
        _set_counted(0)
    log_buffer.close()
    report.lines = log_buffer.pending()[0]
    return report


def _mark(start: Start) -> None:
    began = time.monotonic()
    try:
        if start.shares_mark and _shared_marks.ask(start.claim, start.timeout / 2):
            return
    except SoftTimeLimitExceeded as error:
        raise _Unconfirmed(repr(error)) from error
    _call_checkpoints(start._replace(timeout=start.timeout - (time.monotonic() - began)), "write", {"at_most_once": True})


def _call_checkpoints(start: Start, operation: str, fields: dict[str, Any]) -> dict[str, Any]:
    try:
        request = Request("POST", f"/v1/checkpoints/{operation}", {**start.claim, **fields}, sender=Sender.CONNECTED)
        response: dict[str, Any] = cluster_at(start.url).transport.send(request, start.timeout).value
    except Exception as error:  # The soft time limit can also end the call.
        raise _Unconfirmed(str(error) or repr(error)) from error
    return response


def is_counted(pid: int | None) -> bool:
    """Whether the process has finished the work of a chord's member. If it is stopped now, the body may never be sent."""
    return pid is not None and bool(_counted[pid % len(_counted)])


def _set_counted(value: int) -> None:
    _counted[os.getpid() % len(_counted)] = value


def _counting_member() -> contextlib.AbstractContextManager[None]:
    """The process may now outlast its lease, and Redis then lets the next execution send the body too."""
    if not (run_id := _repeatable_run.get()):
        return contextlib.nullcontext()
    _set_counted(1)
    return calling_with(idempotency_keys=(f"{run_id} {number}" for number in itertools.count()))


def _record_failure(sender: Task, **_: Any) -> None:
    """Celery replaces an exception that cannot be unpickled, so only this process knows its class. The outermost task is last."""
    if report := _report.get():
        error = sys.exc_info()[1]
        report.is_failure_expected = isinstance(error, sender.throws or ())
        report.error_origin = error_origin(error, sender.__module__) if error else None


def _record_retry(retry: Any) -> None:
    if report := _report.get():
        report.retry_cause = "" if retry.exc is None else summarize(unwrap_exception(retry.exc))


def _record_chord_error(error: str) -> None:
    if report := _report.get():
        report.chord_error = error


signals.task_failure.connect(_record_failure)
