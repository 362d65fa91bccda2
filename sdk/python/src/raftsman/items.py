"""The values that pass between the steps of a workflow: items that a job emits, and the inputs that it reads."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Any, TypeVar, overload

from ._encoding import _serialization
from .errors import UnreadableValue

T = TypeVar("T")

#: A truncated result nearly fills the limit, and has the marker at its end or near its middle.
_RESULT_BYTES_MAX, _TOLERANCE_BYTES, _TRUNCATION_MARKER = 64 << 10, 64, b" bytes cut ...]"


@dataclass(frozen=True)
class Item:
    """An item with a key of at most 256 bytes, which names its child and selects the TaskTracker of a sticky step."""

    payload: Any
    key: str = ""


@dataclass(frozen=True)
class Input:
    """The outcome of one child of a preceding step. `key` is the key of its item, or the TaskTracker of a broadcast."""

    step: str
    index: int
    key: str
    state: str
    result_bytes: bytes = field(repr=False)
    error: str

    @property
    def succeeded(self) -> bool:
        """Whether the child succeeded."""
        return self.state == "SUCCEEDED"

    @property
    def truncated(self) -> bool:
        """Whether a part of the result was removed, because it exceeded 64 KiB."""
        data, middle = self.result_bytes, _RESULT_BYTES_MAX // 2
        return len(data) >= _RESULT_BYTES_MAX - _TOLERANCE_BYTES and (
            data.endswith(_TRUNCATION_MARKER) or _TRUNCATION_MARKER in data[middle - _TOLERANCE_BYTES : middle + _TOLERANCE_BYTES]
        )

    @overload
    def result(self) -> Any: ...
    @overload
    def result(self, returns: type[T]) -> T: ...
    def result(self, returns: Any = Any) -> Any:
        """Returns the child's result, converted to the type `returns`. Raises `UnreadableValue` if it is missing or truncated."""
        child = f"child {self.index} of step {self.step}"
        if not self.succeeded:
            raise UnreadableValue(f"{child} ended as {self.state} and has no result; check `succeeded` first")
        if self.truncated:
            raise UnreadableValue(f"the result of {child} was truncated to 64 KiB; return a reference to the data instead")
        try:
            return _serialization.read(self.result_bytes, returns)
        except UnreadableValue as error:
            raise UnreadableValue(f"cannot decode the result of {child}: {error}") from None

    @staticmethod
    def of(data: dict[str, Any]) -> Input:
        """Parses an `Input` of the HTTP API."""
        return Input(
            step=data.get("step", ""),
            index=data.get("index", 0),
            key=data.get("key", ""),
            state=data.get("state", ""),
            result_bytes=_serialization.decode_field(data, "result"),
            error=data.get("error", ""),
        )
