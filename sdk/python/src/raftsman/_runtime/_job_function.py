"""Adapts a user's function to a job: builds its arguments, and maps its return value or exception to an outcome."""

from __future__ import annotations

import contextlib
import functools
import inspect
import traceback
import typing
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

from .._encoding import _ambiguity, _secrecy, _serialization
from .._encoding._time_format import format_duration
from .._support._signatures import signature
from ..context import Failed, JobContext, Later
from ..errors import UnreadableValue
from ..middleware import Middleware
from ..steps import Steps
from ._error_origin import error_origin, group_members
from ._job_log import truncate_middle
from ._job_signature import JobSignature, function_name, resolve_annotation

if TYPE_CHECKING:
    from ._failure_hooks import FailureHook
    from ._transactions import TransactionMode

_PACKAGE_DIR = str(Path(__file__).parents[1])
#: The limits of a cluster with default settings for a result and for an error.
RESULT_BYTES_MAX, ERROR_BYTES_MAX = 64 << 10, 8 << 10
#: A notification quotes only the beginning of an error, so the innermost cause must start within about this many bytes.
_SUMMARY_BYTES_MAX = 180
#: The exception classes that cause a retry.
RetryOn = type[BaseException] | Iterable[type[BaseException]]


class UndecodablePayload(UnreadableValue):
    """The payload does not fit this worker's version of the function. A newer worker may take the retry."""


