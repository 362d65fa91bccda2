"""A TaskTracker's long-poll session: accepts executions, tracks them and enforces their deadlines.

`docs/guides/tasktracker-over-http.md` describes the protocol.
"""

from __future__ import annotations

import asyncio
import collections
import functools
import itertools
import logging
import os
import random
import threading
import time
from collections.abc import Mapping
from typing import Any

from .._api._transport import LONG_POLL_TIMEOUT, RequestAborted, Transport, path
from .._encoding._time_format import parse_duration
from .._support._throttled_log import ThrottledLog
from ..errors import Conflict, NotAllowed, TooManyBlockedJobs
from ._execution import Execution, StopCause
from ._fail_store import FailStore
from ._job_function import ERROR_BYTES_MAX, RESULT_BYTES_MAX, JobFunction
from ._process_pool import ProcessExecution, ProcessPool
from ._reporter import Reporter
from ._step_channel import StepChannel
from ._worker_pool import WorkerPool

logger = logging.getLogger("raftsman")

_TICK = 0.1
#: A tick that is this many seconds late is reported. With default settings, the session is lost after about twice as long.
_STALL = 3.0
#: The grace period, in seconds, after a lost connection or a drain timeout. It is short because the execution must end before the
#: cluster runs it elsewhere. Also used as a retry delay.
_SHORT_GRACE = 1.0
#: How long to wait for an identity that is in use. The cluster may consider a killed predecessor online for this long.
_IDENTITY_WAIT = 15.0
#: How many ended executions are remembered, because a response that was already in flight can deliver them again.
_ENDED_MAX = 16_384
#: The cluster ends a run as DEAD three grace periods after its timeout and sends other work, so the slot is freed before that.
_GRACES_UNTIL_FREE = 2
#: A new leader does not watch earlier timeouts, so the run is also failed from here. Normally it is already DEAD by then.
_GRACES_UNTIL_FAILED = 4


