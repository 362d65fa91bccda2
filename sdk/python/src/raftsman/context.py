"""The API for job code: the context of an execution, and the exceptions that control its outcome."""

from __future__ import annotations

import asyncio
import contextlib
import inspect
import logging
import threading
from collections.abc import AsyncIterable, AsyncIterator, Callable, Iterable, Iterator, Mapping
from datetime import datetime
from typing import TYPE_CHECKING, Any, NoReturn, overload

from ._api._transport import RequestAborted
from ._encoding import _serialization
from ._encoding._time_format import Duration, parse_timestamp
from ._runtime._job_log import JobLogBuffer, current
from ._support._open_calls import Wait
from ._support._uninterrupted import finish_then_cancel
from ._support._wait_for import enclosing_timeout
from .items import Input
from .run_failure import RunFailure
from .steps import StepRef, step_name

if TYPE_CHECKING:
    from ._runtime._checkpoints import Checkpoints
    from ._runtime._step_channel import StepChannel
    from ._runtime._transactions import TransactionMode


class Failed(Exception):
    """Raise this to fail the job permanently. The outcome is EXECUTE_FAILED, and the run is not retried."""


class Later(Exception):
    """Raise this to retry the job later, if it has retries left. The outcome is EXECUTE_LATER.

    `after` is the delay: seconds, a `timedelta` or a string such as `"5 min"`. It defaults to the job's retry delay.
    """

    def __init__(self, why: str = "", after: Duration | None = None) -> None:
        super().__init__(why)
        self.after = after


class Stopped(BaseException):
    """Raised in a job that has been asked to stop, and can therefore not succeed. `except Exception` does not catch it."""


class Killed(BaseException):
    """Raised in a job that is still running one grace period after `Stopped`. `except Exception` does not catch it."""


class Parked(BaseException):
    """Ends the execution of a job that must wait. It is not a failure, and `except Exception` does not catch it."""


class SignalTimeout(Failed):
    """Raised by `JobContext.receive` if no signal arrived in time. Unless the job catches it, the run fails permanently."""


class _Logger(logging.LoggerAdapter[logging.Logger]):
    """Tags each record with its job, so that threads that the job starts can also write to the job log."""

    def process(self, msg: Any, kwargs: Any) -> tuple[Any, Any]:
        kwargs["extra"] = {**kwargs.get("extra", {}), "raftsman_job": (self.extra or {})["raftsman_job"]}
        return msg, kwargs


