"""Reports executions to the cluster: their log lines, progress, results and returns.

A single thread sends everything and batches the items that are pending together. A batch that cannot be delivered is
postponed and split, so that an execution whose content a proxy rejects does not block the others. Only the first attempt
has an execution's last log lines in its result, so that such lines cannot hold the result back.
"""

import heapq
import logging
import threading
import time
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

from .._api._request import Request, Sender
from .._api._routing import Undelivered
from .._api._transport import RequestAborted, Transport
from .._support._throttled_log import ThrottledLog
from ..errors import Rejected
from ._error_origin import limit_origin
from ._fail_store import FailStore
from ._job_log import JobLogBuffer, ReportedProgress, truncate_middle

logger = logging.getLogger("raftsman")


#: How long log lines wait to be batched, in seconds. They are sent at once if an execution has ended.
_LOG_BATCH_DELAY = 0.1
#: The API limits a request to 4 MiB. This leaves room for JSON escaping.
_CALL_CHARS_MAX = 1 << 20
_CALL_EXECUTIONS_MAX = 1_000
#: How long, in seconds, results wait for an at-most-once mark that is about to be requested.
_MARK_DELAY = 0.002
#: The limit for each text of an error's origin, until a poll reports the cluster's.
_ORIGIN_BYTES_MAX = 256
#: The range, in seconds, of the exponential backoff of a postponed batch.
_BACKOFF_MIN, _BACKOFF_MAX = 0.05, 1.0
#: How long, in seconds, a result waits for log lines that cannot be delivered. The cluster drops lines after the result.
_LOG_WAIT = 10.0
#: Replaces the last of the lines that were not delivered in that time.
_LOST_LINE = "this log line could not be delivered"
#: The reasons with which the cluster rejects the content of a request. No other error changes or drops anything.
_CONTENT_REASONS = ("INVALID_ARGUMENT", "REQUEST_TOO_LARGE")


class _Batch(NamedTuple):
    """Executions that are reported together. The times are monotonic."""

    due_at: float
    executions: list[str]
    backoff: float = 0.0
    failing_since: float = float("inf")
    #: The number of log lines per execution and request. It shrinks if a proxy limits the size of requests.
    lines_max: int | None = None


class _Mark(NamedTuple):
    execution: str
    #: The monotonic time after which the job has stopped waiting, so that the mark must not be sent.
    deadline: float
    on_done: Callable[[bool], None]


