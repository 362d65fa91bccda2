"""Runs one execution of a job's function and stops it on request.

Stopping escalates from a flag to `Stopped` and then to `Killed`.
"""

import asyncio
import collections
import contextlib
import contextvars
import ctypes
import decimal
import enum
import inspect
import logging
import threading
import time
from collections.abc import AsyncIterable, Callable, Coroutine, Iterable, Iterator, Mapping
from typing import Any, Literal

from .._api._transport import RequestAborted
from .._encoding._time_format import now
from .._support._open_calls import TICK, pause_while, sleep, sleep_async
from ..context import Failed, JobContext, Killed, Parked, Stopped
from ..errors import Rejected, UnreadableValue
from ..failures import JobFailure
from ..steps import Steps
from . import _django, _job_function
from ._failure_hooks import HookCall
from ._job_function import JobFunction
from ._job_log import JobLogBuffer, current, truncate_middle
from ._printed_output import PrintedOutput, destination
from ._stacks import describe_stack, stack_of_thread
from ._step_channel import StepChannel

logger = logging.getLogger("raftsman")

#: The grace period, in seconds, unless the cluster specifies another one.
GRACE_DEFAULT = 10.0
#: The cluster ends a run as DEAD this many grace periods after its timeout.
GRACES_UNTIL_DEAD = 3
#: The part of the grace period for which a running `once` delays the cancellation of an async job. The rest is for cleanup.
_ONCE_SHARE_OF_GRACE = 0.8


class StopCause(enum.Enum):
    """The reason why an execution is asked to stop."""

    TERMINATED = "terminated"
    TIMED_OUT = "ran longer than its run timeout"
    CUT_OFF = "stopped: the tasktracker was cut off from the cluster"
    DRAINING = "stopped: the tasktracker is draining"
    NO_CHILD = "not started: no child process was ready"


#: After these, the execution goes back to the cluster.
_RETURNING_CAUSES = (StopCause.CUT_OFF, StopCause.DRAINING, StopCause.NO_CHILD)


class _RunningContext(JobContext):
    """Keeps a job from succeeding without its items. `JobContext.emit_async` stays a coroutine function, for mocks."""

    def __init__(self, push: dict[str, Any], log_buffer: JobLogBuffer) -> None:
        super().__init__(push, log_buffer)
        self._emits: collections.deque[Coroutine[Any, Any, None]] = collections.deque()
        self._emits_lock = threading.Lock()

    def emit_async(self, items: Iterable[Any] | AsyncIterable[Any]) -> Coroutine[Any, Any, None]:
        self._drop_finished_emits()
        self._emits.append(emit := super().emit_async(items))
        return emit

    def _check_can_succeed(self) -> None:
        super()._check_can_succeed()
        self._drop_finished_emits()
        if self._emits:
            raise Failed("the job returned before emit_async had finished; await it")

    def _drop_finished_emits(self) -> None:
        with self._emits_lock:
            while self._emits and inspect.getcoroutinestate(self._emits[0]) == inspect.CORO_CLOSED:
                del self._emits[0]


