"""Keeps the released names of renamed keyword arguments working."""

from __future__ import annotations

import functools
from typing import Any, Callable, TypeVar

T = TypeVar("T")


def keyword_aliases(**aliases: str) -> Callable[[Callable[..., T]], Callable[..., T]]:
    """Makes a function accept old keywords, given as `old="new"`, without a warning.

    Apply it as `@_aliases.keyword_aliases(...)`: pdoc hides decorators that start with an underscore, so the old keywords stay
    out of the API reference. The decorator erases the parameter types, so declare an overload for each spelling where they
    matter.
    """

    def decorate(function: Callable[..., T]) -> Callable[..., T]:
        @functools.wraps(function)
        def call(*args: Any, **kwargs: Any) -> T:
            for old, new in aliases.items():
                if old in kwargs:
                    if new in kwargs:
                        raise TypeError(f"{function.__qualname__}() got both {new} and its alias {old}; pass only {new}")
                    kwargs[new] = kwargs.pop(old)
            return function(*args, **kwargs)

        return call

    return decorate