class Session:
    """Runs jobs until it is drained."""

    def __init__(
        self,
        transport: Transport,
        identity_fields: dict[str, Any],
        functions: Mapping[str | None, JobFunction],
        ready: threading.Event,
        *,
        concurrency: int,
        labels: Mapping[str, str],
        blocked_max: int,
        fail_store: FailStore | None,
        drain_timeout: float,
        loop: asyncio.AbstractEventLoop | None,
        processes: ProcessPool | None,
    ) -> None:
        self._transport, self._functions, self._concurrency = transport, functions, concurrency
        self._labels, self._blocked_max, self._processes = dict(labels), blocked_max, processes
        #: Set by `fail`. The session then drains, and `run` raises this error.
        self.failure: Exception | None = None
        self._drain_timeout, self._loop, self._has_own_loop = drain_timeout, loop, loop is None
        self._identity_fields = {**identity_fields, "start_number": random.randrange(1, 2**53)}  # noqa: S311
        self._changed = threading.Condition()
        self._reporter = Reporter(transport, self._identity_fields, fail_store, self._changed)
        self._running: dict[str, Execution] = {}
        #: Executions that are still running although the cluster no longer counts them.
        self._abandoned: list[Execution] = []
        #: Recently ended executions, each with its return reason, or `None` if it was not returned.
        self._ended: collections.OrderedDict[str, str | None] = collections.OrderedDict()
        self._worker_pool = WorkerPool(f"raftsman-{identity_fields['node_group']}")
        self._throttled_log = ThrottledLog()
        self._closed = threading.Event()
        self._draining = False
        self._drain_until = self._lease_until = self._idle_since = float("inf")
        self._grace, self._result_max, self._error_max, self._lines_max = 10.0, RESULT_BYTES_MAX, ERROR_BYTES_MAX, 64 << 10
        #: Set after the first successful poll.
        self._ready = ready
        for stored in (fail_store.load() if fail_store else {}).values():
            self._reporter.queue_result({**stored["result"], "resent": True}, stored["lines"])

    def run(self) -> None:
        """Polls until the session has ended. Raises the error if the cluster rejects the TaskTracker."""
        if self._processes:
            self._processes.start(should_stop=lambda: self._draining)
        threads = [
            threading.Thread(target=target, name=f"raftsman-{name}", daemon=True)
            for name, target in (("teller", self._reporter.run), ("watch", self._enforce_deadlines))
        ]
        for thread in threads:
            thread.start()
        try:
            for number in itertools.count(1):
                if self._poll(number):
                    break
                if self._closed.is_set():
                    raise RequestAborted
        except RequestAborted:
            logger.error(
                "shutting down without notifying the cluster; no JobTracker responded in time, so results may be unreported"
            )
        finally:
            self._closed.set()
            self._reporter.close()
            self._stop_remaining()
            for thread in threads:
                thread.join(_SHORT_GRACE)
            self._worker_pool.close()
            if self._loop and self._has_own_loop:
                self._loop.call_soon_threadsafe(self._loop.stop)
        if self.failure:
            raise self.failure

    @property
    def is_healthy(self) -> bool:
        """Whether the session is connected to the cluster and is neither draining nor failed."""
        is_connected = self._ready.is_set() and time.monotonic() < self._lease_until
        return is_connected and not self._draining and not self._closed.is_set()

    def fail(self, error: Exception) -> None:
        """Drains the session, and makes `run` raise `error`. It does nothing once the session has failed or ended."""
        if self.failure is None and not self._closed.is_set():
            self.failure = error
            logger.error("the TaskTracker is shutting down: %s", error)
            self.drain()

    def drain(self, timeout: float | None = None) -> None:
        """Stops accepting executions, and ends the session once the running ones have finished.

        It takes no lock, because a signal handler may call it.
        """
        timeout = self._drain_timeout if timeout is None else timeout
        self._drain_until = min(self._drain_until, time.monotonic() + timeout)
        self._draining = True

    def _poll(self, number: int) -> bool:
        """Sends one poll, which is also the heartbeat. Returns whether the session has ended."""
        with self._changed:
            running = [*self._running, *self._reporter.returning]
            unacknowledged = list(self._reporter.unacknowledged)
        draining = self._draining
        leave = draining and not running and not unacknowledged
        kinds = [] if None in self._functions else sorted(kind for kind in self._functions if kind)
        body = {**self._identity_fields, "poll_number": number, "kinds": kinds, "capacity": self._concurrency, "running": running}
        body.update(owed=unacknowledged, draining=draining, leave=leave)
        if self._labels:  # An older JobTracker rejects the field.
            body["labels"] = self._labels
        response, sent_at = self._send_poll(body)
        if leave:
            return True
        self._lease_until = sent_at + parse_duration(response.get("stop_working_after"), 7.0)
        self._apply_limits(response.get("limits", {}))
        if response.get("drain", {}).get("leave") and not self._draining:
            logger.info("shutting down at an operator's request")
            self.drain(float("inf"))
        with self._changed:
            for job in response.get("jobs", []) if time.monotonic() < self._lease_until else []:
                self._accept(job, int(response.get("slots") or self._concurrency))
            for stop_request in response.get("stop", []):
                execution = self._running.get(stop_request["execution"])
                if execution:
                    grace = parse_duration(stop_request.get("grace"), self._grace)
                    execution.stop(StopCause.TERMINATED, stop_request.get("reason", ""), grace)
        self._ready.set()
        # Preparing the next poll would otherwise delay the new jobs.
        self._worker_pool.let_tasks_start()
        return False

    def _send_poll(self, body: dict[str, Any]) -> Any:
        """Retries the same poll until it succeeds. If the identity is in use, waits for the previous holder to go offline."""
        retry_until = time.monotonic() + _IDENTITY_WAIT
        while True:
            try:
                return self._transport.call(
                    "POST", path("poll"), body, timeout=None, attempt_timeout=LONG_POLL_TIMEOUT, abort=self._closed
                )
            except Conflict as error:
                if time.monotonic() > retry_until:
                    raise
                self._throttled_log.warn("poll rejected, retrying: %s", error)
            except NotAllowed as error:
                if not self._ready.is_set():
                    raise
                self._throttled_log.warn("poll rejected, retrying: %s", error)
            if self._closed.wait(_SHORT_GRACE):
                raise RequestAborted

    def _apply_limits(self, limits: dict[str, Any]) -> None:
        self._grace = parse_duration(limits.get("terminate_grace"), self._grace)
        self._result_max = limits.get("result_bytes_max") or self._result_max
        self._error_max = limits.get("error_bytes_max") or self._error_max
        self._lines_max = limits.get("biz_log_bytes_max") or self._lines_max

    def _accept(self, push: dict[str, Any], concurrency: int) -> None:
        """Starts an execution or returns it to the cluster. A redelivered execution is not started again."""
        execution = push["execution"]
        if execution in self._running or execution in self._reporter.unacknowledged or execution in self._reporter.returning:
            return
        if execution in self._ended:
            reason = self._ended[execution]
            if reason:
                self._reporter.queue_return(execution, reason)
            return
        function = self._functions.get(push["kind"]) or self._functions.get(None)
        if function is None:
            self._return_execution(execution, "UNKNOWN_KIND")
        elif self._draining:
            self._return_execution(execution, "DRAINING")
        elif len(self._running) >= concurrency and sum(not other.is_blocked for other in self._running.values()) >= concurrency:
            self._return_execution(execution, "NO_SLOT")
        else:
            self._start(push, function)

    def _start(self, push: dict[str, Any], function: JobFunction) -> None:
        log_buffer = self._reporter.open_log_buffer(push["execution"], self._lines_max)
        fields = {"execution": push["execution"], **{name: self._identity_fields[name] for name in ("node_group", "identity")}}
        open_channel = functools.partial(StepChannel, self._transport, fields)
        arguments = (push, function, log_buffer, (self._result_max, self._error_max), open_channel)
        execution = ProcessExecution(self._processes, self.fail, *arguments) if self._processes else Execution(*arguments)
        if push.get("run_timeout"):
            execution.timeout_at = time.monotonic() + parse_duration(push["run_timeout"], float("inf"))
        self._running[execution.id] = execution
        if function.is_async and not self._processes:
            asyncio.run_coroutine_threadsafe(execution.run_async(self._on_finished), self._own_loop())
        else:
            self._worker_pool.submit(functools.partial(execution.run, self._on_finished))

    def _on_finished(self, execution: Execution, result: dict[str, Any]) -> None:
        """Queues the result, or returns an interrupted execution. Called on the thread that ran the job."""
        execution.log_buffer.close()
        interrupted = execution.was_interrupted and result["action"] == "EXECUTE_EXCEPTION"
        with self._changed:
            execution.has_ended = True
            if execution.is_abandoned:
                return
        if not interrupted:
            self._reporter.queue_result(result)
        with self._changed:
            del self._running[execution.id]
            if interrupted:
                self._return_execution(execution.id, "INTERRUPTED")
            else:
                self._record_ended(execution.id, None)

    def _return_execution(self, execution: str, reason: str) -> None:
        self._record_ended(execution, reason)
        self._reporter.queue_return(execution, reason)

    def _record_ended(self, execution: str, return_reason: str | None) -> None:
        self._ended[execution] = return_reason
        if len(self._ended) > _ENDED_MAX:
            self._ended.popitem(last=False)

    def _enforce_deadlines(self) -> None:
        """Stops executions whose deadlines have passed. This has its own thread, because a poll can hang."""
        now = time.monotonic()
        while not self._closed.wait(_TICK):
            previous, now = now, time.monotonic()
            if now - previous > _STALL and not self._processes:
                logger.warning(
                    "the worker stalled for %.1f s, which can make the cluster run its jobs again;"
                    ' if a CPU-bound job held the GIL, use pool="processes"',
                    now - previous,
                )
            with self._changed:
                running = list(self._running.values())
            for execution in running:
                if now >= self._lease_until:
                    execution.stop(StopCause.CUT_OFF, "", min(self._grace, _SHORT_GRACE))
                elif now >= self._drain_until:
                    execution.stop(StopCause.DRAINING, "", min(self._grace, _SHORT_GRACE))
                elif now >= execution.timeout_at:
                    execution.stop(StopCause.TIMED_OUT, "", self._grace)
                if now >= execution.kill_at:
                    execution.kill()
            self._replace_blocked(running, now)
            if now >= self._drain_until + 2 * _SHORT_GRACE:
                self._abandon(running)
            if now >= self._shutdown_deadline(now):
                self._closed.set()
                self._reporter.close()

    def _replace_blocked(self, running: list[Execution], now: float) -> None:
        """Frees the slots of jobs that ignore their timeout, and fails the session if there are too many."""
        for execution in running:
            overdue = now - execution.timeout_at
            execution.is_blocked |= overdue >= _GRACES_UNTIL_FREE * self._grace
            if overdue >= _GRACES_UNTIL_FAILED * self._grace + _SHORT_GRACE:
                self._fail_blocked(execution)
        with self._changed:
            blocked = self._abandoned = [execution for execution in self._abandoned if not execution.has_ended]
        for execution in blocked:
            if now >= execution.kill_at:
                execution.kill()
        if len(blocked) > self._blocked_max and not self._draining:
            text = (
                f"{len(blocked)} jobs are blocked past their run timeout (blocked_max = {self._blocked_max});"
                " restart the process, and give blocking calls a timeout"
            )
            self.fail(TooManyBlockedJobs(text, reason="TOO_MANY_BLOCKED_JOBS"))

    def _fail_blocked(self, execution: Execution) -> None:
        with self._changed:
            if execution.has_ended or execution.is_abandoned:
                return
            execution.abandon()
            self._abandoned.append(execution)
        logger.error("%s did not stop after its run timeout; its thread is abandoned and its slot is replaced", execution.job)
        execution.log_buffer.close()
        self._reporter.queue_result(execution.blocked_result())
        with self._changed:
            del self._running[execution.id]
            self._record_ended(execution.id, None)

    def _shutdown_deadline(self, now: float) -> float:
        """Returns when to shut down even if the cluster does not respond. This is soon if only the final poll is left to send."""
        is_idle = self._draining and not (self._running or self._reporter.unacknowledged or self._reporter.returning)
        self._idle_since = min(self._idle_since, now) if is_idle else float("inf")
        return min(self._idle_since, self._drain_until) + 4 * _SHORT_GRACE

    def _stop_remaining(self) -> None:
        """Stops all executions at the end of the session, because other TaskTrackers will run them again."""
        with self._changed:
            running = [*self._running.values(), *self._abandoned]
        for execution in running:
            execution.stop(StopCause.CUT_OFF, "", _SHORT_GRACE)
            if not execution.was_killed:
                execution.kill()
        if running:
            threading.Thread(target=_kill_until_ended, args=(running,), name="raftsman-kill", daemon=True).start()

    def _abandon(self, running: list[Execution]) -> None:
        """Returns executions that did not stop to the cluster. Their threads end when the process exits."""
        with self._changed:
            for execution in running:
                if not execution.has_ended and not execution.is_abandoned:
                    logger.error("%s did not stop; returning it to the cluster and abandoning its thread", execution.job)
                    execution.abandon()
                    self._abandoned.append(execution)
                    del self._running[execution.id]
                    self._return_execution(execution.id, "INTERRUPTED")

    def _own_loop(self) -> asyncio.AbstractEventLoop:
        """Returns the event loop for async jobs. Starts one in a background thread if the application provided none."""
        if self._loop is None:
            self._loop = asyncio.new_event_loop()
            threading.Thread(target=self._loop.run_forever, name="raftsman-async", daemon=True).start()
        return self._loop


def _kill_until_ended(executions: list[Execution]) -> None:
    """Continues to escalate after the session, because a host application may keep the process alive."""
    while executions := [execution for execution in executions if execution.is_in_thread]:
        time.sleep(_TICK)
        for execution in executions:
            if time.monotonic() >= execution.kill_at:
                execution.kill()


def generate_identity(host: str) -> str:
    """Generates an identity for a TaskTracker that was not given one."""
    return f"{host[:40]}-{os.getpid()}-{random.randrange(16**4):04x}"  # noqa: S311