class Execution:
    """One execution, from its start until its result is handed to the session."""

    #: Whether the job can continue after its worker has stopped, so that the session must keep its lease.
    outlasts_drain = True
    #: Is called before the failure hooks start.
    on_hooks_started: Callable[[], object] | None = None
    #: The context variables inside the middleware. Middleware can still change the outcome, so a failure is reported later.
    _inner_context: contextvars.Context | None = None
    _has_called_hooks = False
    _has_started = False
    _hook_call: HookCall | None = None

    def __init__(
        self,
        push: dict[str, Any],
        function: JobFunction,
        log_buffer: JobLogBuffer,
        limits: tuple[int, int],
        open_channel: Callable[[threading.Event], StepChannel],
    ) -> None:
        self.id: str = push["execution"]
        self.run_id: str = push.get("run_id", "")
        self.job: JobContext = _RunningContext(push, log_buffer)
        self.job._result_bytes_max = limits[0]
        self.job._is_secret |= function.has_secret_payload
        self.job._transaction_mode = function.transaction_mode
        self._channel = self.job._channel = open_channel(self.job._stop)
        self.log_buffer = log_buffer
        self._output = PrintedOutput(log_buffer) if function.captures_print else None
        self.cause: StopCause | None = None
        #: The monotonic times at which the run timeout expires and at which the stop request escalates.
        self.timeout_at = self.kill_at = float("inf")
        self.accepted_at = time.monotonic()
        #: An execution either ends and reports its own result, or is abandoned while it is still running.
        self.has_ended = self.is_abandoned = False
        #: True once the execution is so far past its run timeout that it no longer occupies a slot.
        self.is_blocked = False
        #: The context variables that start hooks have set in another thread.
        self.variables: Mapping[contextvars.ContextVar[Any], Any] = {}
        #: Runs a coroutine on the event loop of the async jobs, and waits for its result.
        self.run_coroutine: Callable[[Coroutine[Any, Any, Any]], Any] = asyncio.run
        #: How long, in seconds, running work may continue after a failure or, once there is one, after the stop request.
        self.grace = GRACE_DEFAULT
        self._stopped_at, self._start_time = float("inf"), now()
        #: Until this monotonic time, a running `once` delays the cancellation that a stop request causes.
        self._once_deadline = float("inf")
        self._job_function, self._limits = function, limits
        self._lock = threading.Lock()
        self._thread: int | None = None
        self._task: tuple[asyncio.AbstractEventLoop, asyncio.Task[Any]] | None = None
        self._interrupted = False
        #: Returns whether the worker is shutting down.
        self.is_draining: Callable[[], bool] = lambda: False

    def run(self, on_finished: Callable[[Execution, dict[str, Any]], None]) -> None:
        """Runs a synchronous function in the current thread. The context variables that it sets end with it."""
        contextvars.copy_context().run(self._run_in_context, on_finished)

    def _run_in_context(self, on_finished: Callable[[Execution, dict[str, Any]], None]) -> None:
        start_time = now()
        self._prepare_context()
        with _django.restore_locale():
            self._thread = threading.get_ident()
            try:
                ended = self._call()
            except (Stopped, Killed) as error:  # The stop request arrived just after the function returned.
                ended = error
            try:
                self._detach_thread()
            except Stopped, Killed:
                self._detach_thread()
            if isinstance(ended, BaseException):
                sleep(self._settle())
            # A failure is logged only now, because an injected exception could leave a lock of `logging` held.
            outcome = self._failure_outcome(ended) if isinstance(ended, BaseException) else ended
            del ended  # Its traceback refers to this frame, and the cycle would keep the job's variables alive.
        self.wait_for_hooks()
        _django.close_stale_connections()
        current.set(None)
        self._finish_output()
        on_finished(self, self._result_message(outcome, start_time))

    async def run_async(self, on_finished: Callable[[Execution, dict[str, Any]], None]) -> None:
        """Runs an async function on the current event loop."""
        start_time = now()
        self._prepare_context()
        self._attach_task()
        outcome = None
        try:
            async with _django.around_async_job():
                try:
                    outcome = await self._call_async()
                except BaseException:
                    with self._lock:
                        self._task = None
                    await self._settle_async()
                    raise
        except BaseException as error:
            # A cancellation that arrives after the function returned changes nothing.
            outcome = outcome or self._failure_outcome(error)
        with self._lock:
            self._task = None
        if self._hook_call:
            with contextlib.suppress(asyncio.CancelledError):  # A closing loop must not cost the result.
                await sleep_async(self._hook_call.pauses())
        self._finish_output()
        on_finished(self, self._result_message(outcome, start_time))

    def _attach_task(self) -> None:
        """Makes the current task the one that a stop request cancels."""
        task = asyncio.current_task()
        assert task is not None
        with self._lock:
            self._task = (asyncio.get_running_loop(), task)
            if self.cause is not None:
                self._cancel_task()

    def _settle(self) -> Iterator[float]:
        """Pauses after a failure, so that the `once` calls of other threads and tasks can store their results."""
        checkpoints = self.job._checkpoints()
        checkpoints.has_job_failed = True
        return pause_while(lambda: checkpoints.onces and time.monotonic() < self._stopped_at + self.grace, self.grace)

    async def _settle_async(self) -> None:
        await asyncio.sleep(0)  # A closing loop cancels its tasks in any order, and the worker's task must start the drain first.
        await sleep_async(self._settle())

    def _prepare_context(self) -> None:
        for variable, value in self.variables.items():
            variable.set(value)
        decimal.setcontext(decimal.getcontext().copy())  # It is changed in place, so a copy of the variable is not enough.
        self._has_started = True
        current.set(self.job)
        destination.set(self._output)
        self.job._thread = threading.get_ident()

    def _finish_output(self) -> None:
        destination.set(None)
        if self._output:
            self._output.finish()

    def stop(self, cause: StopCause, reason: str, grace: float) -> None:
        """Asks the job to stop, and starts the grace period. Only the first request has an effect."""
        if self.cause is not None:
            return
        self.kill_at = time.monotonic() + grace
        self.request_stop(cause, f"{cause.value}: {reason}" if reason else cause.value, grace)

    def request_stop(self, cause: StopCause, reason: str, grace: float = GRACE_DEFAULT) -> None:
        """Makes the stop request visible to the job, and cancels an async one."""
        self.job._reason, self.grace, self._stopped_at = reason, grace, time.monotonic()
        self._once_deadline = self._stopped_at + (0 if cause is StopCause.CUT_OFF else _ONCE_SHARE_OF_GRACE * grace)
        with self._lock:
            self.cause = cause
            self.job._stop.set()
            self._cancel_task()

    def kill(self) -> None:
        """Raises `Stopped` in the job on the first call, and `Killed` on later calls. A call into C delays both."""
        self.kill_at = float("inf")
        with self._lock:
            if not self._job_function.interrupt:
                return
            self._cancel_task()
            if self._thread is not None:
                error = self._with_grace_timer(Killed if self._interrupted else Stopped)
                self._interrupted = self.job._stop_observed = True
                if checkpoints := self._channel.checkpoints:
                    checkpoints.note_interruption(self._thread)
                _raise_in(self._thread, error)

    def end_with(self, outcome: dict[str, Any], on_finished: Callable[[Execution, dict[str, Any]], None]) -> None:
        """Ends the execution without calling the job."""
        on_finished(self, self._result_message(outcome, self._start_time))

    def unstarted_outcome(self) -> dict[str, Any]:
        """Returns the outcome of an execution that was stopped before its job began."""
        self.job._stop_observed, outcome = True, self._stopped_outcome()
        self._call_hooks(outcome, TimeoutError(outcome["error"]))  # Only a timeout is not returned to the cluster.
        return outcome

    def mark_signalled(self) -> None:
        """Records that a signal may have cut the work short, so that no later execution reports its success."""
        self.job._stop_observed = True

    def abandon(self) -> None:
        """Records that the cluster no longer counts this execution, so that its result is discarded."""
        self.is_abandoned = True

    def _with_grace_timer(self, kind: type[BaseException]) -> type[BaseException]:
        """Returns a subclass of `kind` that starts the next grace period when it is instantiated.

        Python instantiates the exception when it reaches the job. A job that returns late from a call into C therefore still
        receives `Stopped` first, and has time to clean up.
        """

        def init(error: BaseException, *args: object) -> None:
            kind.__init__(error, *(args or (self.job._reason,)))
            self.kill_at = time.monotonic() + self.grace

        return type(kind.__name__, (kind,), {"__init__": init, "__module__": kind.__module__})

    def blocked_result(self) -> dict[str, Any]:
        """Returns the result for a job that cannot be stopped.

        It allows no retry, because a retry would run concurrently with the blocked thread.
        """
        return self._result_message(self._blocked_outcome(), self._start_time)

    def report_blocked(self) -> None:
        """Starts the failure hooks of a job that still runs when the cluster ends its run, unless they have been called."""
        if self._job_function.failure_hooks and not (self._has_called_hooks or self.has_ended):
            self._blocked_outcome()

    def _blocked_outcome(self) -> dict[str, Any]:
        error = TimeoutError("did not stop after its run timeout").with_traceback(stack_of_thread(self._thread))
        outcome = self._outcome_with_stack("EXECUTE_FAILED", error)
        self._call_hooks(outcome, error)
        return outcome

    @property
    def was_killed(self) -> bool:
        """Whether `Stopped` has been sent to the job's thread."""
        return self._interrupted

    @property
    def is_in_thread(self) -> bool:
        """Whether a synchronous function is still running."""
        return self._thread is not None

    @property
    def is_on_loop(self) -> bool:
        """Whether a coroutine of the job is still running."""
        return self._task is not None

    @property
    def was_interrupted(self) -> bool:
        """Whether the execution was interrupted by a lost connection or a drain timeout, or found no child process.

        A job that failed before it observed the stop request counts as an ordinary failure.
        """
        return self.cause in _RETURNING_CAUSES and self.job._stop_observed

    @property
    def return_reason(self) -> str:
        """The reason with which it goes back. If the job has not started, even an at-most-once run is requeued."""
        if self._has_started:
            return "INTERRUPTED"
        return "DRAINING" if self.cause is StopCause.DRAINING else "NO_SLOT"

    @property
    def needs_lease(self) -> bool:
        """No other worker repeats an at-most-once run, so its job may continue while the cluster is unreachable."""
        return not (self._has_started and (self.job._is_marked or self.job._push.get("at_most_once")))

    @property
    def is_result_reusable(self) -> bool:
        """Whether a success would also be true of a later execution with the same input."""
        return not (self.job._stop_observed or self._channel.has_emitted)

    def _call(self) -> dict[str, Any] | BaseException:
        try:
            _django.close_stale_connections()
            outcome = None
            with contextlib.ExitStack() as stack:
                try:
                    for middleware in self._job_function.middleware:
                        stack.enter_context(middleware.around_execute(self.job))
                        self._inner_context = contextvars.copy_context()
                    outcome = self._call_function()
                except BaseException:
                    self._inner_context = contextvars.copy_context()
                    raise
            return outcome or self._success_outcome(None)  # Middleware may have suppressed an exception.
        except BaseException as error:
            return error

    def _call_function(self) -> dict[str, Any]:
        call = self._job_function.prepare_call(self.job)
        if self._job_function.needs_mark(self.job):
            self.job.at_most_once()
        value = call()
        if inspect.iscoroutine(value):
            self._detach_thread()
            value, failure = self.run_coroutine(self._await_returned(value))
            if failure is not None:
                raise failure
        if self._close_channel(value):
            self._channel.send()
        return self._success_outcome(value)

    async def _await_returned(self, coroutine: Coroutine[Any, Any, Any]) -> tuple[Any, BaseException | None]:
        """Returns an exception instead of raising it, because futures replace or intercept some, such as a cancellation."""
        self.job._thread = threading.get_ident()
        self._attach_task()
        try:
            async with _django.around_async_job():
                try:
                    return await coroutine, None
                finally:
                    with self._lock:
                        self._task = None
        except BaseException as error:
            with self._lock:
                self._task = None
            await self._settle_async()
            return None, error

    async def _call_async(self) -> dict[str, Any]:
        outcome = None
        async with contextlib.AsyncExitStack() as stack:
            try:
                for middleware in self._job_function.middleware:
                    await stack.enter_async_context(middleware.around_execute_async(self.job))
                    self._inner_context = contextvars.copy_context()
                call = self._job_function.prepare_call(self.job)
                if self._job_function.needs_mark(self.job):
                    await self.job.at_most_once_async()
                value = await call()
                if self._close_channel(value):
                    await asyncio.to_thread(self._channel.send)
                outcome = self._success_outcome(value)
            except BaseException:
                self._inner_context = contextvars.copy_context()
                raise
        return outcome or self._success_outcome(None)

    def _close_channel(self, value: Any) -> bool:
        """Returns whether items or returned steps are left to send."""
        self.job._check_can_succeed()
        if isinstance(value, Steps) and value._has_secret_payload and not self.job._push.get("secret_payload"):
            raise Failed(
                "a returned step has a secret payload, but its workflow does not; submit the job with secret_payload=True"
            )
        return self._channel.close(value._encode() if isinstance(value, Steps) and len(value) else None)

    def _success_outcome(self, value: Any) -> dict[str, Any]:
        self.job._check_can_succeed()
        if self._channel.failure:
            raise self._channel.failure
        result = None if isinstance(value, Steps) else value
        self._job_function.check_result(result)
        return _job_function.success_outcome(result, self._limits[0])

    def _failure_outcome(self, error: BaseException) -> dict[str, Any]:
        if self.is_draining() and self.cause is None and isinstance(error, asyncio.CancelledError):
            # The application is closing its event loop, which is no fault of the job.
            self.cause, self.job._reason, self.job._stop_observed = StopCause.DRAINING, StopCause.DRAINING.value, True
        ending = self.job._ending()
        if isinstance(ending, Parked):
            return {"action": "EXECUTE_LATER"}
        if ending and (type(error), error.args) != (type(ending), ending.args):  # Otherwise the log keeps the traceback.
            error = ending
        if isinstance(self._channel.failure, (Rejected, UnreadableValue)):
            error = Failed(f"cannot emit items or steps: {self._channel.failure}")
        elif isinstance(error, RequestAborted):
            self.job._stop_observed, error = True, Stopped()
        was_stopped = self.cause is not None and isinstance(error, (Stopped, Killed, asyncio.CancelledError))
        if was_stopped and self.cause is StopCause.TIMED_OUT:
            error = TimeoutError(self.job._reason).with_traceback(error.__traceback__)
            outcome = self._outcome_with_stack("EXECUTE_EXCEPTION", error)
        elif was_stopped:
            outcome = self._stopped_outcome()
        else:
            outcome = self._job_function.failure_outcome(error, self._limits[1], self.job)
            if self.was_interrupted:  # The job may have taken the stop for a permanent failure of its work.
                outcome = {"action": "EXECUTE_EXCEPTION", "error": outcome["error"]}
        if outcome["action"] != "EXECUTE_LATER":
            self._failure_context().run(self._log_failure, outcome["error"].partition("\n")[0], error)
        self._call_hooks(outcome, error)
        return outcome

    def _outcome_with_stack(self, action: str, error: BaseException) -> dict[str, Any]:
        return {"action": action, "error": truncate_middle(f"{error}{describe_stack(error.__traceback__)}", self._limits[1])}

    def _call_hooks(self, outcome: dict[str, Any], error: BaseException, cause: Literal["error", "crash"] = "error") -> None:
        """Starts the failure hooks, unless the execution was cancelled or goes back to the cluster."""
        is_returned = self.was_interrupted and outcome["action"] == "EXECUTE_EXCEPTION"
        if not self._job_function.failure_hooks or is_returned or self.cause is StopCause.TERMINATED:
            return
        with self._lock:
            if self._has_called_hooks:
                return
            self._has_called_hooks = True
        is_timeout = self.cause is StopCause.TIMED_OUT and cause == "error"
        is_dead = time.monotonic() >= self.timeout_at + GRACES_UNTIL_DEAD * self.grace
        is_permanent = is_dead or outcome["action"] == "EXECUTE_FAILED"
        failure = JobFailure(self.job, error, "timeout" if is_timeout else cause, is_permanent)
        if self.on_hooks_started:
            self.on_hooks_started()
        self._hook_call = HookCall(self._job_function.failure_hooks, failure, self._failure_context())

    def wait_for_hooks(self) -> None:
        """Waits briefly for the failure hooks, if they have started."""
        if self._hook_call:
            self._hook_call.wait()

    def _failure_context(self) -> contextvars.Context:
        return contextvars.copy_context() if self._inner_context is None else self._inner_context.copy()

    def _stopped_outcome(self) -> dict[str, Any]:
        return {"action": "EXECUTE_EXCEPTION", "error": self.job._reason}

    def _log_failure(self, summary: str, error: BaseException | None) -> None:
        """Writes to the application's log. A job that was cancelled or moved elsewhere is not at fault, so it only warns."""
        job = self.job
        level = logging.ERROR if self.cause in (None, StopCause.TIMED_OUT) else logging.WARNING
        fields = {"raftsman_kind": job.kind, "raftsman_run_id": job.run_id, "raftsman_attempt": job.attempt}
        logger.log(level, "%s %s failed in attempt %d: %s", *fields.values(), summary, exc_info=error, extra=fields)

    def _result_message(self, outcome: dict[str, Any], start_time: str) -> dict[str, Any]:
        return {"execution": self.id, "run_id": self.run_id, "start_time": start_time, "end_time": now(), **outcome}

    def _detach_thread(self) -> None:
        """Prevents further exceptions from being injected into this thread, and clears a pending one."""
        with self._lock:
            thread, self._thread = self._thread, None
            if thread is not None and self._interrupted:
                _raise_in(thread, None)

    def _cancel_task(self) -> None:
        if self._task is not None and self._job_function.interrupt:
            with contextlib.suppress(RuntimeError):  # The application may have closed its loop.
                self._task[0].call_soon_threadsafe(self._cancel_on_loop)

    def _cancel_on_loop(self) -> None:
        """A cancelled `once` would repeat, and a job in which one has raised `Stopped` is already cleaning up."""
        if self._task is None:
            return
        (loop, task), checkpoints = self._task, self._channel.checkpoints
        can_wait = time.monotonic() < self._once_deadline
        if can_wait and checkpoints and (checkpoints.onces or checkpoints.has_skipped_work):
            loop.call_later(TICK, self._cancel_on_loop)
        else:
            self.job._stop_observed = True
            if checkpoints:
                checkpoints.note_interruption(threading.get_ident())
            task.cancel()


def _raise_in(thread: int, error: type[BaseException] | None) -> None:
    """Raises `error` in another thread when it next runs Python bytecode. `None` clears a pending exception."""
    python = getattr(ctypes, "pythonapi", None)
    if python is not None:  # Only CPython has this API.
        python.PyThreadState_SetAsyncExc(ctypes.c_ulong(thread), ctypes.py_object(error) if error else None)
