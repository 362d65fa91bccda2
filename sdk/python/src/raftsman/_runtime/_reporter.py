"""Reports executions to the cluster: their log lines, progress, results and returns.

A single thread sends everything and batches the items that are pending together. Each request is retried until it gets a
response.
"""

from __future__ import annotations

import logging
import threading
from collections.abc import Iterator
from typing import Any, TypeVar

from .._api._transport import RequestAborted, Transport, path
from .._support._throttled_log import ThrottledLog
from ..errors import NotAllowed, RaftsmanError
from ._fail_store import FailStore
from ._job_log import JobLogBuffer, truncate_middle

logger = logging.getLogger("raftsman")


T = TypeVar("T")

#: How long log lines wait to be batched, in seconds. They are sent at once if an execution has ended.
_LOG_BATCH_DELAY = 0.1
#: The API limits a request to 4 MiB. This leaves room for JSON escaping.
_CALL_CHARS_MAX = 1 << 20
_CALL_EXECUTIONS_MAX = 1_000
#: The delay before retrying with a rejected token, whose file may have been updated in the meantime.
_AUTH_RETRY_DELAY = 1.0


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
        self._unsent: list[str] = []
        self._log_buffers: dict[str, JobLogBuffer] = {}
        self._dirty: set[str] = set()
        self._last_rejection = ""
        self._throttled_log = ThrottledLog()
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
            self._unsent.append(execution)
            self._changed.notify_all()

    def queue_return(self, execution: str, reason: str) -> None:
        """Queues an execution to be returned, so that its run becomes ready again. The caller must hold `changed`."""
        self.returning[execution] = reason
        self._changed.notify_all()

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
        return bool(self._unsent or self.returning or self._closed.is_set())

    def _flush(self) -> None:
        with self._changed:
            self._changed.wait_for(lambda: self._dirty or self._is_urgent())
            self._changed.wait_for(self._is_urgent, _LOG_BATCH_DELAY)
            unsent, self._unsent = self._unsent, []
            dirty = self._dirty.union(unsent)
            self._dirty = set()
            log_buffers = {execution: self._log_buffers[execution] for execution in dirty if execution in self._log_buffers}
            returning = dict(self.returning)
            results = [self.unacknowledged[execution] for execution in unsent]
        self._report(log_buffers)
        self._return(returning)
        for batch in _batches(results):
            self._complete(batch)

    def _report(self, log_buffers: dict[str, JobLogBuffer]) -> None:
        """Sends all pending log lines and progress. Unacknowledged lines are resent."""
        while True:
            pending = {execution: log_buffer.pending() for execution, log_buffer in log_buffers.items()}
            lines = [(execution, entries) for execution, (entries, _) in pending.items() if entries]
            progress = [
                {"execution": execution, "done": counts[0], "total": counts[1]}
                for execution, (_, counts) in pending.items()
                if counts
            ]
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
        response = self._send("complete", results=results)
        if response is None and len(results) > 1:  # The batch was rejected. Resend the results one by one to isolate the bad one.
            for result in results:
                self._complete([result])
            return
        if response is None:
            stripped = {name: value for name, value in results[0].items() if not name.startswith(("result", "retry_after"))}
            self._send("complete", results=[{**stripped, "action": "EXECUTE_EXCEPTION", "error": self._last_rejection}])
        for item in (response or {}).get("answers", []):
            if item["outcome"] == "STALE":
                logger.warning(
                    "the result of execution %s was ignored because the execution is no longer current", item["execution"]
                )
        with self._changed:
            for result in results:
                del self.unacknowledged[result["execution"]]
                self._log_buffers.pop(result["execution"], None)
            self._changed.notify_all()
        if self._fail_store:
            for result in results:
                self._fail_store.remove(result["execution"])

    def _send(self, route: str, **fields: Any) -> dict[str, Any] | None:
        """Retries a request until it gets a response. Returns `None` if the request is rejected permanently."""
        while True:
            try:
                response: dict[str, Any] = self._transport.call(
                    "POST", path(route), {**self._identity_fields, **fields}, timeout=None, abort=self._closed
                ).value
                return response
            except NotAllowed as error:
                self._throttled_log.warn("cannot report to the cluster, retrying: %s", error)
                if self._closed.wait(_AUTH_RETRY_DELAY):
                    raise RequestAborted from None
            except RaftsmanError as error:
                logger.error("the cluster rejected a %s request: %s", route, error)
                self._last_rejection = truncate_middle(f"the cluster rejected the result: {error}", 4096)
                return None


def _batches(items: list[T]) -> Iterator[list[T]]:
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
