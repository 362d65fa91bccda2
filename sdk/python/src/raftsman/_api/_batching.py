"""Combines the concurrent submits of one node group into batches, without changing the outcome of any of them.

A submit is sent at once unless an earlier one is in flight. Those that arrive in the meantime form the next batch. There is no
background thread or task: the members of a batch take a lock in turn, and the first one sends the request. If that caller is
interrupted or cancelled, the next one sends the same request with the same idempotency key.

Only success and the errors that concern the whole cluster are shared. If the cluster rejects a job or the whole batch, nothing
was stored for those jobs, so each is sent again alone and gets exactly the response that it would have had without batching.
"""

from __future__ import annotations

import asyncio
import copy
import threading
import time
from collections.abc import Awaitable, Hashable
from typing import Any, Callable, Generic, TypeVar

from .._support._ids import new_id
from ..errors import NotApplied, OutcomeUnknown, RaftsmanError, Rejected
from ._request import Request

#: A batch waits at most this many seconds for its predecessor, so a slow network or a retry delays other submits no longer.
_WAIT_MAX = 0.01
#: Larger batches save almost nothing more. The size stays below the 1 MiB that proxies commonly allow.
_JOBS_MAX, _BYTES_MAX = 256, 512 << 10
#: A job that is sent again alone has at least this many seconds, so that it reports its own error rather than a timeout.
_ALONE_TIMEOUT_MIN = 1.0


class _Batch:
    """The jobs of one request, and its outcome. It performs no I/O."""

    def __init__(self, first: bytes, timeout: float | None, previous: Any) -> None:
        self.previous, self.is_settled = previous, False
        self._timeout = float("inf") if timeout is None else timeout
        self._bodies, self._bytes = [first], len(first)
        #: The time at which the batch was created and, later, first sent.
        self._since = time.monotonic()
        self._request: Request | None = None
        self._is_closed = previous is None
        self._departures = 0
        self._results: list[dict[str, Any]] = []
        self._error: RaftsmanError | None = None

    def add(self, body: bytes) -> int | None:
        """Returns the job's position, or `None` if it cannot join. An overdue batch may have lost all its callers."""
        if self._is_closed or len(self._bodies) >= _JOBS_MAX or self._bytes + len(body) > _BYTES_MAX or not self.wait_left():
            return None
        self._bodies.append(body)
        self._bytes += len(body)
        return len(self._bodies) - 1

    def wait_left(self) -> float:
        """Returns how much longer this batch may delay other submits."""
        return max(self._since + _WAIT_MAX - time.monotonic(), 0.0)

    def close(self) -> None:
        """Admits no more jobs."""
        self._is_closed, self.previous = True, None

    def leave(self) -> bool:
        """Records that a caller no longer waits for the batch, and returns whether it was the last."""
        self._departures += 1
        return self._departures == len(self._bodies)

    def next_request(self) -> tuple[Request, float]:
        """Returns the request of a closed batch and its timeout. From the second call on, it may have been sent already."""
        if self._request:
            return self._request._replace(was_sent=True), self._time_left()
        self._since = time.monotonic()
        if len(self._bodies) == 1:
            self._request = self._request_for(0)
        else:
            body = b'{"jobs":[%b]}' % b",".join(self._bodies)
            self._request = Request("POST", "/v1/jobs/batch", mutates=True, request_id=new_id(), encoded=body, is_shared=True)
        return self._request, self._timeout

    def succeed(self, response: dict[str, Any]) -> None:
        """Records the response."""
        results = response.get("results") if len(self._bodies) > 1 else [response]
        if isinstance(results, list) and len(results) == len(self._bodies):
            self._results = results
        else:
            self._error = OutcomeUnknown(f"unexpected response to a batch of {len(self._bodies)} jobs", maybe_done=True)
        self.is_settled = True

    def fail(self, error: RaftsmanError) -> None:
        """Records the error. A batch that was rejected, or was too large for a quota, leaves its jobs without a result."""
        is_rejected = isinstance(error, Rejected) or (isinstance(error, NotApplied) and error.reason == "BUSY")
        if not is_rejected or len(self._bodies) == 1:
            self._error = error
        self.is_settled = True

    def result(self, position: int) -> dict[str, Any] | None:
        """Returns a job's result, or `None` if the job must be sent alone. Each caller raises its own copy of an error."""
        if self._error:
            raise copy.copy(self._error) if len(self._bodies) > 1 else self._error
        result = self._results[position] if self._results else None
        return None if result is None or result.get("outcome") == "REFUSED" else result

    def alone(self, position: int) -> tuple[Request, float]:
        """Returns the request and the timeout for a job that is sent again alone."""
        return self._request_for(position), max(self._time_left(), min(self._timeout, _ALONE_TIMEOUT_MIN))

    def _request_for(self, position: int) -> Request:
        return Request("POST", "/v1/jobs", mutates=True, request_id=new_id(), encoded=self._bodies[position])

    def _time_left(self) -> float:
        return self._since + self._timeout - time.monotonic()


