"""A TaskTracker's long-poll session: accepts executions, tracks them and enforces their deadlines.

`docs/reference/workers.md` describes the protocol.
"""

import collections
import contextlib
import contextvars
import functools
import logging
import os
import queue
import random
import threading
import time
from collections.abc import Callable, Mapping
from typing import Any, NamedTuple

from .._api._heartbeats import PollHeartbeats
from .._api._old_servers import LEADER_LEVEL_MIN, OLD_LEADER
from .._api._shared_polls import SharedPolls
from .._api._transport import RequestAborted, Response, Transport, long_poll
from .._encoding._time_format import parse_duration
from .._support._throttled_log import ThrottledLog
from ..errors import Conflict, NotAllowed, RaftsmanError, TooManyBlockedJobs
from ._attempts import Attempts
from ._event_loop import JobLoop
from ._execution import GRACE_DEFAULT, GRACES_UNTIL_DEAD, Execution, StopCause
from ._fail_store import FailStore
from ._job_function import ERROR_BYTES_MAX, RESULT_BYTES_MAX, JobFunction
from ._process_pool import ProcessExecution, ProcessPool
from ._reporter import Reporter
from ._samples import Samples
from ._shared_slots import SharedSlots
from ._step_channel import StepChannel
from ._worker_pool import WorkerPool

logger = logging.getLogger("raftsman")

_COMMAND_KIND = "sh"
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


class Resources(NamedTuple):
    """What the sessions of one worker share. A node group with its own slots has no `slots`, and its own `processes`."""

    threads: WorkerPool
    loop: JobLoop
    processes: ProcessPool | None
    slots: SharedSlots | None
    sessions: list[Session]
    #: The context variables that the start hooks have set in this process.
    variables: dict[contextvars.ContextVar[Any], Any]


