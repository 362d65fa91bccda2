"""A TaskTracker session whose executions are handed to kombu's consumers instead of a job function."""

import base64
import logging
import threading
from collections.abc import Callable
from typing import Any

from ..._api._request import Request
from ..._encoding._time_format import now
from ..._runtime._event_loop import JobLoop
from ..._runtime._execution import Execution, StopCause
from ..._runtime._job_function import JobFunction
from ..._runtime._job_log import truncate_middle
from ..._runtime._session import Resources, Session
from ..._runtime._shared_slots import SharedSlots
from ..._runtime._worker_pool import WorkerPool
from ...errors import RaftsmanError
from .._cluster import Cluster

logger = logging.getLogger("raftsman")

#: The reason of a stop request for an execution that the cluster has already taken back.
_RECLAIMED = "reclaimed"
#: The error origin of a run whose task has sent its own retry. The console reads it too.
RETRY_ORIGIN = {"type": "celery.exceptions.Retry"}
_ANY_KIND: dict[str | None, JobFunction] = {None: JobFunction(lambda: None, None, False, ())}


class Delivery(Execution):
    """The execution of one message. Any thread may end it, and only the first ending counts."""

    #: Celery waits for its tasks before it closes the connection, which is the only drain with a timeout.
    outlasts_drain = False

    def __init__(self, session: QueueSession, push: dict[str, Any], *arguments: Any) -> None:
        super().__init__(push, *arguments)
        self.session, self.push = session, push
        #: Guards the ending. It is reentrant, because Celery shuts down inside signal handlers.
        self.lock = session.lock
        self.is_template = self.is_ending = False
        #: Set when the hooks of a task take over. Acknowledgements then do not end the execution.
        self.is_task = False
        self.on_stop: Callable[[StopCause, str, float], None] | None = None
        self.on_kill: Callable[[], None] | None = None
        #: Whether the consumer may have begun the work.
        self.is_started = False
        #: How often the task did not start because its at-most-once mark got no response.
        self.unconfirmed_marks = 0
        #: The fields of a large message that have been read from the result backend.
        self.stored_body: dict[str, Any] = {}
        self._return_reason = ""

    @property
    def claim(self) -> dict[str, str]:
        """The fields that identify this execution in a request."""
        return self._channel.execution_fields

    def mark_started(self) -> None:
        """Records the start of the work, which can be long after the dispatch."""
        self.is_started, self._start_time = True, now()

    def succeed(self, result: str | bytes = b"") -> None:
        """Ends the run as SUCCEEDED."""
        data = truncate_middle(result, self._limits[0]).encode() if isinstance(result, str) else result
        self._end({"action": "EXECUTE_SUCCESS", "result_base64": base64.b64encode(data).decode()})

    def fail(self, error: str, action: str = "EXECUTE_EXCEPTION", origin: dict[str, Any] | None = None) -> None:
        """Ends the run as DEAD, or as CANCELLED if its job was cancelled."""
        self._end(
            {"action": action, "error": truncate_middle(error, self._limits[1]), **({"error_origin": origin} if origin else {})}
        )

    def fail_as_expected(self, error: str, origin: dict[str, Any] | None = None) -> None:
        """Ends the run as FAILED and dismissed."""
        outcome = {"action": "EXECUTE_FAILED", "error": truncate_middle(error, self._limits[1]), "dismissed": True}
        self._end({**outcome, "error_origin": origin} if origin else outcome)

    def give_back(self) -> None:
        """Returns the run to the cluster. That counts as an attempt if the work has started."""
        self._end({"action": "EXECUTE_EXCEPTION"}, "INTERRUPTED" if self.is_started else "NO_SLOT")

    def requeue(self, delay: str = "0ms") -> None:
        """Delivers the message again. A snooze, unlike a return, does not pause the dispatch of other messages."""
        snooze = Request("POST", "/v1/checkpoints/write", {**self.claim, "snooze": delay})
        self.end_after(lambda: self.session.cluster.call(snooze), lambda: self.fail("requeued", "EXECUTE_LATER"))

    def retry_mark(self) -> None:
        """Lets the task try its at-most-once mark again."""
        with self.lock:
            self.on_stop, self.is_task = None, False
            self.unconfirmed_marks += 1
        self.deliver_again()

    def deliver_again(self) -> None:
        """Hands the message to its consumer again, within the same execution."""
        self.session._on_delivery(self)

    def end_after(self, call: Callable[[], object], end: Callable[[], None]) -> None:
        """Calls the cluster without blocking the consumer, and then ends the execution."""

        def run() -> None:
            try:
                call()
            except RaftsmanError as error:
                logger.warning("cannot end run %s, so it returns to the cluster: %s", self.run_id, error)
                self.give_back()
            else:
                end()

        self.is_ending = True
        self.session.threads.submit(run)

    def stop(self, cause: StopCause, reason: str, grace: float) -> None:
        """The session repeats a request for as long as it applies."""
        cause = StopCause.CUT_OFF if reason == _RECLAIMED else cause
        with self.lock:
            if self.on_stop:
                self.on_stop(cause, reason, grace)
            elif not self.is_started:
                self.give_back()

    def kill(self) -> None:
        """Called at `kill_at`."""
        with self.lock:
            self.kill_at = float("inf")
            if self.on_kill:
                self.on_kill()

    def end_with(self, outcome: dict[str, Any], on_finished: Callable[[Execution, dict[str, Any]], None]) -> None:  # noqa: ARG002
        """Ends the execution without handing the message to a consumer."""
        self._end(outcome)

    @property
    def needs_lease(self) -> bool:
        """`on_stop` decides, because that depends on the task."""
        return True

    @property
    def was_interrupted(self) -> bool:
        """Whether the execution goes back to the cluster."""
        return bool(self._return_reason)

    @property
    def return_reason(self) -> str:
        """The reason with which it goes back."""
        return self._return_reason

    def _end(self, outcome: dict[str, Any], return_reason: str = "") -> None:
        with self.lock:
            if not self.has_ended:
                self._return_reason, self.on_stop, self.on_kill = return_reason, None, None
                self.session._on_finished(self, self._result_message(outcome, self._start_time))


