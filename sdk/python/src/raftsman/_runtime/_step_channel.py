"""The calls of one execution to the cluster: it sends items and returned steps, reads inputs, and carries checkpoint calls."""

import base64
import collections
import threading
import time
from typing import Any

from .._api._request import Request, Sender
from .._api._routing import Undelivered
from .._api._transport import RequestAborted, Transport
from .._encoding import _serialization
from ..context import JobContext
from ..errors import NotAllowed, RaftsmanError, UnreadableValue
from ..items import Input, Item
from ._checkpoints import Checkpoints

#: The cluster's limits for one `Emit` call. The size counts payloads and keys.
_BATCH_ITEMS_MAX, _BATCH_BYTES_MAX = 1_000, 1 << 20
_PAGE_SIZE = 1_000
#: The range, in seconds, of the exponential backoff after a rejected token or a failure at every address.
_BACKOFF_MIN, _BACKOFF_MAX = 0.05, 1.0
#: For how long, in seconds, the write of finished work is retried after a stop request.
_STORE_GRACE = 1.0


class StepChannel:
    """A thread-safe channel. Its calls are retried until `stop` is set, and then raise `RequestAborted`."""

    #: It stays `None` in a job that makes no checkpoint call.
    checkpoints: Checkpoints | None = None
    #: Whether the job has emitted items or returned steps, which belong to this execution alone.
    has_emitted = False

    def __init__(self, transport: Transport, execution_fields: dict[str, Any], stop: threading.Event) -> None:
        self._transport, self.execution_fields, self._stop = transport, execution_fields, stop
        #: `add` never waits for the network, because it also runs on event loops. Therefore sending has its own lock.
        self._lock, self._send_lock = threading.Lock(), threading.Lock()
        self._batch: list[dict[str, str]] = []
        self._batch_bytes = self._first = 0
        #: The requests that have not been committed yet, in order.
        self._unsent: collections.deque[dict[str, Any]] = collections.deque()
        #: Set once an item or step is lost. The execution must not succeed then, even if the job catches the error.
        self.failure: RaftsmanError | RequestAborted | None = None

    def open_checkpoints(self, job: JobContext) -> Checkpoints:
        """Returns the execution's checkpoints without reading them."""
        with self._lock:
            self.checkpoints = self.checkpoints or Checkpoints(job)
            return self.checkpoints

    def check_can_emit(self) -> None:
        """Raises inside the function of a `once`, and after a checkpoint call has ended the execution."""
        if self.checkpoints:
            self.checkpoints.check_can_emit()

    def add(self, value: Any) -> bool:
        """Buffers an item. Returns whether the caller must now call `send`."""
        self.has_emitted = True
        if self.failure:
            return True
        item = value if isinstance(value, Item) else Item(value)
        try:
            payload = _serialization.write_result(item.payload)
        except UnreadableValue as error:
            self.failure = error
            raise
        key = str(item.key)
        size = len(payload) + len(key.encode("utf-8", "replace"))
        # Base64 bounds the size of the request, whereas JSON escapes can make text six times as long.
        fields = {"payload_base64": base64.b64encode(payload).decode(), "key": key}
        with self._lock:
            if len(self._batch) == _BATCH_ITEMS_MAX or self._batch_bytes + size > _BATCH_BYTES_MAX:
                self._close_batch()
            self._batch.append(fields)
            self._batch_bytes += size
        return bool(self._unsent)

    def close(self, step_fields: dict[str, Any] | None) -> bool:
        """Queues the last items and the returned steps. Returns whether the caller must now call `send`."""
        with self._lock:
            self._close_batch()
            if step_fields:
                self.has_emitted = True
                self._unsent.append({"first": self._first, **step_fields})
        return bool(self._unsent)

    def send(self) -> None:
        """Returns when all queued requests are committed."""
        with self._send_lock:
            if self.failure:
                raise self.failure
            try:
                while self._unsent:
                    self._emit(self._unsent[0])
                    self._unsent.popleft()
            except (RaftsmanError, RequestAborted) as error:
                self.failure = error
                raise

    def read_inputs(self, step: str, page_token: str) -> tuple[list[Input], str]:
        """Returns one page of inputs and the token of the next page, which is empty after the last one."""
        page = self.call("inputs", {"step": step, "page_size": _PAGE_SIZE, "page_token": page_token, "allow_masked": True})
        return [Input.of(data) for data in page.get("inputs", [])], page.get("next_page_token", "")

    def _close_batch(self) -> None:
        if self._batch:
            self._unsent.append({"first": self._first, "items": self._batch})
            self._batch, self._batch_bytes, self._first = [], 0, self._first + len(self._batch)

    def _emit(self, fields: dict[str, Any]) -> None:
        try:
            self.call("emit", fields)
        except Undelivered:
            items, half = fields["items"], len(fields["items"]) // 2
            self._emit({"first": fields["first"], "items": items[:half]})
            self._emit({"first": fields["first"] + half, "items": items[half:]})

    def call(self, route: str, fields: dict[str, Any]) -> Any:
        """Raises `Undelivered` if several items are too large for a proxy. A rejected token is no fault of the job."""
        target, body, backoff = f"/v1/{route}", {**self.execution_fields, **fields}, _BACKOFF_MIN
        while True:
            try:
                return self._request(Request("POST", target, body, is_splittable=len(fields.get("items", ())) > 1))
            except (Undelivered, NotAllowed) as error:
                if isinstance(error, Undelivered) and error.is_too_large:
                    raise
                self._transport.router.throttled_log.warn("the request for %s failed, retrying: %s", target, error)
            if self._stop.wait(backoff):
                raise RequestAborted
            backoff = min(2 * backoff, _BACKOFF_MAX)

    def call_despite_stop(self, route: str, fields: dict[str, Any]) -> Any:
        """Like `call`, for finished work, which is worth retrying briefly even after a stop request."""
        deadline = float("inf")
        while True:
            try:
                return self.call(route, fields)
            except RequestAborted:
                deadline = min(deadline, time.monotonic() + _STORE_GRACE)
                if time.monotonic() >= deadline:
                    raise
            time.sleep(_BACKOFF_MIN)

    def _request(self, request: Request) -> Any:
        return self._transport.send(request._replace(sender=Sender.CONNECTED), None, self._stop).value
