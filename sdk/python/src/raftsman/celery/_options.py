"""The options of `install`."""

from __future__ import annotations

import weakref
from typing import NamedTuple

from celery import Celery


class Options(NamedTuple):
    """`install` describes each."""

    publish_signals: bool = False
    hide_arguments: bool = False
    large_messages: bool = False
    capture_logs: bool = False
    fail_on_throws: bool = False
    gates: bool = False


_NONE = Options()
_by_app: weakref.WeakKeyDictionary[Celery, Options] = weakref.WeakKeyDictionary()


def options_of(app: Celery) -> Options:
    """An application that was not installed has none."""
    return _by_app.get(app, _NONE)


def add_options(app: Celery, options: Options) -> None:
    """An option stays on, so that a further call of `install` cannot expose hidden arguments."""
    _by_app[app] = Options(*map(any, zip(options_of(app), options)))
