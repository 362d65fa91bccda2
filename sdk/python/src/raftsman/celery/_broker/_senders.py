"""Lends connections to the threads that send tasks.

A thread holds its connection until the task is committed, so Celery's pool of ten would limit how many tasks share a request.
That pool keeps its size, because kombu has one limit for all brokers of a process.
"""

from __future__ import annotations

import contextlib
import weakref
from collections.abc import Iterator
from typing import Any

from celery import Celery

from .._apps import is_raftsman_url
from .._caller import publish_timeout
from .._internals import Producer

#: A connection has no socket, but each new one checks the token with a request. Further threads use Celery's pool.
_CONNECTIONS_MAX = 64

#: A stack for each of Celery's pools, so that they are replaced together. `None` is a connection that was not needed yet.
_idle: weakref.WeakKeyDictionary[Any, list[Any]] = weakref.WeakKeyDictionary()


@contextlib.contextmanager
def sending_task(app: Celery, options: dict[str, Any]) -> Iterator[None]:
    """Applies the option `retry`, and sets `producer` if the caller has left it open, as `delay` does."""
    with publish_timeout(app, options.get("retry")), contextlib.ExitStack() as stack:
        is_open = "producer" in options and not any(map(options.get, ("producer", "publisher", "connection")))
        if is_open and is_raftsman_url(app.conf.broker_write_url):
            options["producer"] = _borrow_producer(app, stack)
        yield


def _borrow_producer(app: Celery, stack: contextlib.ExitStack) -> Producer | None:
    idle = _idle.setdefault(app.producer_pool, [None] * _CONNECTIONS_MAX)
    try:
        connection = idle.pop() or app.connection_for_write()
    except IndexError:
        return None
    stack.callback(idle.append, connection)
    return Producer(connection, auto_declare=False)