class _ThreadBatch(_Batch):
    def __init__(self, first: bytes, timeout: float | None, previous: _ThreadBatch | None) -> None:
        super().__init__(first, timeout, previous)
        self.turn = threading.Lock()
        #: It is held until the last caller has left. Only the next batch waits for it, and a lock is cheaper than an `Event`.
        self.pending = threading.Lock()
        self.pending.acquire()


class _TaskBatch(_Batch):
    def __init__(self, first: bytes, timeout: float | None, previous: _TaskBatch | None) -> None:
        super().__init__(first, timeout, previous)
        self.turn = asyncio.Lock()
        self.ended: asyncio.Future[None] = asyncio.get_running_loop().create_future()


B = TypeVar("B", bound=_Batch)


class _Queues(Generic[B]):
    """The newest batch of each queue that has callers."""

    def __init__(self, new_batch: Callable[[bytes, float | None, B | None], B]) -> None:
        self._new_batch = new_batch
        self._newest: dict[Hashable, B] = {}

    def join(self, queue: Hashable, body: bytes, timeout: float | None) -> tuple[B, int]:
        newest = self._newest.get(queue)
        if newest and (position := newest.add(body)) is not None:
            return newest, position
        batch = self._newest[queue] = self._new_batch(body, timeout, newest)
        return batch, 0

    def leave(self, queue: Hashable, batch: B) -> bool:
        """Returns whether the batch has ended. Waiting for that lets callers that submit in a loop join the same next batch."""
        has_ended = batch.leave()
        if has_ended and self._newest.get(queue) is batch:
            del self._newest[queue]
        return has_ended


class Batcher:
    """Batches the submits of threads."""

    def __init__(self) -> None:
        self._queues = _Queues(_ThreadBatch)
        self._lock = threading.Lock()

    def submit(self, request: Request, timeout: float | None, send: Callable[[Request, float], dict[str, Any]]) -> dict[str, Any]:
        """Returns or raises what `send(request, timeout)` would."""
        # Encoding comes first, so that a job that cannot be encoded fails only its own caller.
        body, queue = request.encode_body() or b"", (request.batch_group, timeout)
        with self._lock:
            batch, position = self._queues.join(queue, body, timeout)
        try:
            with batch.turn:
                if not batch.is_settled:
                    self._send(batch, send)
        finally:
            with self._lock:
                if self._queues.leave(queue, batch):
                    batch.pending.release()
        result = batch.result(position)
        return send(*batch.alone(position)) if result is None else result

    def _send(self, batch: _ThreadBatch, send: Callable[[Request, float], dict[str, Any]]) -> None:
        if batch.previous:
            batch.previous.pending.acquire(timeout=batch.previous.wait_left())
            with self._lock:
                batch.close()
        try:
            batch.succeed(send(*batch.next_request()))
        except RaftsmanError as error:
            batch.fail(error)


class AsyncBatcher:
    """Batches the submits of one event loop."""

    def __init__(self) -> None:
        self._queues = _Queues(_TaskBatch)

    async def submit(
        self, request: Request, timeout: float | None, send: Callable[[Request, float], Awaitable[dict[str, Any]]]
    ) -> dict[str, Any]:
        """Like `Batcher.submit`."""
        body, queue = request.encode_body() or b"", (request.batch_group, timeout)
        batch, position = self._queues.join(queue, body, timeout)
        try:
            async with batch.turn:
                if not batch.is_settled:
                    await self._send(batch, send)
        finally:
            if self._queues.leave(queue, batch):
                batch.ended.set_result(None)
        result = batch.result(position)
        return await send(*batch.alone(position)) if result is None else result

    async def _send(self, batch: _TaskBatch, send: Callable[[Request, float], Awaitable[dict[str, Any]]]) -> None:
        if batch.previous:
            await asyncio.wait([batch.previous.ended], timeout=batch.previous.wait_left())
            batch.close()
        try:
            batch.succeed(await send(*batch.next_request()))
        except RaftsmanError as error:
            batch.fail(error)