class JobContext:
    """The context of one execution, which is passed to the job's function."""

    _progress: tuple[int, int] | None = None
    #: The setting `checkpoints_in_transaction` of the job's function.
    _transaction_mode: TransactionMode = "reject"

    def __init__(self, push: dict[str, Any], log_buffer: JobLogBuffer) -> None:
        self._push, self._job_log = push, log_buffer
        #: Whether the job or its function has a secret payload.
        self._is_secret = bool(push.get("secret_payload"))
        self._stop = threading.Event()
        self._is_draining: Callable[[], bool] = lambda: False
        #: The id of the thread that runs the job's function.
        self._thread = 0
        self._reason = ""
        #: Whether the job was told of the stop request. It cannot succeed then.
        self._stop_observed = False
        #: Is set when the cluster has confirmed the at-most-once mark, and then calls `_on_marked`.
        self._is_marked = False
        self._on_marked: Callable[[], object] = lambda: None
        self._result_bytes_max = 64 << 10
        self._channel: StepChannel | None = None
        #: The job's string parameters.
        self.params: dict[str, str] = push.get("params", {})
        #: The raw payload. The function's payload parameter receives the decoded value.
        self.payload: bytes = _serialization.decode_field(push, "payload")

    @property
    def fencing_token(self) -> int:
        """A number that increases with every execution.

        Pass it to the systems that the job writes to, and have them reject a token lower than the highest that they have
        seen.
        """
        return int(self._push["execution"])

    @property
    def job_id(self) -> str:
        """The job id, such as `42.0`."""
        return str(self._push.get("job_id", ""))

    @property
    def run_id(self) -> str:
        """The run id, such as `42.0/3`. It stays the same across retries."""
        return str(self._push.get("run_id", ""))

    @property
    def task_id(self) -> str:
        """The id that the submitter chose for the job."""
        return str(self._push.get("task_id", ""))

    @property
    def node_group(self) -> str:
        """The job's node group."""
        return str(self._push.get("node_group", ""))

    @property
    def kind(self) -> str:
        """The job's kind."""
        return str(self._push.get("kind", ""))

    @property
    def content_type(self) -> str:
        """The payload's media type."""
        return str(self._push.get("content_type", ""))

    @property
    def attempt(self) -> int:
        """The attempt number within the run, starting at 1."""
        return int(self._push.get("attempt", 1))

    @property
    def retries_left(self) -> int:
        """How many retries remain after this execution. With 0, a failure ends the run."""
        if self._channel and self._channel.checkpoints and self._channel.checkpoints.is_at_most_once:
            return 0
        return int(self._push.get("retries_left", 0))

    @property
    def planned_time(self) -> datetime | None:
        """The run's scheduled time. It stays the same across retries."""
        return parse_timestamp(self._push.get("planned_time"))

    @property
    def failure(self) -> RunFailure | None:
        """In a failure handler, the run that failed. Otherwise `None`."""
        return RunFailure.of(failure) if (failure := self._push.get("failure")) else None

    @property
    def trace(self) -> dict[str, str]:
        """The `traceparent` and `tracestate` of the submission, if it had a trace context."""
        return dict(self._push.get("trace", {}))

    @property
    def step(self) -> str:
        """The name of the step that created the job. Empty outside a workflow."""
        return str(self._push.get("parent", {}).get("step", ""))

    @property
    def shard_index(self) -> int:
        """The job's index among the children of its step, starting at 0."""
        return int(self.params.get("shard.index", 0))

    @property
    def shard_total(self) -> int:
        """The number of children of the job's step. It is 1 for a job that is not part of a fan-out."""
        return int(self.params.get("shard.total", 1))

    @property
    def item_key(self) -> str:
        """The key of the item that the job processes. Empty if there is none."""
        return self.params.get("item.key", "")

    def emit(self, items: Iterable[Any]) -> None:
        """Emits items, each of which becomes the payload of a child job. They take effect only if this job succeeds.

        An item is encoded like a result; wrap it in `Item` to give it a key. Items are sent in batches while `items` is
        consumed, and the last batch when the job returns. If one cannot be sent, the job fails even if it catches the error.
        """
        _check_items(items)
        with self._open_channel() as channel:
            channel.check_can_emit()
            for item in items:
                if channel.add(item):
                    channel.send()

    async def emit_async(self, items: Iterable[Any] | AsyncIterable[Any]) -> None:
        """Like `emit`, but it does not block the event loop, and it also accepts an async iterator."""
        _check_items(items)
        with self._open_channel() as channel:
            channel.check_can_emit()
            async for item in items if isinstance(items, AsyncIterable) else _as_async(items):
                if channel.add(item):
                    await asyncio.to_thread(channel.send)

    def inputs(self, step: StepRef = "") -> Iterator[Input]:
        """Iterates over the outcomes of the children of one preceding step, or of all, fetching pages as needed."""
        token: str | None = None
        while token != "":
            page, token = self._read_inputs(step, token)
            yield from page

    async def inputs_async(self, step: StepRef = "") -> AsyncIterator[Input]:
        """Like `inputs`, for use with `async for`."""
        token: str | None = None
        while token != "":
            page, token = await asyncio.to_thread(self._read_inputs, step, token)
            for item in page:
                yield item

    @overload
    def once[T](self, name: str, function: Callable[[], object], returns: type[T], *, cleanup: bool = False) -> T: ...
    @overload
    def once(self, name: str, function: Callable[[], object], returns: Any = None, *, cleanup: bool = False) -> Any: ...
    def once(self, name: str, function: Callable[[], object], returns: Any = None, *, cleanup: bool = False) -> Any:
        """Calls `function` and stores its result under `name`, unless an earlier execution of the run has stored one.

        It always returns the stored value, decoded as `returns`. That defaults to the function's declared return type, and
        for a lambda to parsed JSON. An exception stores nothing. A crash before the commit repeats the function, so pass
        `checkpoint_key(name)` to the system that it changes. The function must not wait, snooze or emit. After a stop
        request, it is not started and the call raises `Stopped`, unless `cleanup` is true. If the function is interrupted or
        sees the request, nothing is stored and the call raises `Stopped`.
        """
        return self._checkpoints().once(name, function, returns, cleanup=cleanup)

    @overload
    async def once_async[T](self, name: str, function: Callable[[], object], returns: type[T], *, cleanup: bool = False) -> T: ...
    @overload
    async def once_async(
        self, name: str, function: Callable[[], object], returns: Any = None, *, cleanup: bool = False
    ) -> Any: ...
    async def once_async(self, name: str, function: Callable[[], object], returns: Any = None, *, cleanup: bool = False) -> Any:
        """Like `once`, for async jobs. It awaits the function's result in the caller's task if that is awaitable.

        A stop request waits for the work, for most of the grace period. The job's own timeouts and task groups cancel it at
        once, and it may then run again.
        """
        return await self._checkpoints().once_async(name, function, returns, cleanup=cleanup)

    def save(self, name: str, value: Any, *, cleanup: bool = False) -> None:
        """Replaces the cursor `name`, and returns after the commit. The value is encoded like a result.

        Call it after the work that it records is committed. After a stop request, it stores nothing and raises `Stopped`,
        unless `cleanup` is true.
        """
        self._checkpoints().prepare_save(name, value, cleanup=cleanup)()

    async def save_async(self, name: str, value: Any, *, cleanup: bool = False) -> None:
        """Like `save`, for async jobs. A cancellation during the write takes effect when the cursor is stored."""
        await finish_then_cancel(self._checkpoints().prepare_save(name, value, cleanup=cleanup))

    @overload
    def load[T](self, name: str, returns: type[T]) -> T | None: ...
    @overload
    def load(self, name: str, returns: Any = Any) -> Any: ...
    def load(self, name: str, returns: Any = Any) -> Any:
        """Returns the cursor `name`, decoded as `returns`, or `None` if the run has not saved it."""
        return self._checkpoints().load(name, returns)

    @overload
    async def load_async[T](self, name: str, returns: type[T]) -> T | None: ...
    @overload
    async def load_async(self, name: str, returns: Any = Any) -> Any: ...
    async def load_async(self, name: str, returns: Any = Any) -> Any:
        """Like `load`, for async jobs."""
        return await asyncio.to_thread(self._checkpoints().load, name, returns)

    def wait(self, name: str, duration: Duration) -> None:
        """Returns once `duration` has passed since the run first made this call. The limit is 366 days.

        Until then it raises `Parked`: the run waits without a slot or a retry, and the function later restarts from the top.
        """
        self._checkpoints().wait(Wait.lasting(name, duration))

    async def wait_async(self, name: str, duration: Duration) -> None:
        """Like `wait`, for async jobs."""
        await self._checkpoints().wait_async(Wait.lasting(name, duration))

    def wait_until(self, name: str, time: datetime) -> None:
        """Like `wait`, for a point in time. The run keeps the time of its first call. A naive `datetime` is local time."""
        self._checkpoints().wait(Wait.until(name, time))

    async def wait_until_async(self, name: str, time: datetime) -> None:
        """Like `wait_until`, for async jobs."""
        await self._checkpoints().wait_async(Wait.until(name, time))

    @overload
    def receive[T](self, signal: str, returns: type[T], *, timeout: Duration | None = None, name: str | None = None) -> T: ...
    @overload
    def receive(self, signal: str, returns: Any = Any, *, timeout: Duration | None = None, name: str | None = None) -> Any: ...
    def receive(self, signal: str, returns: Any = Any, *, timeout: Duration | None = None, name: str | None = None) -> Any:
        """Returns the payload of the oldest unread signal of this name, decoded as `returns`. Without one, it waits like `wait`.

        After `timeout` (default: 366 days), it raises `SignalTimeout`. Either outcome is stored as the checkpoint `name`, which
        defaults to `signal`. A loop must pass a new name each time.
        """
        return self._checkpoints().receive(Wait.receive(name, signal, timeout), returns)[1]

    @overload
    async def receive_async[T](
        self, signal: str, returns: type[T], *, timeout: Duration | None = None, name: str | None = None
    ) -> T: ...
    @overload
    async def receive_async(
        self, signal: str, returns: Any = Any, *, timeout: Duration | None = None, name: str | None = None
    ) -> Any: ...
    async def receive_async(
        self, signal: str, returns: Any = Any, *, timeout: Duration | None = None, name: str | None = None
    ) -> Any:
        """Like `receive`, for async jobs. The timeout of an `asyncio.wait_for` directly around it also applies."""
        limit = enclosing_timeout(inspect.currentframe())
        return (await self._checkpoints().receive_async(Wait.receive(name, signal, timeout), returns, limit))[1]

    @overload
    def receive_any[T](
        self, signals: Iterable[str], returns: type[T], *, timeout: Duration | None = None, name: str | None = None
    ) -> tuple[str, T]: ...
    @overload
    def receive_any(
        self, signals: Iterable[str], returns: Any = Any, *, timeout: Duration | None = None, name: str | None = None
    ) -> tuple[str, Any]: ...
    def receive_any(
        self, signals: Iterable[str], returns: Any = Any, *, timeout: Duration | None = None, name: str | None = None
    ) -> tuple[str, Any]:
        """Like `receive`, for the first of several signals. Returns its name and its payload.

            signal, comment = ctx.receive_any(["approved", "rejected"], str, timeout="3 days")

        `returns` is one type, or a dictionary of types by signal. Every execution of the run gets the same outcome, and the
        other signals stay unread. `name` defaults to the sorted signals, joined by `+`.
        """
        checkpoints = self._checkpoints()
        return checkpoints.receive(checkpoints.choice(signals, name, timeout), returns)

    @overload
    async def receive_any_async[T](
        self, signals: Iterable[str], returns: type[T], *, timeout: Duration | None = None, name: str | None = None
    ) -> tuple[str, T]: ...
    @overload
    async def receive_any_async(
        self, signals: Iterable[str], returns: Any = Any, *, timeout: Duration | None = None, name: str | None = None
    ) -> tuple[str, Any]: ...
    async def receive_any_async(
        self, signals: Iterable[str], returns: Any = Any, *, timeout: Duration | None = None, name: str | None = None
    ) -> tuple[str, Any]:
        """Like `receive_any`, for async jobs. The timeout of an `asyncio.wait_for` directly around it also applies."""
        checkpoints, limit = self._checkpoints(), enclosing_timeout(inspect.currentframe())
        return await checkpoints.receive_async(checkpoints.choice(signals, name, timeout), returns, limit)

    def snooze(self, delay: Duration) -> NoReturn:
        """Raises `Parked`, and the function restarts after `delay`. Unlike `Later`, this uses no retry."""
        self._checkpoints().wait(Wait.snooze(delay))
        self._checkpoints().end_snooze()

    async def snooze_async(self, delay: Duration) -> NoReturn:
        """Like `snooze`, for async jobs."""
        await self._checkpoints().wait_async(Wait.snooze(delay))
        self._checkpoints().end_snooze()

    def at_most_once(self) -> None:
        """Makes this the run's last execution, and returns after the commit. Call it before work that must never be repeated.

        The run can then neither wait nor be retried automatically. If the execution is lost or interrupted, the run becomes
        DEAD with an unknown outcome.
        """
        self._checkpoints().at_most_once()

    async def at_most_once_async(self) -> None:
        """Like `at_most_once`, for async jobs."""
        await asyncio.to_thread(self.at_most_once)

    def checkpoint_key(self, name: str) -> str:
        """Returns an idempotency key for `name`. It is the same in every execution that shares the run's checkpoints."""
        planned_time = self.planned_time
        planned_ms = round(planned_time.timestamp() * 1000) if planned_time else 0
        return f"{self._push.get('checkpoint_scope') or self.run_id}:{planned_ms}:{name}"

    def _checkpoints(self) -> Checkpoints:
        return self._require_channel().open_checkpoints(self)

    def _ending(self) -> BaseException | None:
        """Returns the exception of a checkpoint call that decides the outcome, whether or not the job has caught it."""
        return self._channel.checkpoints.ending if self._channel and self._channel.checkpoints else None

    def _check_can_succeed(self) -> None:
        if self._channel and self._channel.checkpoints:
            self._channel.checkpoints.check_can_succeed()
        if self._stop_observed:
            raise Stopped(self._reason)

    def _require_channel(self) -> StepChannel:
        if self._channel is None:
            raise TypeError("this JobContext does not belong to a TaskTracker, so it has no items, inputs or checkpoints")
        return self._channel

    def _read_inputs(self, step: StepRef, token: str | None) -> tuple[list[Input], str]:
        with self._open_channel() as channel:
            return channel.read_inputs(step_name(step), token or "")

    @contextlib.contextmanager
    def _open_channel(self) -> Iterator[StepChannel]:
        """Turns a call that a stop request has aborted into `Stopped`."""
        try:
            yield self._require_channel()
        except RequestAborted:
            self._tell_of_stop()
            raise Stopped(self._reason) from None

    @property
    def logger(self) -> logging.LoggerAdapter[Any]:
        """A logger that writes to the job log. So does any other logger inside a job, unless its payload is secret."""
        logger = logging.getLogger("raftsman.job")
        if logger.level == logging.NOTSET:
            logger.setLevel(logging.INFO)
        return _Logger(logger, {"raftsman_job": self})

    def log(self, level: str, text: str) -> None:
        """Writes a line to the job log only, bypassing `logging`. The level is DEBUG, INFO, WARN or ERROR."""
        self._job_log.add_line(level, text)

    def progress(self, done: float, total: int | None = None, message: str = "") -> None:
        """Reports progress, either as a fraction such as 0.4 or as `done` out of `total` units.

        `message` is a short text about the current work, and is cut to 256 bytes. `JobInfo.progress` returns all three.
        """
        if total is None:
            done, total = round(min(max(done, 0), 1) * 100), 100
        self._progress = (max(int(done), 0), max(int(total), 0))
        self._job_log.progress(*self._progress, str(message or ""))

    @property
    def cancelled(self) -> bool:
        """Whether the job should stop.

        This becomes true after a cancellation, a termination or the run timeout, and when the TaskTracker loses contact with
        the cluster or its drain timeout expires. A job that has seen it true cannot succeed: if it returns, that counts as
        raising `Stopped`. An at-most-once execution is not stopped by a loss of contact.
        """
        if self._stop.is_set():
            self._tell_of_stop()
        return self._stop_observed

    def _tell_of_stop(self) -> None:
        """Records that the calling code has learned of the stop request, and may leave its work unfinished."""
        self._stop_observed = True
        if self._channel and self._channel.checkpoints:
            self._channel.checkpoints.note_stop_seen()

    def _observe_stop(self) -> bool:
        """Like `cancelled`, for the SDK's checks before new work. A `once` that is already running stays valid."""
        if self._stop.is_set():
            self._stop_observed = True
        return self._stop_observed

    @property
    def draining(self) -> bool:
        """Whether the worker is shutting down, or an operator has drained it. This does not stop the job.

        A job that has just saved its cursor can call `snooze(0)`, and then continues on another worker without repeating work.
        """
        return self._is_draining()

    @property
    def stop_reason(self) -> str:
        """A human-readable reason why the job should stop. Empty unless `cancelled` is true."""
        return self._reason if self.cancelled else ""

    def sleep(self, seconds: float) -> None:
        """Sleeps for `seconds`, and raises `Stopped` as soon as the job is asked to stop."""
        if self._stop.wait(seconds):
            self._tell_of_stop()
            raise Stopped(self._reason)

    def __repr__(self) -> str:
        return f"JobContext({self.kind} {self.run_id} {self.fencing_token})"


def _check_items(items: object) -> None:
    if isinstance(items, (str, bytes, bytearray, Mapping)):
        raise TypeError(f"emit takes an iterable of items, not a {type(items).__name__}; put a single item into a list")


async def _as_async(items: Iterable[Any]) -> AsyncIterator[Any]:
    for item in items:
        yield item


def current_job() -> JobContext | None:
    """Returns the context of the job that is calling, or `None` outside a job."""
    return current.get()
