"""Holds the execution of a task from its receipt to its end, and reports its true outcome.

Celery's acknowledgement cannot end the execution: it comes before the task starts, or also after a failure.
"""

import contextlib
import functools
import logging
import math
import signal
import time
from collections.abc import Callable
from typing import Any

from celery.exceptions import Ignore, Reject, Retry, Terminated, WorkerShutdown, WorkerTerminate

from ..._api._operation import get
from ..._runtime._execution import StopCause
from .._apps import is_raftsman_url
from .._broker import _queues
from .._broker._inbox import Inbox
from .._broker._session import RETRY_ORIGIN, Delivery
from .._caller import calling_with
from .._internals import (
    WorkerRequest,
    is_shutting_down,
    read_failure,
    read_traced,
    summarize,
    unwrap_exception,
    without_arguments,
)
from .._messages import first_run_id, is_hidden
from .._options import Options
from . import _shared_marks
from ._cancellations import TASK_NAME
from ._child import Report, Start, is_counted, run_task
from ._chords import retry_problem
from ._publish_signals import has_handlers

logger = logging.getLogger("raftsman")

#: Celery would requeue a task forever if it always kills its process or reaches its time limit.
_ATTEMPTS_MAX = 10
#: A worker whose pool cannot reach the cluster must not keep its tasks forever.
_MARK_RETRIES_MAX = 10


