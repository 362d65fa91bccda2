"""How a function of the user becomes a job: what it is given, and what its end means."""

from __future__ import annotations

import inspect
import traceback
import typing
from pathlib import Path
from typing import Any, Callable

from . import _values
from ._journal import excerpt
from ._spans import span
from .context import Failed, JobContext, Later
from .errors import UnreadableValue

_OURS = str(Path(__file__).parent)
_CONTEXT_NAMES = ("ctx", "context")


class Function:
    """A function with what it takes: a `JobContext`, the payload, both or nothing, by type and name."""

    def __init__(self, call: Callable[..., Any], kind: str | None, interrupt: bool) -> None:
        self.call, self.kind, self.interrupt = call, kind, interrupt
        made = getattr(call, "__call__", None)  # noqa: B004 (an object may be called too)
        self.is_async = inspect.iscoroutinefunction(call) or inspect.iscoroutinefunction(made)
        parameters = _parameters(call)
        self._wants = ["context" if _is_context(one) else "payload" for one in parameters]
        payloads = [one for one, wanted in zip(parameters, self._wants) if wanted == "payload"]
        if len(payloads) > 1 and payloads[1].default is inspect.Parameter.empty:
            names = " and ".join(one.name for one in payloads)
            raise TypeError(f"{_name(call)} has {names}, and a job has one payload: make them fields of a dataclass")
        self._payload = payloads[0] if payloads else None
        if len(payloads) > 1:
            self._wants = self._wants[: parameters.index(payloads[1])]
        self._type: Any = None

    def arguments(self, job: JobContext) -> list[Any]:
        """Raises `Failed` for a payload that is none of its type: it will not be one tomorrow either."""
        return [job if wanted == "context" else self._read(job) for wanted in self._wants]

    def resolve(self) -> None:
        """Reads the type of the payload, which may be written down behind the function."""
        if self._payload is None:
            return
        annotation = self._payload.annotation
        if isinstance(annotation, str):
            try:
                annotation = typing.get_type_hints(inspect.unwrap(self.call), include_extras=True)[self._payload.name]
            except Exception as error:
                raise TypeError(f"the type of {self._payload.name} of {_name(self.call)} cannot be read: {error}") from None
        self._type = Any if annotation is inspect.Parameter.empty else annotation

    def _read(self, job: JobContext) -> Any:
        default = self._payload.default if self._payload and not job.payload else inspect.Parameter.empty
        if default is not inspect.Parameter.empty and _values.is_absent(job.payload, job.content_type):
            return default
        if self._type is None:
            self.resolve()
        try:
            return _values.read(job.payload, self._type, job.content_type)
        except UnreadableValue as error:
            if default is not inspect.Parameter.empty:
                return default
            raise Failed(f"the payload cannot be read: {error}") from None


def succeeded(value: Any, bytes_max: int) -> dict[str, Any]:
    """What is told of a function that returned."""
    try:
        result = _values.write_result(value)
    except UnreadableValue as error:
        return _ended("EXECUTE_FAILED", f"the result cannot be told: {error}")
    if len(result) > bytes_max:
        return _ended("EXECUTE_FAILED", f"the result has {len(result)} bytes; at most {bytes_max}")
    return {"action": "EXECUTE_SUCCESS", **_values.show("result", result)}


def failed(error: BaseException, bytes_max: int) -> dict[str, Any]:
    """The result of a function that raised. This never raises, because an attempt without a result would hang."""
    try:
        return _describe(error, bytes_max)
    except Exception as problem:
        text = f"the job raised an invalid {type(error).__name__}: {traceback.format_exception_only(type(problem), problem)[-1]}"
        return _ended("EXECUTE_EXCEPTION", excerpt(text.strip(), bytes_max))


def _describe(error: BaseException, bytes_max: int) -> dict[str, Any]:
    if isinstance(error, Failed):
        return _ended("EXECUTE_FAILED", excerpt(str(error), bytes_max))
    if isinstance(error, Later):
        after = {} if error.after is None else {"retry_after": span(error.after)}
        return {**_ended("EXECUTE_LATER", excerpt(str(error), bytes_max)), **after}
    # What went wrong stands first, since lists show one line.
    summary = "".join(traceback.format_exception_only(type(error), error)).strip()
    place = error.__traceback__
    while place and place.tb_frame.f_code.co_filename.startswith(_OURS):
        place = place.tb_next
    whole = "".join(traceback.format_exception(type(error), error, place)).strip() if place else ""
    return _ended("EXECUTE_EXCEPTION", excerpt(f"{summary}\n{whole}".strip(), bytes_max))


def _ended(action: str, error: str) -> dict[str, Any]:
    return {"action": action, "error": error}


def _parameters(call: Callable[..., Any]) -> list[inspect.Parameter]:
    """Those that are given by their place. Some that are built into Python do not tell theirs, and take a payload."""
    usual = (inspect.Parameter.POSITIONAL_ONLY, inspect.Parameter.POSITIONAL_OR_KEYWORD)
    try:
        return [one for one in inspect.signature(call).parameters.values() if one.kind in usual]
    except ValueError:
        return [inspect.Parameter("payload", usual[0])]


def _is_context(parameter: inspect.Parameter) -> bool:
    annotation = parameter.annotation
    if annotation is inspect.Parameter.empty:
        return parameter.name in _CONTEXT_NAMES
    if isinstance(annotation, str):
        return annotation.strip("'\"").rpartition(".")[2] == JobContext.__name__
    return annotation is JobContext


def _name(call: Callable[..., Any]) -> str:
    return getattr(call, "__qualname__", repr(call))