class JobFunction:
    """A job's function, with the settings of its registration."""

    def __init__(
        self,
        call: Callable[..., Any],
        kind: str | None,
        interrupt: bool,
        middleware: Sequence[Middleware],
        *,
        retry_on: RetryOn | None = None,
        retry_undecodable: bool = True,
        reject_missing_fields: bool = True,
        enforce_at_most_once: bool = True,
        capture_print: bool = False,
        transaction_mode: TransactionMode = "reject",
        failure_hooks: Sequence[FailureHook] = (),
    ) -> None:
        self.call, self.kind, self.interrupt, self.middleware = call, kind, interrupt, middleware
        call_method = getattr(call, "__call__", None)  # noqa: B004 (the job may be a callable object)
        self.is_async = inspect.iscoroutinefunction(call) or inspect.iscoroutinefunction(call_method)
        #: A synchronous decorator around an async function either runs the coroutine itself or returns it.
        self.may_return_coroutine = inspect.iscoroutinefunction(inspect.unwrap(call))
        #: Returns a text to append to the error of an attempt. A framework uses it to recognize the exception later.
        self.error_suffix: Callable[[BaseException], str] = lambda _: ""
        self.is_at_most_once, self.enforces_at_most_once, self.transaction_mode = False, enforce_at_most_once, transaction_mode
        self.is_declared_secret = self.is_failure_handler = False
        self.captures_print, self.failure_hooks = capture_print, failure_hooks
        #: The module of the application's function, which a framework may have wrapped.
        self.module = str(getattr(inspect.unwrap(call), "__module__", ""))
        self._retry_on = check_retry_on(retry_on)
        self._retry_undecodable, self._reject_missing_fields = retry_undecodable, reject_missing_fields
        self._signature = JobSignature(call)
        with contextlib.suppress(AttributeError, TypeError):  # Bound methods and built-in types do not accept attributes.
            call.__raftsman_signature__ = self._signature  # type: ignore[attr-defined]

    @property
    def has_secret_payload(self) -> bool:
        """Whether the function is declared secret, or takes a secret."""
        return self.is_declared_secret or self._signature.takes_secret

    def resolve(self) -> None:
        """Raises `TypeError` if the type of the payload does not exist at run time, or is ambiguous."""
        self._signature.resolve()

    def needs_mark(self, job: JobContext) -> bool:
        """Whether the worker must commit the at-most-once mark before it calls the function."""
        return self.is_at_most_once and self.enforces_at_most_once and not job._push.get("at_most_once")

    def prepare_call(self, job: JobContext) -> Callable[[], Any]:
        """Decodes the payload, and returns the call of the function. The caller awaits the result of an async one."""
        if self.is_failure_handler and not job.failure:
            raise Failed(f"kind {job.kind} is a failure handler, but this job was submitted directly")
        if job._is_secret:
            arguments = self._decode_secret(job)
        else:
            try:
                arguments = self._signature.decode(job, reject_missing_fields=self._reject_missing_fields)
            except ValueError as error:
                raise _undecodable(str(error), is_retried=self._retries_undecodable(job)) from None
        return functools.partial(self._signature.call, arguments, job)

    def _decode_secret(self, job: JobContext) -> dict[str, Any]:
        """Keeps only the outcome of an error, and a description that does not quote the payload."""
        with _secrecy.secret_payload():
            try:
                return self._signature.decode(job, reject_missing_fields=self._reject_missing_fields)
            except Failed, Later:
                raise
            except Exception as error:
                is_retried = self._retries_undecodable(job) if isinstance(error, ValueError) else self._is_retried(error)
                original = error.__context__ if isinstance(error, UnreadableValue) else None
                details = _secrecy.describe(original or error)
        # Inside the `except` block, even `from None` would keep the original as `__context__`.
        raise _undecodable(f"{details}; the details are hidden, because the payload is secret", is_retried=is_retried)

    def _retries_undecodable(self, job: JobContext) -> bool:
        """An at-most-once run has no retry, and the cluster would take a failed attempt for an unknown outcome."""
        return self._retry_undecodable and not job._push.get("at_most_once")

    def check_result(self, value: Any) -> None:
        """Raises `Failed` if a part of the return value would reach its caller as another class."""
        try:
            self._result_round_trip.check(value, "result", _ambiguity.as_result, include_untyped=False)
        except UnreadableValue as error:
            raise Failed(f"cannot encode the result: {error}") from None

    @functools.cached_property
    def _result_round_trip(self) -> _ambiguity.RoundTrip:
        try:
            return _ambiguity.RoundTrip(result_type(self.call))
        except TypeError:  # The type may exist only for type checkers.
            return _ambiguity.RoundTrip(Any)

    def failure_outcome(self, error: BaseException, bytes_max: int, job: JobContext) -> dict[str, Any]:
        """Returns the outcome of a function that raised. Never raises, because an attempt without a result would hang."""
        try:
            outcome = _describe(error)
            # A job that has been asked to stop may raise anything while it unwinds.
            if outcome["action"] == "EXECUTE_EXCEPTION" and not job._stop_observed and not self._is_retried(error):
                # An at-most-once run has no retry to prevent, and a permanent failure would hide its unknown outcome.
                is_at_most_once = job._channel is not None and job._checkpoints().is_at_most_once
                outcome["action"] = "EXECUTE_EXCEPTION" if is_at_most_once else "EXECUTE_FAILED"
            if outcome["action"] != "EXECUTE_LATER" and (origin := error_origin(error, self.module)):
                outcome["error_origin"] = origin
        except Exception as problem:
            text = (
                f"the job raised an invalid {type(error).__name__}: {traceback.format_exception_only(type(problem), problem)[-1]}"
            )
            outcome = _error_outcome("EXECUTE_EXCEPTION", text.strip())
        return {**outcome, "error": truncate_middle(outcome["error"] + self.error_suffix(error), bytes_max)}

    def _is_retried(self, error: BaseException) -> bool:
        if self._retry_on is None or isinstance(error, (*self._retry_on, UndecodablePayload, Later)):
            return True
        members = group_members(error)
        return bool(members) and all(map(self._is_retried, members))