class TaskRun:
    """The session's threads call `_on_stop` and `_on_kill` with the delivery's lock. Celery calls the other methods."""

    def __init__(self, request: WorkerRequest, inbox: Inbox, options: Options) -> None:
        self._request, self._inbox, self._terminate_process = request, inbox, request.terminate_process
        self._delivery: Delivery = request.message.delivery
        self._options, self._is_hidden = options, is_hidden(self._delivery.push)
        #: Whether Celery has revoked the task, and why.
        self._revoked_as = ""
        self._is_cancelled = self._is_revoke_stored = self._wants_requeue = False
        #: Why the task's process is being stopped, and the signal that it has received.
        self._stop_cause: StopCause | None = None
        self._signal, self._grace = 0, 0.0
        with self._delivery.lock:
            self._delivery.is_task, self._delivery.is_started = True, False
            self._delivery.on_stop, self._delivery.on_kill = self._on_stop, self._on_kill
        request.follow_withdrawal()
        if _is_operators_retry(self._delivery):
            request.withdraw_revoke(self._delivery.run_id)
            if problem := retry_problem(request):
                logger.warning("task %s: %s", request, problem)
                self._delivery.fail(problem)

    def start(self, apply_async: Callable[..., Any], trace: Any, args: Any, **options: Any) -> Any:
        """Passes the task to the pool."""
        request, cluster = self._request, self._delivery.session.cluster
        on_return, on_error = options["callback"], options["error_callback"]

        def on_end(value: Any) -> None:
            if value is not None:
                self._finish(value if isinstance(value, Report) else Report(error=value), on_return, on_error)

        # The hard time limit is already running during the mark, and must not fail a task that has not started.
        timeout = min(cluster.timeout, (options.get("timeout") or request.pool_time_limit or math.inf) / 2)
        is_occurrence = self._delivery.is_template and request.task.name != TASK_NAME
        sends_signals = is_occurrence and self._options.publish_signals and has_handlers(request.task.name)
        start = Start(
            cluster.url,
            timeout,
            self._delivery.claim,
            self._delivery.run_id,
            needs_mark=not request.task.acks_late,
            shares_mark=not request.task.acks_late and _shared_marks.offer(self._delivery),
            captures_all_loggers=self._options.capture_logs,
            published_headers=request.message.headers if sends_signals else None,
            schedule=self._delivery.push.get("task_id") if is_occurrence else None,
        )
        arguments: tuple[Any, ...] = (start, request.id, trace, *args)
        options.update(callback=on_end, error_callback=on_end)
        if not self._terminate_process:
            return self._start_in_worker(apply_async, arguments, options)
        if self._begin():
            return apply_async(run_task, arguments, **options)
        return apply_async(_do_nothing, callback=_do_nothing)  # The end of a call releases Celery's slot.

    def _start_in_worker(self, apply_async: Callable[..., Any], arguments: tuple[Any, ...], options: dict[str, Any]) -> Any:
        """The thread pool has its own queue, in which a task can still be revoked or expire."""
        may_start = functools.cache(lambda: not self._request.discard_if_revoked() and self._begin())

        def accept(*details: Any) -> None:
            if may_start():
                with contextlib.suppress(NotImplementedError):  # A request to terminate the task has just arrived.
                    options["accept_callback"](*details)

        def run() -> Report | None:
            try:
                return run_task(*arguments) if may_start() else None
            except (WorkerShutdown, WorkerTerminate) as error:
                if self._request.pool == "solo":
                    raise
                raise SystemExit(error.code) from error  # The thread pool would neither stop nor call a callback.

        return apply_async(run, **{**options, "accept_callback": accept})

    def _begin(self) -> bool:
        """Returns whether the task may still start."""
        delivery = self._delivery
        if self._is_cancelled:
            self._announce_revoked()
        with delivery.lock:
            if not (delivery.has_ended or delivery.is_ending or self._is_cancelled):
                if not is_shutting_down():
                    delivery.mark_started()
                    return True
                delivery.give_back()
        self._request.remove_from_worker()
        return False

    def may_be_revoked(self) -> bool:
        """Another worker may have a task that was given back, so it must not expire here. `start` drops it."""
        return not self._delivery.has_ended

    def sending(self) -> contextlib.AbstractContextManager[None]:
        """A full queue must not block the main process while it sends the task's error callbacks."""
        return calling_with(claim=self._delivery.claim)

    def on_revoked(self, reason: str, error: Exception | None) -> None:
        """A started task keeps its execution until its process has stopped."""
        self._revoked_as, self._is_revoke_stored = reason, error is None
        if error:
            logger.error("cannot store that task %s is revoked", self._request, exc_info=error)
        if not self._delivery.is_started:
            self._end_as_revoked()

    def on_rejected(self, requeue: bool) -> None:
        """Celery rejects a task after a failure, or before its start if its ETA is invalid."""
        self._wants_requeue = requeue
        if not self._delivery.is_started:
            if requeue:
                self._delivery.requeue()
            else:
                self._delivery.fail("the worker rejected the task before it started; see the worker's log")

    def _on_stop(self, cause: StopCause, reason: str, grace: float) -> None:
        delivery, was_cancelled = self._delivery, self._is_cancelled
        self._is_cancelled |= cause is StopCause.TERMINATED
        if not delivery.is_started:
            if cause is StopCause.CUT_OFF and delivery.unconfirmed_marks:
                return  # The task needs no lease, because the cluster rejects the mark of a reclaimed execution.
            if not self._is_cancelled and not delivery.is_ending:
                delivery.give_back()
            elif not was_cancelled:
                self._inbox.put(self._announce_revoked)
            return
        # No other worker will repeat a task that is acknowledged early, so it may finish without a lease.
        is_repeatable = self._request.task.acks_late and not delivery.push.get("at_most_once")
        needs_lease = is_repeatable and not is_counted(self._request.pid)
        may_finish = reason == _queues.REVOKE_REASON or (cause is StopCause.CUT_OFF and not needs_lease)
        if not may_finish and self._stop_cause is None:
            self._stop_cause, self._grace, delivery.kill_at = cause, grace, 0.0

    def _on_kill(self) -> None:
        """It does not rely on the main thread, which is blocked during a warm shutdown."""
        if not self._terminate_process or self._stop_cause is None:
            return
        if self._request.pid is None:
            self._delivery.kill_at = 0.0
            return
        self._signal = signal.SIGKILL if self._signal else signal.SIGTERM
        self._delivery.mark_signalled()
        self._terminate_process(self._request.pid, self._signal)
        if self._signal == signal.SIGTERM:
            logger.warning("ending the process of task %s (%s)", self._request, self._stop_cause.value)
            self._delivery.kill_at = time.monotonic() + self._grace

    def _announce_revoked(self) -> None:
        if not (self._revoked_as or self._delivery.has_ended):
            self._request.announce_revoked(self._signal)

    def _finish(self, report: Report, on_return: Callable[[Any], None], on_error: Callable[[Any], None]) -> None:
        delivery = self._delivery
        with delivery.lock:
            delivery.on_kill = None  # The process may now get another task.
        for line in report.lines:
            delivery.log_buffer.add_line_at(line["time"], line["level"], self._readable(line["text"]))
        was_stopped = bool(report.error and self._signal)
        if report.not_started:
            self._postpone_start(report)
            return
        if was_stopped and self._stop_cause in (StopCause.CUT_OFF, StopCause.DRAINING):
            self._request.remove_from_worker()
            delivery.give_back()
            return
        try:
            with self.sending(), _queues.record_successors(self._request.id, report.successors):
                if was_stopped:
                    self._announce_revoked()
                elif report.error:
                    on_error(report.error)
                else:
                    on_return(report.traced)
        finally:
            self._report(report)

    def _postpone_start(self, report: Report) -> None:
        """Returning a run whose mark was committed would end it as DEAD, so this worker first tries the mark again."""
        delivery = self._delivery
        logger.warning("task %s waits, because the cluster did not confirm its start: %s", self._request, report.not_started)
        self._request.remove_from_worker()
        is_stopping = self._is_cancelled or self._revoked_as or self._stop_cause or delivery.session.is_cancelled
        if report.may_be_marked and not is_stopping and delivery.unconfirmed_marks < _MARK_RETRIES_MAX:
            delivery.retry_mark()
        else:
            delivery.is_started = False
            delivery.give_back()

    def _report(self, report: Report) -> None:
        delivery = self._delivery
        failure, result = (report.error, "") if report.error else read_traced(report.traced)
        if not failure:
            self._end_as_returned(result, report)
            return
        error, traceback = read_failure(failure)
        summary, traceback = self._readable(summarize(error)), self._readable(traceback)
        description = f"{summary}\n{traceback}"
        if report.error and self._stop_cause is StopCause.TIMED_OUT:
            delivery.fail(StopCause.TIMED_OUT.value)
        elif self._revoked_as:
            self._end_as_revoked()
        elif self._wants_requeue and isinstance(error, Reject):
            delivery.requeue()
        elif self._wants_requeue and delivery.push["attempt"] >= _ATTEMPTS_MAX:
            self._limit_attempts(description)
        elif self._wants_requeue or (report.error and self._request.was_cancelled_by_worker) or isinstance(error, Terminated):
            delivery.give_back()
        elif isinstance(error, Ignore):
            outcome = f"replaced by job {', '.join(report.successors)}" if report.successors else "ignored or replaced"
            self._end_with_successors(report.successors, lambda: delivery.succeed(outcome))
        elif report.successors and (isinstance(error, Retry) or report.error):
            delivery.log_buffer.add_line("WARN", description)
            self._end_as_retried("retried as job", report.successors, _retry_cause(error), traceback)
        elif isinstance(error, Retry) and not is_raftsman_url(self._request.task.app.conf.broker_write_url):
            self._end_as_retried("retried on another broker", [], _retry_cause(error), traceback)
        elif not report.error and not isinstance(error, (Reject, Retry)) and report.is_failure_expected:
            self._end_as_expected(summary, description)
        else:
            delivery.log_buffer.add_line("ERROR", traceback)  # A notification shows the last lines of the log.
            # After the mark, the cluster takes an exception for an unknown outcome. That is true only of a lost process.
            is_known = not self._request.task.acks_late and not report.error
            origin = None if report.error or isinstance(error, (Reject, Retry)) else report.error_origin
            delivery.fail(description, "EXECUTE_LATER" if is_known else "EXECUTE_EXCEPTION", origin)

    def _readable(self, text: str) -> str:
        return without_arguments(text) if self._is_hidden else text

    def _limit_attempts(self, description: str) -> None:
        """The requeues that the task has asked for do not count. Only the cluster knows their number."""
        delivery, attempts = self._delivery, self._delivery.push["attempt"]

        def subtract_requeues() -> None:
            nonlocal attempts
            job_id, _, number = delivery.run_id.partition("/")
            attempts -= delivery.session.cluster.call(get("jobs", job_id, "runs", number))["run"]["parks"]

        def end() -> None:
            if attempts < _ATTEMPTS_MAX:
                delivery.give_back()
            else:
                delivery.fail(f"the task is not requeued after {attempts} attempts: {description}")

        delivery.end_after(subtract_requeues, end)

    def _end_as_retried(self, outcome: str, job_ids: list[str], cause: str, traceback: str) -> None:
        """A task that retries without an exception is only waiting for something."""
        delivery, outcome = self._delivery, f"{outcome} {', '.join(job_ids)}".strip()
        if not cause or not self._options.fail_on_throws:
            self._end_with_successors(job_ids, lambda: delivery.succeed(outcome))
        else:
            description = f"{self._readable(cause)}\n{outcome}\n{traceback}"
            self._end_with_successors(job_ids, lambda: delivery.fail_as_expected(description, RETRY_ORIGIN))

    def _end_with_successors(self, job_ids: list[str], end: Callable[[], None]) -> None:
        if self._is_cancelled:
            cluster = self._delivery.session.cluster
            self._delivery.end_after(lambda: [_queues.cancel(cluster, job_id) for job_id in job_ids], end)
        else:
            end()

    def _end_as_returned(self, result: str, report: Report) -> None:
        if chord_error := self._readable(
            report.chord_error
        ):  # The run stays out of the dead queue, because a retry would only repeat the member.
            self._delivery.fail(f"the task succeeded, but its chord's body was not sent: {chord_error}", "EXECUTE_FAILED")
        elif report.successors and report.retry_cause is not None:
            self._end_as_retried("retried as job", report.successors, report.retry_cause, "")
        elif self._request.ignores_result and self._request.task.name != TASK_NAME:
            self._delivery.succeed("not stored, because of ignore_result")
        elif self._is_hidden and self._request.passes_result_on:
            self._delivery.succeed("hidden, because it is an argument of the next task")
        else:
            self._delivery.succeed(result)

    def _end_as_expected(self, summary: str, description: str) -> None:
        if self._options.fail_on_throws:
            self._delivery.fail_as_expected(description)
        else:
            self._delivery.succeed(f"raised the expected {summary}")  # A FAILED run that is not dismissed raises an alarm.

    def _end_as_revoked(self) -> None:
        delivery, error = self._delivery, f"TaskRevokedError: {self._revoked_as}"
        # A cancelled job that is given back looks as if no worker had received it, so `CancellationWatch` revokes it later.
        end: Callable[[], None] = (lambda: delivery.fail(error)) if self._is_revoke_stored else delivery.give_back
        if self._is_cancelled or delivery.has_ended:
            end()
        elif delivery.is_template:  # Cancelling the job would end its schedule.
            delivery.fail(error, "EXECUTE_FAILED")
        else:
            cluster = delivery.session.cluster
            delivery.end_after(lambda: _queues.cancel(cluster, delivery.push["job_id"]), end)


def _is_operators_retry(delivery: Delivery) -> bool:
    if delivery.is_template:
        return first_run_id(delivery.push) != delivery.run_id
    return not delivery.run_id.endswith("/0")


def _retry_cause(error: BaseException) -> str:
    cause = error.exc if isinstance(error, Retry) else error
    return "" if cause is None else summarize(unwrap_exception(cause))


def _do_nothing(*_: object) -> None:
    pass