class QueueSession(Session):
    """Consumes one node group. Its threads send the heartbeats, also while Celery's main thread is blocked."""

    def __init__(
        self,
        cluster: Cluster,
        identity_fields: dict[str, str],
        *,
        labels: dict[str, str],
        slots: SharedSlots | None,
        capacity: Callable[[], int],
        on_delivery: Callable[[Delivery], None],
    ) -> None:
        self.cluster, self.node_group, self.threads = cluster, identity_fields["node_group"], WorkerPool("raftsman-celery")
        self._capacity, self._on_delivery = capacity, on_delivery
        self.has_ended, self.is_cancelled = threading.Event(), False
        super().__init__(
            cluster.transport,
            identity_fields,
            _ANY_KIND,
            Resources(self.threads, JobLoop(None), None, slots, [self], {}),
            on_connected=lambda: None,
            concurrency=capacity(),
            labels=labels,
            blocked_max=capacity(),
            fail_store=None,
            drain_timeout=float("inf"),
            has_fixed_identity=False,
        )
        self.lock, self.reporter = self._changed, self._reporter

    def run(self) -> None:
        """Polls until the session has drained or failed."""
        try:
            super().run()
        finally:
            if self._slots and self._group:
                with self.lock:
                    self._slots.remove_group(self._group)
            self.threads.close()
            self.has_ended.set()

    def cancel(self) -> None:
        """Ends the session after its last delivery, at the consumer's own request."""
        self.is_cancelled = True
        self.drain()

    @property
    def carries_tasks(self) -> bool:
        """Commands have their own slots."""
        return self._slots is not None

    def deliveries(self) -> list[Delivery]:
        """Returns the deliveries that have not ended."""
        with self.lock:
            return [execution for execution in self._running.values() if isinstance(execution, Delivery)]

    def has_other_work(self, delivery: Delivery) -> bool:
        """Whether another task has started, or a result is still on its way."""
        return bool(self.reporter.unacknowledged) or any(
            other.is_started and other is not delivery for other in self.deliveries()
        )

    def _usable_slots(self) -> int:
        return self._capacity()

    def _create_execution(self, *arguments: Any) -> Execution:
        return Delivery(self, *arguments)

    def _run_execution(self, execution: Execution, function: JobFunction) -> None:  # noqa: ARG002
        assert isinstance(execution, Delivery)
        self._on_delivery(execution)