class Session:
    """Runs the jobs of one node group until the worker is drained."""

    def __init__(
        self,
        transport: Transport,
        identity_fields: dict[str, Any],
        functions: Mapping[str | None, JobFunction],
        resources: Resources,
        *,
        on_connected: Callable[[], None],
        concurrency: int,
        labels: Mapping[str, str],
        blocked_max: int,
        fail_store: FailStore | None,
        drain_timeout: float,
        has_fixed_identity: bool,
    ) -> None:
        self._transport, self._functions, self._concurrency = transport, functions, concurrency
        self._labels, self._blocked_max = dict(labels), blocked_max
        self._worker_pool, self._loop, self._processes, self._slots, self._sessions, self._variables = resources
        #: Set by `fail`. The worker then drains and raises this error.
        self.failure: Exception | None = None
        self._drain_timeout, self._on_connected = drain_timeout, on_connected
        self._identity_fields = {**identity_fields, "start_number": random.randrange(1, 2**53)}  # noqa: S311
        self._has_fixed_identity = has_fixed_identity
        lock = self._slots.lock if self._slots else threading.RLock()
        self._changed, self._poll_due = threading.Condition(lock), threading.Condition(lock)
        self._group = self._slots.add_group(self._poll_due.notify) if self._slots else None
        #: The polls in flight by number, each with the event that ends its retries.
        self._polls: dict[int, threading.Event] = {}
        #: The number and the content of the newest poll.
        self._poll_number, self._sent_offer, self._sent_draining = 0, concurrency, False
        #: The newest poll, until its wait has been ended.
        self._waiting_poll: dict[str, Any] | None = None
        self._shared_polls = SharedPolls.of(transport)
        #: The number of the last poll that returned without jobs. The next one may share a request.
        self._idle_poll_number = -1
        #: The concurrency that the cluster has confirmed, which an operator may have set.
        self._granted_slots = concurrency
        self._reporter = Reporter(transport, self._identity_fields, fail_store, self._changed)
        self._fail_store, self._samples = fail_store, Samples(self._gauges)
        self._running: dict[str, Execution] = {}
        self._attempts = Attempts()
        self._reporter.on_accepted = self._attempts.forget
        self._reporter.accepts_jobs, self._reporter.on_jobs = self._asks_for_jobs, self._accept_carried
        #: Those of the running executions that depend on an earlier attempt of their run, and have not started.
        self._waiting: list[tuple[Execution, JobFunction]] = []
        #: Executions that are still running although the cluster no longer counts them.
        self._abandoned: list[Execution] = []
        #: Recently ended executions, each with its return reason, or `None` if it was not returned.
        self._ended: collections.OrderedDict[str, str | None] = collections.OrderedDict()
        #: The same for interrupted ones. Other jobs must not displace these, because a return can be lost after a long delay.
        self._interrupted: collections.OrderedDict[str, str | None] = collections.OrderedDict()
        #: Completed executions that the cluster has delivered again. It counts one as lost after a poll has listed it and later
        #: ones do not.
        self._redelivered: list[str] = []
        self._throttled_log = ThrottledLog()
        self._closed = threading.Event()
        #: Makes the watch thread act before its next tick. Unlike an event, this queue is safe in a signal handler.
        self._wakeups: queue.SimpleQueue[None] = queue.SimpleQueue()
        self._draining = False
        #: An operator's drain keeps new executions away, but does not end the session.
        self._is_drained_by_operator = False
        #: Whether the newest poll came from a leader that may not understand this SDK's results.
        self._has_old_leader = False
        self._drain_until = self._lease = self._lease_until = self._idle_since = float("inf")
        #: When the request that obtained the lease was sent.
        self._lease_from = float("-inf")
        #: When a slow poll response last made progress. A drain waits for it, to return its jobs.
        self._downloaded_at = float("-inf")
        self._grace = GRACE_DEFAULT
        self._result_max, self._error_max, self._lines_max = RESULT_BYTES_MAX, ERROR_BYTES_MAX, 64 << 10
        #: Set after the first successful poll.
        self.connected = threading.Event()
        #: `released` is set when the worker need not wait any longer: the session has stopped, or is detached.
        self.released, self.stopped = threading.Event(), threading.Event()
        #: Whether the drain is over, and the session continues in the background for the jobs that have not ended.
        self.is_detached = False
        self._is_process_exiting = False
        for stored in (fail_store.load() if fail_store else {}).values():
            self._reporter.queue_result({**stored["result"], "resent": True}, stored["lines"])

    def run(self) -> None:
        """Polls until the session has ended. If an error ended it, `failure` is set."""
        loops = [("reporter", self._reporter.run), ("watch", self._enforce_deadlines)]
        if self._slots:  # A new offer cannot wait for the long poll to end, so a second poll replaces it.
            loops.append(("poll", self._poll_until_closed))
        threads = [
            threading.Thread(target=self._run_essential, args=(loop,), name=f"raftsman-{name}", daemon=True)
            for name, loop in loops
        ]

        def start_and_poll() -> None:
            for thread in threads:
                thread.start()
            with self._shared_polls.membership():
                self._poll_until_closed()

        try:
            self._run_essential(start_and_poll)
            self.abort()
            for thread in filter(threading.Thread.is_alive, threads):
                thread.join(_SHORT_GRACE)
        finally:
            self.stopped.set()
            self.released.set()

    def abort(self) -> None:
        """Ends the session without notifying the cluster, and stops its jobs."""
        self._close()
        self._stop_remaining()

    def hand_back(self) -> None:
        """Makes a detached session return its jobs and leave, because the process is about to exit."""
        self._is_process_exiting = True
        self._wakeups.put(None)

    @property
    def identity(self) -> dict[str, Any]:
        """The fields that identify the session in its requests."""
        return self._identity_fields

    @property
    def is_draining(self) -> bool:
        """Whether the session has been asked to end."""
        return self._draining

    @property
    def is_drain_overdue(self) -> bool:
        """Whether the drain timeout has expired."""
        return time.monotonic() >= self._drain_until

    def readiness_problem(self) -> str | None:
        """Returns why the session cannot run jobs, if it cannot."""
        if self._draining or self._closed.is_set():
            return f"shutting down: {self.failure}" if self.failure else "draining"
        if not self.connected.is_set():
            return "not connected to the cluster yet"
        if time.monotonic() >= self._lease_until:
            return f"no poll has succeeded for more than {self._lease:g} s"
        if self._has_old_leader:
            return OLD_LEADER
        if self._reporter.oldest_result_age() >= self._lease:
            return f"a result has been undeliverable for more than {self._lease:g} s"
        if self._processes and not self._processes.usable_slots:
            return f"no child process has started within {self._lease:g} s; waiting for {self._processes.pending_step}"
        return None

    def fail(self, error: Exception) -> None:
        """Drains the worker, which then raises `error`. It does nothing once the session has failed or ended."""
        if self.failure is None and not self._closed.is_set():
            self.failure = error
            logger.error("the TaskTracker is shutting down: %s", error)
            self.drain()

    def drain(self, timeout: float | None = None) -> None:
        """Stops accepting executions, and ends the sessions of the worker once the running ones have finished.

        It takes no lock, because a signal handler may call it.
        """
        for session in self._sessions:
            seconds = session._drain_timeout if timeout is None else timeout
            session._drain_until = min(session._drain_until, time.monotonic() + seconds)
            session._draining = True
            session._wakeups.put(None)

    def _run_essential(self, loop: Callable[[], None]) -> None:
        """Ends the worker if a loop fails, because it would otherwise accept jobs that it cannot finish."""
        try:
            loop()
        except Exception as error:
            if not isinstance(error, RaftsmanError):
                logger.exception("thread %s has failed", threading.current_thread().name)
            elif self.is_detached:
                logger.error("cannot keep the unfinished jobs, so they will run again: %s", error)
            self.failure = self.failure or error
            self.drain()
        finally:
            self._close()

    def _close(self) -> None:
        with self._changed:
            self._closed.set()
            self._abort_polls()
            self._poll_due.notify_all()
        self._wakeups.put(None)
        self._reporter.close()

    def _abort_polls(self) -> None:
        for abort in self._polls.values():
            abort.set()

    def _poll_until_closed(self) -> None:
        """Sends polls, which are also the heartbeat."""
        abort = threading.Event()
        while body := self._next_poll(abort):
            try:
                response = self._send_shared_poll(body) or self._send_poll(body, abort)
            except RequestAborted:
                response = None
            if response and body["leave"]:
                return
            if response:
                self._obey_exit_request(response.value)
            with self._changed:
                del self._polls[body["poll_number"]]
                had_old_leader = self._has_old_leader
                if response:
                    self._apply_response(*response, is_newest=body["poll_number"] == self._poll_number)
                has_met_old_leader = self._has_old_leader and not had_old_leader
            if has_met_old_leader:
                logger.error(OLD_LEADER)
            if response and not self.connected.is_set():
                self.connected.set()
                self._on_connected()
            # Preparing the next poll would otherwise delay the new jobs.
            self._worker_pool.let_tasks_start()

    def _next_poll(self, abort: threading.Event) -> dict[str, Any] | None:
        """Waits until a poll is due and returns its body, or `None` once the session is closed."""
        with self._changed:
            self._poll_due.wait_for(self._is_poll_due)
            if self._closed.is_set():
                return None
            self._abort_polls()
            running = [*self._running, *self._reporter.returning]
            unacknowledged = list(self._reporter.unacknowledged)
            draining = self._sent_draining = self._draining
            # A poll that is still in flight would open a new session after this one has left.
            leave = draining and not running and not unacknowledged and not self._polls
            unacknowledged, self._redelivered = unacknowledged + self._redelivered, []
            offer = self._group.offer if self._group else self._usable_slots()
            self._sent_offer = offer
            number = self._poll_number = self._poll_number + 1
            abort.clear()
            self._polls[number] = abort
            samples = self._samples.for_poll(is_last=leave)
        kinds = [] if None in self._functions else sorted(kind for kind in self._functions if kind)
        body = {**self._identity_fields, "poll_number": number, "kinds": kinds, "capacity": offer or 1, "running": running}
        body.update(owed=unacknowledged, draining=draining, leave=leave, labels=self._labels, continues_at_most_once=True)
        if not kinds and _COMMAND_KIND not in self._functions:
            body["excludes_commands"] = True
        if not kinds and (
            handlers := sorted(kind for kind, function in self._functions.items() if kind and function.is_failure_handler)
        ):
            body["failure_handler_kinds"] = handlers
        if secret_kinds := sorted(kind for kind, function in self._functions.items() if kind and function.has_secret_payload):
            body["secret_kinds"] = secret_kinds
        if self._has_fixed_identity:
            body["fixed_identity"] = True
        if samples:
            body["samples"] = samples
        if self._has_old_leader or ((self._group or self._processes) and not offer):
            body["full"] = True
        if not self.connected.is_set():
            body["no_wait"] = True
        with self._changed:
            if number == self._poll_number:
                self._waiting_poll = body
        return body

    def _end_outdated_wait(self) -> None:
        """Makes the poll in flight return if the next one would announce the drain or leave. It requires the lock."""
        poll = self._waiting_poll
        if not poll or not self._draining or poll["leave"] or poll["poll_number"] not in self._polls:
            return
        if not poll["draining"] or (self._is_drained() and len(self._polls) == 1):
            self._waiting_poll = None
            PollHeartbeats(self._transport, {**poll, "no_wait": True}, lambda _: None, self._closed).start_next()

    def _is_drained(self) -> bool:
        return self._draining and not (self._running or self._reporter.unacknowledged or self._reporter.returning)

    def _gauges(self) -> dict[str, int]:
        stored = self._fail_store.size() if self._fail_store else 0
        return {"running": len(self._running), "slots": self._usable_slots(), "fail_store_bytes": stored}

    def _usable_slots(self) -> int:
        return self._processes.usable_slots if self._processes else self._concurrency

    def _is_poll_due(self) -> bool:
        if self._poll_number not in self._polls or self._closed.is_set():
            return True
        return self._group is not None and self._group.offer != self._sent_offer and not self._draining

    def _send_shared_poll(self, body: dict[str, Any]) -> Response | None:
        """Only an idle session shares. A busy one would end the others' waits, and its lease must not depend on them."""
        if body["poll_number"] != self._idle_poll_number + 1 or body["running"] or body["owed"] or body["draining"]:
            return None
        return self._shared_polls.send(self._transport, body)

    def _send_poll(self, body: dict[str, Any], abort: threading.Event) -> Response:
        """Retries the same poll until it succeeds. If the identity is in use, waits for the previous holder to go offline."""
        retry_until = float("inf")
        heartbeats = PollHeartbeats(self._transport, body, self._apply_heartbeat, self._closed)

        def on_slow_download() -> None:
            self._downloaded_at = time.monotonic()
            heartbeats.start_next()

        while True:
            request = long_poll("poll", body, has_connected=self.connected.is_set())
            try:
                return self._transport.send(request._replace(on_slow_download=on_slow_download), None, abort)
            except Conflict as error:
                retry_until = min(retry_until, time.monotonic() + _IDENTITY_WAIT)
                if time.monotonic() >= retry_until:
                    raise
                self._throttled_log.warn("poll rejected, retrying: %s", error)
            except NotAllowed as error:
                if not self.connected.is_set():
                    raise
                self._throttled_log.warn("poll rejected, retrying: %s", error)
            if abort.wait(_SHORT_GRACE):
                raise RequestAborted

    def _obey_exit_request(self, response: dict[str, Any]) -> None:
        """Nothing logs under the session's lock, because a job may hold a handler's lock while it writes to its job log."""
        if response.get("drain", {}).get("leave") and not self._draining:
            self.drain(float("inf"))
            logger.info("shutting down at an operator's request")

    def _apply_heartbeat(self, response: Response) -> None:
        self._obey_exit_request(response.value)
        with self._changed:
            self._apply_response(*response, is_newest=False)

    def _apply_response(self, response: dict[str, Any], sent_at: float, *, is_newest: bool) -> None:
        if sent_at >= self._lease_from:
            self._lease = parse_duration(response["stop_working_after"], 7.0)
            self._lease_from, self._lease_until = sent_at, sent_at + self._lease
        self._apply_limits(response.get("limits", {}))
        if is_newest:
            self._reporter.set_limits(response.get("limits", {}))
            self._samples.apply_response(response)
        if self._processes:
            self._processes.stalled_after = self._lease
        if is_newest:
            self._has_old_leader = response.get("limits", {}).get("leader_level", 0) < LEADER_LEVEL_MIN
            self._is_drained_by_operator = bool(response.get("drain", {}).get("draining"))
            self._granted_slots = int(response.get("slots") or self._concurrency)
            self._idle_poll_number = -1 if response.get("jobs") else self._poll_number
        # A newer poll has told the cluster that these jobs have not arrived. It delivers them again or takes them back.
        if is_newest:
            self._accept_all(response.get("jobs", []))
        for stop_request in response.get("stop", []):
            execution = self._running.get(stop_request["execution"])
            if execution:
                grace = parse_duration(stop_request.get("grace"), self._grace)
                execution.stop(StopCause.TERMINATED, stop_request.get("reason", ""), grace)

    def _apply_limits(self, limits: dict[str, Any]) -> None:
        self._grace = parse_duration(limits.get("terminate_grace"), self._grace)
        self._result_max = limits.get("result_bytes_max") or self._result_max
        self._error_max = limits.get("error_bytes_max") or self._error_max
        self._lines_max = limits.get("biz_log_bytes_max") or self._lines_max

    def _has_lease(self) -> bool:
        return time.monotonic() < self._lease_until and not self._closed.is_set()

    def _asks_for_jobs(self) -> bool:
        return self.connected.is_set() and self._has_lease() and not self._draining and not self._has_old_leader

    def _accept_carried(self, jobs: list[dict[str, Any]]) -> None:
        """Takes the jobs in the response to a result."""
        with self._changed:
            self._accept_all(jobs)

    def _accept_all(self, jobs: list[dict[str, Any]]) -> None:
        """Without a lease, the cluster may have given the jobs to another worker."""
        if self._has_lease():
            for job in jobs:
                self._accept(job)

    def _accept(self, push: dict[str, Any]) -> None:
        """Starts an execution or returns it to the cluster. A redelivered execution is not started again."""
        execution = push["execution"]
        if execution in self._running or execution in self._reporter.unacknowledged or execution in self._reporter.returning:
            return
        if execution in self._ended or execution in self._interrupted:
            if reason := self._ended.get(execution, "INTERRUPTED"):
                self._reporter.queue_return(execution, reason)
            else:
                self._redelivered.append(execution)
            return
        function = self._functions.get(push["kind"]) or self._functions.get(None)
        if function is None:
            self._return_execution(execution, "UNKNOWN_KIND")
        elif self._draining:
            self._return_execution(execution, "DRAINING")
        elif self._has_old_leader or not self._acquire_slot(execution, self._granted_slots):
            self._return_execution(execution, "NO_SLOT")
        else:
            self._start(push, function)

    def _acquire_slot(self, execution: str, concurrency: int) -> bool:
        if self._slots and self._group:
            return self._slots.acquire(self._group, execution, time.monotonic())
        return len(self._running) < concurrency or sum(not other.is_blocked for other in self._running.values()) < concurrency

    def _release_slot(self, execution: Execution) -> None:
        if self._slots and self._group:
            with self._changed:
                self._slots.release(self._group, execution.id, time.monotonic())

    def _start(self, push: dict[str, Any], function: JobFunction) -> None:
        log_buffer = self._reporter.open_log_buffer(push["execution"], self._lines_max)
        fields = {"execution": push["execution"], **{name: self._identity_fields[name] for name in ("node_group", "identity")}}
        open_channel = functools.partial(StepChannel, self._transport, fields)
        execution = self._create_execution(push, function, log_buffer, (self._result_max, self._error_max), open_channel)
        if push.get("run_timeout"):
            execution.timeout_at = time.monotonic() + parse_duration(push["run_timeout"], float("inf"))
        execution.variables, execution.grace = self._variables, self._grace
        execution.is_draining = lambda: self._draining
        execution.job._is_draining = lambda: self._draining or self._is_drained_by_operator
        self._running[execution.id] = execution
        if self._attempts.is_running(execution.run_id) or self._attempts.has_succeeded(execution.run_id):
            self._waiting.append((execution, function))
        else:
            self._attempts.start(execution)
            self._run_execution(execution, function)

    def _continue_waiting(self) -> None:
        """Ends or starts each execution whose earlier attempt is over, or that was stopped while it waited."""
        with self._changed:
            waiting, self._waiting = self._waiting, []
        for execution, function in waiting:
            outcome = None
            with self._changed:
                if execution.has_ended:
                    continue
                if execution.cause is None and self._attempts.is_running(execution.run_id):
                    self._waiting.append((execution, function))
                    continue
                if execution.cause is None:
                    self._attempts.start(execution)
                    if not (outcome := self._attempts.take_success(execution)):
                        self._run_execution(execution, function)
                        continue
                    execution.log_buffer.add_line(
                        "INFO", "an earlier attempt on this worker has succeeded, so this is its result"
                    )
            execution.end_with(outcome or execution.unstarted_outcome(), self._on_finished)

    def _create_execution(self, *arguments: Any) -> Execution:
        return ProcessExecution(self._processes, self.fail, *arguments) if self._processes else Execution(*arguments)

    def _run_execution(self, execution: Execution, function: JobFunction) -> None:
        if function.is_async and not self._processes:
            self._loop.submit(execution.run_async(self._on_finished))
        else:
            execution.run_coroutine = lambda coroutine: self._loop.submit(coroutine).result()
            self._worker_pool.submit(functools.partial(execution.run, self._on_finished))

    def _on_finished(self, execution: Execution, result: dict[str, Any]) -> None:
        """Queues the result, or returns an interrupted execution. Called on the thread that ran the job."""
        execution.log_buffer.close()
        interrupted = execution.was_interrupted and result["action"] == "EXECUTE_EXCEPTION"
        with self._changed:
            execution.has_ended = True
            self._attempts.end(execution, result)
            self._release_slot(execution)
            if execution.is_abandoned:
                return
        if not interrupted:
            self._reporter.queue_result(result)
        with self._changed:
            del self._running[execution.id]
            if interrupted:
                self._return_execution(execution.id, execution.return_reason)
            else:
                self._record_result(execution, result)

    def _record_result(self, execution: Execution, result: dict[str, Any]) -> None:
        self._record_ended(execution.id, None)
        self._samples.count(result["action"], time.monotonic() - execution.accepted_at)

    def _return_execution(self, execution: str, reason: str) -> None:
        self._record_ended(execution, reason)
        self._reporter.queue_return(execution, reason)

    def _record_ended(self, execution: str, return_reason: str | None) -> None:
        ended = self._interrupted if return_reason == "INTERRUPTED" else self._ended
        ended[execution] = return_reason
        if len(ended) > _ENDED_MAX:
            ended.popitem(last=False)

    def _enforce_deadlines(self) -> None:
        """Stops executions whose deadlines have passed. This has its own thread, because a poll can hang."""
        now = time.monotonic()
        while self._wait_for_tick():
            previous, now = now, time.monotonic()
            if now - previous > _STALL and self is next((other for other in self._sessions if not other._processes), None):
                logger.warning(
                    "the worker stalled for %.1f s, which can make the cluster run its jobs again;"
                    ' if a CPU-bound job held the GIL, use pool="processes", or the prefork pool in Celery',
                    now - previous,
                )
            if self._loop.has_ended and not self.is_detached:
                raise RaftsmanError("the event loop for async jobs has ended; stop the TaskTracker before closing its loop")
            with self._changed:
                running = list(self._running.values())
                self._end_outdated_wait()
                if self._draining and not self._sent_draining:
                    self._abort_polls()
                if self._slots and self._group:
                    self._slots.resize(self._usable_slots())
                    self._slots.expire(self._group, now)
            for execution in running:
                if now >= self._lease_until and execution.needs_lease:
                    execution.stop(StopCause.CUT_OFF, "", min(self._grace, _SHORT_GRACE))
                elif now >= self._drain_until:
                    execution.stop(StopCause.DRAINING, "", min(self._grace, _SHORT_GRACE))
                elif now >= execution.timeout_at:
                    execution.stop(StopCause.TIMED_OUT, "", self._grace)
                if now >= execution.kill_at:
                    execution.kill()
            self._continue_waiting()
            self._replace_blocked(running, now)
            if now >= self._drain_until + 2 * _SHORT_GRACE:
                self._abandon([execution for execution in running if not self._can_finish(execution)])
                self._detach_if_due(now)
            if now >= self._shutdown_deadline(now):
                logger.error(
                    "shutting down without notifying the cluster; no JobTracker responded in time, so results may be unreported"
                )
                return

    def _wait_for_tick(self) -> bool:
        """Returns whether the session is still open."""
        with contextlib.suppress(queue.Empty):
            self._wakeups.get(timeout=_TICK)
        return not self._closed.is_set()

    def _replace_blocked(self, running: list[Execution], now: float) -> None:
        """Frees the slots of jobs that ignore their timeout, and fails the session if there are too many."""
        for execution in running:
            overdue = now - execution.timeout_at
            execution.is_blocked |= overdue >= _GRACES_UNTIL_FREE * self._grace
            if execution.is_blocked:
                self._release_slot(execution)
            if overdue >= GRACES_UNTIL_DEAD * self._grace:
                execution.report_blocked()
            if overdue >= _GRACES_UNTIL_FAILED * self._grace + _SHORT_GRACE:
                self._fail_blocked(execution)
        with self._changed:
            blocked = self._abandoned = [execution for execution in self._abandoned if not execution.has_ended]
        for execution in blocked:
            if now >= execution.kill_at:
                execution.kill()
        count = sum(len(other._abandoned) for other in self._sessions if other is self or (self._slots and other._slots))
        if count > self._blocked_max and not self._draining:
            text = (
                f"{count} jobs are blocked past their run timeout (blocked_max = {self._blocked_max});"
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
        result = execution.blocked_result()
        self._reporter.queue_result(result)
        with self._changed:
            del self._running[execution.id]
            self._record_result(execution, result)

    def _shutdown_deadline(self, now: float) -> float:
        """Returns when to shut down even if the cluster does not respond. This is soon if only the final poll is left to send."""
        self._idle_since = min(self._idle_since, now) if self._is_drained() else float("inf")
        drain_until = float("inf") if self.is_detached else self._drain_until
        return min(max(self._idle_since, self._downloaded_at), drain_until) + 4 * _SHORT_GRACE

    def _can_finish(self, execution: Execution) -> bool:
        """Whether a job that has ignored the drain timeout may still complete its work."""
        is_frozen = execution.is_on_loop and self._loop.has_ended
        return execution.outlasts_drain and not is_frozen and not self._is_process_exiting

    def _detach_if_due(self, now: float) -> None:
        """Releases the worker once it has nothing to wait for but the jobs that have ignored the drain timeout."""
        with self._changed:
            unfinished = [execution for execution in self._running.values() if not execution.has_ended]
            is_reporting = bool(self._reporter.unacknowledged or self._reporter.returning)
        if self.is_detached or not unfinished or (is_reporting and now < self._drain_until + 4 * _SHORT_GRACE):
            return
        for execution in unfinished:
            logger.warning("%s did not stop; the worker keeps it until it ends or the process exits", execution.job)
        self.is_detached = True
        self.released.set()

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
        for execution in running:
            execution.wait_for_hooks()

    def _abandon(self, running: list[Execution]) -> None:
        """Returns executions to the cluster that did not stop, and that cannot finish."""
        with self._changed:
            stubborn = [execution for execution in running if not execution.has_ended and not execution.is_abandoned]
            for execution in stubborn:
                execution.abandon()
                self._abandoned.append(execution)
                del self._running[execution.id]
                self._return_execution(execution.id, "INTERRUPTED")
        for execution in stubborn:
            logger.error("%s did not stop; returning it to the cluster", execution.job)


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