class Reporter:
    """The outbox of a session. The `changed` condition guards both this state and the session's."""

    def __init__(
        self, transport: Transport, identity_fields: dict[str, Any], fail_store: FailStore | None, changed: threading.Condition
    ) -> None:
        self._transport, self._identity_fields, self._fail_store, self._changed = transport, identity_fields, fail_store, changed
        #: Results that the cluster has not acknowledged, by execution id.
        self.unacknowledged: dict[str, dict[str, Any]] = {}
        #: Returned executions that the cluster has not acknowledged, with the return reason.
        self.returning: dict[str, str] = {}
        #: Is called under `changed` with each result that the cluster has not ignored.
        self.on_accepted: Callable[[dict[str, Any]], None] = lambda _: None
        #: Whether results ask for the next jobs, and the receiver of those jobs.
        self.accepts_jobs: Callable[[], bool] = lambda: False
        self.on_jobs: Callable[[list[dict[str, Any]]], None] = lambda _: None
        #: The at-most-once marks for the next request, and the executions whose marks are expected soon.
        self._marks: list[_Mark] = []
        self._expected_marks: set[str] = set()
        #: When each unacknowledged result was queued, oldest first.
        self._queued_at: dict[str, float] = {}
        #: Executions with a new result or return.
        self._unsent: list[str] = []
        self._origin_bytes_max = _ORIGIN_BYTES_MAX
        #: The cluster's limits for the log lines in a result, and for a progress message.
        self._result_lines_bytes_max = self._message_bytes_max = 0
        #: A heap of the batches that have failed, and their executions. Only the reporter's thread uses them.
        self._retries: list[_Batch] = []
        self._postponed: set[str] = set()
        self._next_retry_at = 0.0
        self._log_buffers: dict[str, JobLogBuffer] = {}
        self._dirty: set[str] = set()
        self._last_rejection = ""
        self._throttled_log, self._throttled_lines_log = ThrottledLog(), ThrottledLog()
        self._closed = threading.Event()

    def open_log_buffer(self, execution: str, bytes_max: int) -> JobLogBuffer:
        """Creates the log buffer for an execution that is starting."""
        log_buffer = self._log_buffers[execution] = JobLogBuffer(lambda: self._mark_dirty(execution), bytes_max)
        return log_buffer

    def queue_result(self, result: dict[str, Any], lines: list[dict[str, Any]] | None = None) -> None:
        """Queues a result for sending.

        The execution's log buffer must be closed. `lines` holds log lines that were recovered from an earlier process.
        """
        execution = result["execution"]
        if lines is not None:
            self._log_buffers[execution] = JobLogBuffer.from_lines(lines)
        elif self._fail_store:
            self._fail_store.save(result, self._log_buffers[execution].pending()[0])
        with self._changed:
            self.unacknowledged[execution] = result
            self._queued_at[execution] = time.monotonic()
            self._unsent.append(execution)
            self._changed.notify_all()

    def set_limits(self, limits: dict[str, Any]) -> None:
        """Takes the limits of the latest poll. The caller must hold `changed`."""
        self._origin_bytes_max = limits.get("error_origin_bytes_max", _ORIGIN_BYTES_MAX)
        self._result_lines_bytes_max = limits.get("result_lines_bytes_max", 0)
        self._message_bytes_max = limits.get("progress_message_bytes_max", 0)

    def queue_return(self, execution: str, reason: str) -> None:
        """Queues an execution to be returned, so that its run becomes ready again. The caller must hold `changed`."""
        self.returning[execution] = reason
        self._unsent.append(execution)
        self._changed.notify_all()

    def expect_mark(self, execution: str) -> None:
        """Makes the next results wait briefly for a call of `queue_mark`."""
        with self._changed:
            self._expected_marks.add(execution)

    def queue_mark(self, execution: str, deadline: float, on_done: Callable[[bool], None]) -> None:
        """Marks a run as at most once in the next request with results. `on_done` receives whether that was confirmed."""
        with self._changed:
            self._marks.append(_Mark(execution, deadline, on_done))
            self._expected_marks.discard(execution)
            self._changed.notify_all()

    def oldest_result_age(self) -> float:
        """Returns for how many seconds the oldest result has been unacknowledged, or 0 if there is none."""
        with self._changed:
            return next((time.monotonic() - queued_at for queued_at in self._queued_at.values()), 0.0)

    def close(self) -> None:
        """Stops the reporter. This process does not send the items that are still queued."""
        self._closed.set()
        with self._changed:
            self._changed.notify_all()

    def run(self) -> None:
        """Sends queued items until `close` is called."""
        try:
            while not self._closed.is_set():
                self._flush()
        except RequestAborted:
            pass

    def _mark_dirty(self, execution: str) -> None:
        with self._changed:
            if not self._dirty:
                self._changed.notify_all()
            self._dirty.add(execution)

    def _is_urgent(self) -> bool:
        """Whether there is work that must not wait for the log batching delay."""
        return bool(self._unsent or self._marks or self._closed.is_set())

    def _flush(self) -> None:
        """Sends what is new, and then at most one postponed batch."""
        retry_at = max(self._retries[0].due_at, self._next_retry_at) if self._retries else None
        with self._changed:
            timeout = None if retry_at is None else retry_at - time.monotonic()
            if self._changed.wait_for(lambda: self._dirty or self._is_urgent(), timeout):
                self._changed.wait_for(self._is_urgent, _LOG_BATCH_DELAY)
            if not self._changed.wait_for(lambda: self._marks or not self._expected_marks, _MARK_DELAY):
                self._expected_marks.clear()
            executions = [item for item in dict.fromkeys([*self._unsent, *self._dirty]) if item not in self._postponed]
            self._unsent, self._dirty = [], set()
        self._deliver(_Batch(0.0, executions))
        if self._marks and not self._unsent:
            self._send_marks({"results": []})
        if retry_at is not None and time.monotonic() >= retry_at and not self._closed.is_set():
            batch = heapq.heappop(self._retries)
            self._postponed.difference_update(batch.executions)
            self._deliver(batch)

    def _deliver(self, batch: _Batch) -> None:
        with self._changed:
            log_buffers = {item: self._log_buffers[item] for item in batch.executions if item in self._log_buffers}
            returning = {item: self.returning[item] for item in batch.executions if item in self.returning}
            results = [self.unacknowledged[item] for item in batch.executions if item in self.unacknowledged]
        if not batch.backoff:
            results = [self._move_lines_into(result, log_buffers) for result in results]
        try:
            try:
                self._report(log_buffers, batch.lines_max)
            except Undelivered as error:
                is_overdue = len(batch.executions) == 1 and time.monotonic() >= batch.failing_since + _LOG_WAIT
                if not is_overdue or not (results or returning):
                    raise
                self._throttled_lines_log.warn("cannot deliver log lines; sending the result without them: %s", error)
                self._mark_lost_lines(log_buffers)
            if returning:
                self._return(returning)
            for part in _batches(results):
                self._complete(part)
        except (Undelivered, Rejected) as error:
            self._throttled_log.warn("cannot report to the cluster, retrying: %s", error)
            self._postpone(batch, error)

    def _mark_lost_lines(self, log_buffers: dict[str, JobLogBuffer]) -> None:
        """Tries once to report a warning under the last line's number. The cluster counts the lines before it as dropped."""
        for execution, log_buffer in log_buffers.items():
            if lines := log_buffer.pending()[0]:
                logs = [{"execution": execution, "lines": [{**lines[-1], "level": "WARN", "text": _LOST_LINE}]}]
                self._transport.try_once(
                    Request("POST", "/v1/report", {**self._identity_fields, "logs": logs}, sender=Sender.CONNECTED)
                )

    def _move_lines_into(self, result: dict[str, Any], log_buffers: dict[str, JobLogBuffer]) -> dict[str, Any]:
        """Returns the result with its execution's last lines if they fit. They then need no report."""
        log_buffer = log_buffers.get(result["execution"])
        lines = log_buffer.lines_for_result(self._result_lines_bytes_max) if log_buffer else []
        if not lines:
            return result
        del log_buffers[result["execution"]]
        return {**result, "lines": lines}

    def _postpone(self, batch: _Batch, error: Undelivered | Rejected) -> None:
        """Halves a batch that is too large or has failed before, which isolates the execution that is at fault."""
        now, executions, lines_max = time.monotonic(), batch.executions, batch.lines_max
        is_too_large, delay = (error.is_too_large, error.delay) if isinstance(error, Undelivered) else (False, 0.0)
        backoff = min(max(2 * batch.backoff, _BACKOFF_MIN), _BACKOFF_MAX)
        half = len(executions) // 2 if is_too_large or batch.backoff else 0
        if is_too_large and not half and executions[0] in self._log_buffers:
            lines_max = max(len(self._log_buffers[executions[0]].pending()[0][:lines_max]) // 2, 1)
        if half or lines_max != batch.lines_max:
            backoff = _BACKOFF_MIN
        for part in filter(None, (executions[:half], executions[half:])):
            heapq.heappush(
                self._retries, _Batch(now + max(backoff, delay), part, backoff, min(batch.failing_since, now), lines_max)
            )
        self._postponed.update(executions)
        self._next_retry_at = now + _BACKOFF_MIN  # This limits the rate of requests while many batches fail.

    def _report(self, log_buffers: dict[str, JobLogBuffer], lines_max: int | None) -> None:
        """Sends the pending log lines and progress. Unacknowledged lines are resent."""
        while log_buffers:
            pending = {execution: log_buffer.pending() for execution, log_buffer in log_buffers.items()}
            lines = [(execution, entries[:lines_max]) for execution, (entries, _) in pending.items() if entries]
            progress = [self._encode_progress(execution, counts) for execution, (_, counts) in pending.items() if counts]
            if not lines and not progress:
                return
            batch = next(_batches(lines), [])
            logs = [{"execution": execution, "lines": entries} for execution, entries in batch]
            response = self._send("report", logs=logs, progress=progress) or {}
            acknowledged = {item["execution"]: int(item["up_to"]) for item in response.get("logs", [])}
            # Lines that the response does not mention were rejected. Discard them, because a retry would be rejected too.
            up_to = {execution: acknowledged.get(execution, entries[-1]["number"]) for execution, entries in batch}
            for execution, number in up_to.items():
                log_buffers[execution].acknowledge(number)
            if batch and all(up_to[execution] < entries[0]["number"] for execution, entries in batch):
                self._closed.wait(_LOG_BATCH_DELAY)
            for execution, (_, counts) in pending.items():
                log_buffers[execution].acknowledge_progress(counts)
            # Newer output waits for the next flush, so that a job that reports continuously cannot delay the results.
            log_buffers = {item: log_buffers[item] for item, _ in lines if up_to.get(item, 0) < pending[item][0][-1]["number"]}

    def _encode_progress(self, execution: str, progress: ReportedProgress) -> dict[str, Any]:
        message = progress.message.encode("utf-8", "backslashreplace")[: self._message_bytes_max].decode("utf-8", "ignore")
        return {
            "execution": execution,
            "done": progress.done,
            "total": progress.total,
            **({"message": message} if message else {}),
        }

    def _return(self, returning: dict[str, str]) -> None:
        for reason in sorted(set(returning.values())):
            executions = [execution for execution, return_reason in returning.items() if return_reason == reason]
            self._send("return", executions=executions, reason=reason)
        with self._changed:
            for execution in returning:
                del self.returning[execution]
                self._log_buffers.pop(execution, None)
            self._changed.notify_all()

    def _complete(self, results: list[dict[str, Any]]) -> None:
        results = [limit_origin(result, self._origin_bytes_max) for result in results]
        response = self._send_results(results)
        if response is None and any("lines" in result for result in results):  # The lines may be what was rejected.
            self._deliver(_Batch(0.0, [result["execution"] for result in results], _BACKOFF_MIN))
            return
        if response is None and len(results) > 1:  # The batch was rejected. Resend the results one by one to isolate the bad one.
            for result in results:
                self._complete([result])
            return
        if response is None:
            stripped = {
                name: value for name, value in results[0].items() if not name.startswith(("result", "retry_after", "error"))
            }
            self._send("complete", results=[{**stripped, "action": "EXECUTE_EXCEPTION", "error": self._last_rejection}])
        stale = {item["execution"] for item in (response or {}).get("answers", []) if item["outcome"] == "STALE"}
        for execution in stale:
            logger.warning("the result of execution %s arrived after the cluster had taken the execution back", execution)
        with self._changed:
            for result in results:
                del self.unacknowledged[result["execution"]], self._queued_at[result["execution"]]
                self._log_buffers.pop(result["execution"], None)
                if result["execution"] not in stale:
                    self.on_accepted(result)
            self._changed.notify_all()
        if self._fail_store:
            for result in results:
                self._fail_store.remove(result["execution"])

    def _send_results(self, results: list[dict[str, Any]]) -> dict[str, Any] | None:
        """Sends the waiting marks too, and passes on the jobs in the response."""
        fields = {"results": results, **({"accepts_jobs": True} if self.accepts_jobs() else {})}
        response = self._send_marks(fields) or self._send("complete", **fields)
        if response and response.get("jobs"):
            self.on_jobs(response["jobs"])
        return response

    def _send_marks(self, fields: dict[str, Any]) -> dict[str, Any] | None:
        """Makes a single attempt, because a late mark would end a run that its job has given back in the meantime."""
        with self._changed:
            marks, self._marks = self._marks, []
        response: dict[str, Any] | None = None
        if awaited := [mark.execution for mark in marks if time.monotonic() < mark.deadline]:
            request = Request(
                "POST", "/v1/complete", {**self._identity_fields, **fields, "marks": awaited}, sender=Sender.CONNECTED
            )
            response = sent.value if (sent := self._transport.try_once(request)) else None
        for mark in marks:
            mark.on_done(mark.execution in (response or {}).get("marked", []))
        return response

    def _send(self, route: str, **fields: Any) -> dict[str, Any] | None:
        """Returns `None` if the cluster rejects the content. Raises `Undelivered` or `Rejected` if it must be sent again."""
        request = Request(
            "POST", f"/v1/{route}", {**self._identity_fields, **fields}, sender=Sender.CONNECTED, is_splittable=True
        )
        try:
            response: dict[str, Any] = self._transport.send(request, None, self._closed).value
        except Rejected as error:
            if error.reason not in _CONTENT_REASONS:
                raise
            logger.error("the cluster rejected a %s request: %s", route, error)
            self._last_rejection = truncate_middle(f"the cluster rejected the result: {error}", 4096)
            return None
        return response


def _batches[T](items: list[T]) -> Iterator[list[T]]:
    """Splits items into batches that each fit in one request. A batch holds at least one item."""
    batch: list[T] = []
    chars = 0
    for item in items:
        size = len(repr(item))
        if batch and (chars + size > _CALL_CHARS_MAX or len(batch) == _CALL_EXECUTIONS_MAX):
            yield batch
            batch, chars = [], 0
        batch.append(item)
        chars += size
    if batch:
        yield batch
