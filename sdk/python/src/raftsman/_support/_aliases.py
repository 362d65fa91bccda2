"""Keeps the released names and defaults of keyword arguments."""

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


def none_if_omitted(*names: str) -> Callable[[Callable[..., T]], Callable[..., T]]:
    """Passes None for these keywords if the caller omits them, so that the function can tell a default from an explicit value.

    The signature keeps the defaults that a release has published.
    """

    def decorate(function: Callable[..., T]) -> Callable[..., T]:
        @functools.wraps(function)
        def call(*args: Any, **kwargs: Any) -> T:
            return function(*args, **{**dict.fromkeys(names), **kwargs})

        return call

    return decorate
