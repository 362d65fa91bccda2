"""Feature levels. During an upgrade, a JobTracker may forward a request to an older leader, which ignores newer fields."""

from __future__ import annotations

from typing import Any, Callable

from ._transport import path
from .errors import Conflict, NotAllowed

#: The feature level that introduced gates, debouncing, calendars, start and end times, and spread.
GATES_LEVEL = 10
#: The top-level fields of a job that require that level.
GATE_FIELDS = ("gate", "debounce", "start_time", "end_time", "spread")


def uses_gate_fields(job: dict[str, Any]) -> bool:
    """Returns whether an encoded job or step, or a step nested in it, requires `GATES_LEVEL`."""
    cron = job.get("cron", {})
    is_used = any(job.get(name) for name in GATE_FIELDS) or "calendar" in cron or "shift" in cron
    return is_used or any(map(uses_gate_fields, job.get("steps", ())))


def read_level(request: Callable[[str, str, dict[str, Any] | None], Any]) -> int:
    """Returns the cluster's feature level. Raises `NotAllowed` if the token can neither read the cluster nor submit."""
    try:
        response = request("GET", path("cluster"), None)
    except NotAllowed:
        # A scoped token may not read the cluster, but it learns the level when it opens a client session.
        response = request("POST", path("clients"), {"identity": "python-sdk"})
    return int(response.get("feature_level", 0))


def level_error(feature: str) -> Conflict:
    """Returns the error for a feature that the cluster does not support yet."""
    fix = "upgrade all JobTrackers, then run `raftsman cluster finish-upgrade`"
    return Conflict(f"the cluster's feature level is too low for {feature}; {fix}", reason="NODE_BEHIND")
