"""Logs a warning about a class or a function only once, because every job of a kind would repeat it.

While a secret payload is converted, a warning leaves out its `Quoted` arguments.
"""

from __future__ import annotations

import contextlib
import contextvars
import logging
import weakref
from collections.abc import Iterator

logger = logging.getLogger("raftsman")

_logged: weakref.WeakKeyDictionary[object, set[str]] = weakref.WeakKeyDictionary()
_is_secret = contextvars.ContextVar("raftsman_is_payload_secret", default=False)


class Quoted(str):
    """Text that may hold a part of a payload, such as an error, or a path with the keys of a dict."""

    def shown(self) -> str:
        return "(hidden, because the payload is secret)" if _is_secret.get() else str(self)


@contextlib.contextmanager
def secret_payload() -> Iterator[None]:
    """Marks the payload that the block converts as secret."""
    token = _is_secret.set(True)
    try:
        yield
    finally:
        _is_secret.reset(token)


def warn_once(subject: object, message: str, *arguments: object) -> None:
    """Logs a warning unless the same `message`, with any arguments, was already logged about `subject`."""
    messages = _logged.setdefault(subject, set())
    if message not in messages:
        messages.add(message)
        logger.warning(message, *(item.shown() if isinstance(item, Quoted) else item for item in arguments))