def check_retry_on(retry_on: Any) -> tuple[type[BaseException], ...] | None:
    """Returns the classes as a tuple. Raises `TypeError` for anything else."""
    if retry_on is None:
        return None
    classes = tuple(retry_on) if isinstance(retry_on, Iterable) else (retry_on,)
    if not all(isinstance(kind, type) and issubclass(kind, BaseException) for kind in classes):
        raise TypeError(f"invalid retry_on {retry_on!r}; use exception classes, such as [ConnectionError, TimeoutError]")
    return classes


def result_type(call: Callable[..., Any]) -> Any:
    """Returns the declared result type of a job's function, or `Any` if it has none or the job continues as a workflow."""
    function = inspect.unwrap(call)
    annotation: Any = Any
    with contextlib.suppress(ValueError):  # A built-in function may have no signature.
        annotation = signature(function).return_annotation
    try:
        annotation = resolve_annotation(annotation, function)
    except Exception as error:
        raise TypeError(
            f"cannot resolve the return type of {function_name(call)}: {error}; pass returns=... to result()"
        ) from None
    return Any if Steps in (annotation, *typing.get_args(annotation)) else annotation


def encode_result(value: Any, bytes_max: int) -> bytes:
    """Encodes a function's return value. Raises `Failed` if it cannot be sent."""
    try:
        result = _serialization.write_result(value)
    except UnreadableValue as error:
        raise Failed(f"cannot encode the result: {error}") from None
    if len(result) > bytes_max:
        raise Failed(f"the result has {len(result)} bytes; at most {bytes_max} are allowed")
    return result


def success_outcome(value: Any, bytes_max: int) -> dict[str, Any]:
    """Returns the outcome of a function that returned `value`. Raises `Failed` if the result cannot be sent."""
    return {"action": "EXECUTE_SUCCESS", **_serialization.encode_field("result", encode_result(value, bytes_max))}


def _undecodable(details: str, *, is_retried: bool) -> Exception:
    return (UndecodablePayload if is_retried else Failed)(f"cannot decode the payload: {details}")


def _describe(error: BaseException) -> dict[str, Any]:
    if isinstance(error, Failed):
        return _error_outcome("EXECUTE_FAILED", _with_cause(str(error), error.__cause__))
    if isinstance(error, Later):
        after = {} if error.after is None else {"retry_after": format_duration(error.after)}
        return {**_error_outcome("EXECUTE_LATER", _with_cause(str(error), error.__cause__)), **after}
    if isinstance(error, UndecodablePayload):
        return _error_outcome("EXECUTE_EXCEPTION", str(error))
    # The summary comes before the traceback, because job lists show only the first line.
    summary = _with_cause(_summary(error), _cause_of(error))
    frame = error.__traceback__
    while frame and frame.tb_frame.f_code.co_filename.startswith(_PACKAGE_DIR):
        frame = frame.tb_next
    trace = "".join(traceback.format_exception(type(error), error, frame)).strip() if frame else ""
    return _error_outcome("EXECUTE_EXCEPTION", f"{summary}\n{trace}".strip())


def _with_cause(summary: str, cause: BaseException | None) -> str:
    """Adds a line with the innermost cause. A long summary is shortened before that line, and repeated after it."""
    if cause is None:
        return summary
    seen = set()
    while id(cause) not in seen and (inner := _cause_of(cause)) is not None:
        seen.add(id(cause))
        cause = inner
    start = truncate_middle(summary, _SUMMARY_BYTES_MAX)
    return f"{start}\nCaused by: {_summary(cause)}" + ("" if start == summary else f"\n{summary}")


def _cause_of(error: BaseException) -> BaseException | None:
    """Returns the exception that a traceback shows before this one, or the first member of a group."""
    if members := group_members(error):
        return members[0]
    return error.__cause__ if error.__suppress_context__ else error.__context__


def _summary(error: BaseException) -> str:
    return "".join(traceback.format_exception_only(type(error), error)).strip()


def _error_outcome(action: str, error: str) -> dict[str, Any]:
    return {"action": action, "error": error}
