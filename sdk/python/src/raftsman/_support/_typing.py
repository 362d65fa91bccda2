"""Type variables for the typed API. Their defaults exist only for type checkers, because Python 3.9 does not support them."""

from __future__ import annotations

import types
from collections.abc import Coroutine
from typing import TYPE_CHECKING, Any, Union

from ..steps import Steps

__all__ = ["AsyncReturns", "Generic", "Handle", "Payload", "Plain", "Result", "Returns", "Typed", "Value"]

if TYPE_CHECKING:
    from typing import Generic

    from typing_extensions import TypeVar

    from ..client import JobHandle

    #: The declared result type of a job.
    Result = TypeVar("Result", covariant=True, default=Any)
    Value = TypeVar("Value", default=Any)
    #: `Literal[True]` for a client with `typed_results=True`.
    Typed = TypeVar("Typed", bound=bool, covariant=True, default=bool)
    Handle = TypeVar("Handle", covariant=True, default=JobHandle)
else:
    from typing import TypeVar

    Result, Value, Typed, Handle = (TypeVar(name) for name in ("Result", "Value", "Typed", "Handle"))

    class _Subscriptable:
        """Unlike `typing.Generic`, it accepts fewer type arguments than there are parameters."""

        __class_getitem__ = classmethod(types.GenericAlias)

    Generic = _Subscriptable

Payload = TypeVar("Payload")
#: A result type that is the same whether or not the JSON is converted to it.
Plain = TypeVar("Plain", bound=Union[str, int, float, bool, None])
#: The return types of job functions with the result `Value`. Returned steps have no known result. mypy cannot infer `Value`
#: from the union of the two, so each needs its own overloads.
Returns = Union[Steps, Value]
AsyncReturns = Coroutine[Any, Any, Union[Steps, Value]]
