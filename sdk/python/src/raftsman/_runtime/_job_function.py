"""Adapts a user's function to a job: builds its arguments, and maps its return value or exception to an outcome."""

from __future__ import annotations

import contextlib
import inspect
import traceback
import types
import typing
from collections.abc import Sequence
from pathlib import Path
from typing import Any, Callable

from .._encoding import _serialization
from .._encoding._time_format import format_duration
from ..context import Failed, JobContext, Later
from ..errors import UnreadableValue
from ..middleware import Middleware
from ..steps import Steps
from ._job_log import truncate_middle

_PACKAGE_DIR = str(Path(__file__).parents[1])
#: The limits of a cluster with default settings for a result and for an error.
RESULT_BYTES_MAX, ERROR_BYTES_MAX = 64 << 10, 8 << 10
_CONTEXT_NAMES = ("ctx", "context")


class JobFunction:
    """A job's function. It takes a `JobContext`, the payload, both or neither, as determined by parameter types and names."""

    def __init__(self, call: Callable[..., Any], kind: str | None, interrupt: bool, middleware: Sequence[Middleware]) -> None:
        self.call, self.kind, self.interrupt, self.middleware = call, kind, interrupt, middleware
        call_method = getattr(call, "__call__", None)  # noqa: B004 (the job may be a callable object)
        self.is_async = inspect.iscoroutinefunction(call) or inspect.iscoroutinefunction(call_method)
        parameters = _positional_parameters(call)
        self._parameter_roles = ["context" if _is_context(item) else "payload" for item in parameters]
        payloads = [item for item, role in zip(parameters, self._parameter_roles) if role == "payload"]
        if len(payloads) > 1 and payloads[1].default is inspect.Parameter.empty:
            names = " and ".join(item.name for item in payloads)
            raise TypeError(f"{_name(call)} has the payload parameters {names}, but a job has only one; use a dataclass")
        self._payload = payloads[0] if payloads else None
        if len(payloads) > 1:
            self._parameter_roles = self._parameter_roles[: parameters.index(payloads[1])]
        self._payload_type: Any = None

    def arguments(self, job: JobContext) -> list[Any]:
        """Builds the arguments. Raises `Failed` if the payload does not match its type, because a retry would fail too."""
        return [job if role == "context" else self._read_payload(job) for role in self._parameter_roles]

    def resolve(self) -> None:
        """Resolves the payload's annotation. This is deferred because the type may be defined after the function."""
        if self._payload is None:
            return
        annotation = self._payload.annotation
        if isinstance(annotation, str):
            try:
                annotation = typing.get_type_hints(inspect.unwrap(self.call), include_extras=True)[self._payload.name]
            except Exception as error:
                raise TypeError(
                    f"cannot resolve the type of parameter {self._payload.name} of {_name(self.call)}: {error}"
                ) from None
        self._payload_type = Any if annotation is inspect.Parameter.empty else annotation

    def _read_payload(self, job: JobContext) -> Any:
        default = self._payload.default if self._payload and not job.payload else inspect.Parameter.empty
        if default is not inspect.Parameter.empty and _serialization.is_absent(job.payload, job.content_type):
            return default
        if self._payload_type is None:
            self.resolve()
        try:
            return _serialization.read(job.payload, self._payload_type, job.content_type)
        except UnreadableValue as error:
            if default is not inspect.Parameter.empty:
                return default
            raise Failed(f"cannot decode the payload: {error}") from None


def result_type(call: Callable[..., Any]) -> Any:
    """Returns the declared result type of a job's function, or `Any` if it has none or the job continues as a workflow."""
    function = inspect.unwrap(call)
    annotation: Any = Any
    with contextlib.suppress(ValueError):  # A built-in function may have no signature.
        annotation = inspect.signature(function).return_annotation
    if isinstance(annotation, str):
        # Only this annotation is resolved, because those of the parameters may name types that exist only for type checkers.
        holder = types.SimpleNamespace(__annotations__={"return": annotation})
        try:
            annotation = typing.get_type_hints(holder, getattr(function, "__globals__", {}), include_extras=True)["return"]
        except Exception as error:
            raise TypeError(f"cannot resolve the return type of {_name(call)}: {error}; pass returns=... to result()") from None
    return Any if annotation is inspect.Signature.empty or Steps in (annotation, *typing.get_args(annotation)) else annotation


def success_outcome(value: Any, bytes_max: int) -> dict[str, Any]:
    """Returns the outcome of a function that returned `value`. Raises `Failed` if the result cannot be sent."""
    try:
        result = _serialization.write_result(value)
    except UnreadableValue as error:
        raise Failed(f"cannot encode the result: {error}") from None
    if len(result) > bytes_max:
        raise Failed(f"the result has {len(result)} bytes; at most {bytes_max} are allowed")
    return {"action": "EXECUTE_SUCCESS", **_serialization.encode_field("result", result)}


def failure_outcome(error: BaseException, bytes_max: int) -> dict[str, Any]:
    """Returns the outcome of a function that raised. Never raises, because an attempt without a result would hang."""
    try:
        return _describe(error, bytes_max)
    except Exception as problem:
        text = f"the job raised an invalid {type(error).__name__}: {traceback.format_exception_only(type(problem), problem)[-1]}"
        return _error_outcome("EXECUTE_EXCEPTION", truncate_middle(text.strip(), bytes_max))


def _describe(error: BaseException, bytes_max: int) -> dict[str, Any]:
    if isinstance(error, Failed):
        return _error_outcome("EXECUTE_FAILED", truncate_middle(str(error), bytes_max))
    if isinstance(error, Later):
        after = {} if error.after is None else {"retry_after": format_duration(error.after)}
        return {**_error_outcome("EXECUTE_LATER", truncate_middle(str(error), bytes_max)), **after}
    # The summary comes before the traceback, because job lists show only the first line.
    summary = "".join(traceback.format_exception_only(type(error), error)).strip()
    frame = error.__traceback__
    while frame and frame.tb_frame.f_code.co_filename.startswith(_PACKAGE_DIR):
        frame = frame.tb_next
    trace = "".join(traceback.format_exception(type(error), error, frame)).strip() if frame else ""
    return _error_outcome("EXECUTE_EXCEPTION", truncate_middle(f"{summary}\n{trace}".strip(), bytes_max))


def _error_outcome(action: str, error: str) -> dict[str, Any]:
    return {"action": action, "error": error}


def _positional_parameters(call: Callable[..., Any]) -> list[inspect.Parameter]:
    """Returns the positional parameters. A built-in function without a signature is assumed to take a payload."""
    positional = (inspect.Parameter.POSITIONAL_ONLY, inspect.Parameter.POSITIONAL_OR_KEYWORD)
    try:
        return [item for item in inspect.signature(call).parameters.values() if item.kind in positional]
    except ValueError:
        return [inspect.Parameter("payload", positional[0])]


def _is_context(parameter: inspect.Parameter) -> bool:
    annotation = parameter.annotation
    if annotation is inspect.Parameter.empty:
        return parameter.name in _CONTEXT_NAMES
    if isinstance(annotation, str):
        return annotation.strip("'\"").rpartition(".")[2] == JobContext.__name__
    return annotation is JobContext


def _name(call: Callable[..., Any]) -> str:
    return getattr(call, "__qualname__", repr(call))
