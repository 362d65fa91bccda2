"""Warns about handlers whose node group no worker of this process serves. Their jobs would otherwise wait without a hint."""

from __future__ import annotations

import logging
import threading
import weakref
from collections.abc import Iterable
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from ..tasktracker import TaskTracker

logger = logging.getLogger("raftsman")

#: How long, in seconds, an application has after one worker has connected to start its other workers.
START_ALLOWANCE = 2.0

_lock = threading.Lock()
_trackers: weakref.WeakSet[TaskTracker] = weakref.WeakSet()
_served: set[str] = set()
#: Pairs of a node group and a kind: those that a framework has declared without a tracker, and those that were reported.
_declared: set[tuple[str, str]] = set()
_reported: set[tuple[str, str]] = set()


def add_tracker(tracker: TaskTracker) -> None:
    """Records a tracker whose handlers need a worker."""
    with _lock:
        _trackers.add(tracker)


def add_handler(node_group: str, kind: str) -> None:
    """Records a handler whose node group may have no tracker."""
    with _lock:
        _declared.add((node_group, kind))


def mark_served(node_groups: Iterable[str]) -> None:
    """Records the node groups of a worker that is starting."""
    with _lock:
        _served.update(node_groups)


def warn() -> None:
    """Logs each unserved handler once, in one line for each node group."""
    with _lock:
        handlers = _declared | {handler for tracker in _trackers for handler in _handlers_of(tracker)}
        unserved = sorted(handler for handler in handlers - _reported if handler[0] not in _served)
        _reported.update(unserved)
    for node_group in dict.fromkeys(group for group, _ in unserved):
        logger.warning(
            "this process has handlers for %s but does not serve their node group %r; unless another worker does, add the group",
            ", ".join(kind for group, kind in unserved if group == node_group),
            node_group,
        )


def _handlers_of(tracker: TaskTracker) -> list[tuple[str, str]]:
    return [
        (tracker._defaults.get(kind or "", {}).get("node_group", tracker.node_group), kind or "all other kinds")
        for kind in list(tracker._functions)
    ]
