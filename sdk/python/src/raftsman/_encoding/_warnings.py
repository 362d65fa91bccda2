"""Logs a warning about a class or a function only once, because every job of a kind would repeat it."""

from __future__ import annotations

import logging
import weakref

logger = logging.getLogger("raftsman")

_logged: weakref.WeakKeyDictionary[object, set[str]] = weakref.WeakKeyDictionary()


def warn_once(subject: object, message: str, *arguments: object) -> None:
    """Logs a warning unless the same `message`, with any arguments, was already logged about `subject`."""
    messages = _logged.setdefault(subject, set())
    if message not in messages:
        messages.add(message)
        logger.warning(message, *arguments)
