"""Feature levels. During an upgrade, a JobTracker may forward a request to an older leader, which ignores newer fields."""

from __future__ import annotations

from typing import Any, NamedTuple

from ..errors import Conflict, NotAllowed
from ._operation import Operation, get
from ._request import Request
from ._transport import path

#: The feature level that introduced run overrides.
_OVERRIDES_LEVEL = 8
#: The feature level that introduced workflows and routing, and the fields of a job that require it.
_WORKFLOWS_LEVEL = 9
_WORKFLOW_FIELDS = ("steps", "shards", "auto_shards", "broadcast", "parallel", "tolerate", "labels", "sticky_key", "may_spawn")
#: The feature level that introduced gates, debouncing, calendars, start and end times, and spread.
GATES_LEVEL = 10
#: The top-level fields of a job that require that level.
GATE_FIELDS = ("gate", "debounce", "start_time", "end_time", "spread")
#: The feature level that introduced on-demand jobs, step options and stopping with cleanup.
COMPOSITION_LEVEL = 13
_COMPOSITION_FIELDS = ("on_demand", "only_if", "optional", "secrets")
#: The feature level that introduced named approvers and `notify_finish_within`.
HEALTH_LEVEL = 15
#: The feature level that introduced checkpoints, signals, at most once and fixed delays.
CHECKPOINTS_LEVEL = 16
#: The feature level that introduced dry runs.
PLANS_LEVEL = 17
#: The feature level that introduced jobs that call URLs, `count_runs` and `notify_report_on`.
URL_JOBS_LEVEL = 18
#: The feature level of release 0.1.3, which introduced secret payloads, breakers, log cursors and `cancel_waiting`.
V0_1_3_LEVEL = 19
#: The reasons with which a JobTracker rejects a call that it, or its cluster, is too old for.
UNSUPPORTED_REASONS = ("PATH_UNKNOWN", "NODE_BEHIND")
UPGRADE_ADVICE = "upgrade all JobTrackers, then run `raftsman cluster finish-upgrade`"
#: Most jobs have only these fields, which every level supports.
_PLAIN_FIELDS = frozenset(
    ("kind", "node_group", "task_id", "payload", "payload_base64", "content_type", "params", "priority", "retry", "trace")
)
#: The features of each level, for error messages.
_FEATURES = {
    V0_1_3_LEVEL: "close_failures, secret_payload, breakers and schedules.put",
    URL_JOBS_LEVEL: "jobs that call a URL, count_runs and notify_report_on",
    CHECKPOINTS_LEVEL: "at_most_once, fixed_delay, signal steps and from_start",
    HEALTH_LEVEL: "approvers and notify_finish_within",
    COMPOSITION_LEVEL: "on-demand jobs, step options and stopping with cleanup",
    GATES_LEVEL: "gates, debounce, calendars, start and end times, and spread",
    _WORKFLOWS_LEVEL: "workflows and routing",
}


class RequiredLevel(NamedTuple):
    """A level that the cluster is not yet known to have."""

    cluster: FeatureLevel
    level: int

    def check(self) -> Operation[None]:
        """Raises `Conflict` if the cluster's level is lower."""
        return self.cluster._require(self.level)


class FeatureLevel:
    """What a client knows about the cluster's level. Its operations raise `Conflict` if the level is too low."""

    def __init__(self) -> None:
        self._known = 0

    def require_for(self, job: dict[str, Any]) -> Operation[None]:
        """Requires the level for the fields of an encoded job."""
        return self._require(_level_of(job))

    def unconfirmed_for(self, *jobs: dict[str, Any]) -> RequiredLevel | None:
        """Returns the level that encoded jobs require, unless the cluster is known to have it."""
        level = max(map(_level_of, jobs))
        return RequiredLevel(self, level) if level > self._known else None

    def require_checkpoints(self) -> Operation[None]:
        """An older leader would start an at-most-once job twice, and would not wait for a signal."""
        return self._require(CHECKPOINTS_LEVEL)

    def require_composition(self) -> Operation[None]:
        """An older leader would run an on-demand job at once, and a step regardless of its condition."""
        return self._require(COMPOSITION_LEVEL)

    def require_gates(self) -> Operation[None]:
        """An older leader would run the job without its gate."""
        return self._require(GATES_LEVEL)

    def require_workflows(self) -> Operation[None]:
        """An older leader would store a workflow as a plain job."""
        return self._require(_WORKFLOWS_LEVEL)

    def require_v0_1_3(self, feature: str) -> Operation[None]:
        """An older leader would ignore the request's field for `feature`."""
        if not (yield from self.has(V0_1_3_LEVEL)):
            raise level_error(feature)

    def require_overrides(self) -> Operation[None]:
        """An older leader would ignore the overrides of a trigger."""
        try:
            level = (yield get("cluster")).get("feature_level", 0)
        except NotAllowed:
            # A scoped token may not read the level. An older JobTracker still rejects the unknown field.
            return
        if level < _OVERRIDES_LEVEL:
            raise level_error("run overrides")

    def has(self, level: int) -> Operation[bool]:
        """The level never decreases, so it is read again only while it is too low."""
        if self._known < level:
            current = yield from read_level()
            self._known = max(self._known, current)
        return self._known >= level

    def _require(self, level: int) -> Operation[None]:
        if not (yield from self.has(level)):
            raise level_error(_FEATURES[level])


def _level_of(job: dict[str, Any]) -> int:
    if _PLAIN_FIELDS.issuperset(job):
        return URL_JOBS_LEVEL if calls_url(job) else 0
    if uses_v0_1_3_fields(job) or job.get("on_conflict") == "CONTINUE":  # An older cluster drops a cron job's waiting run.
        return V0_1_3_LEVEL
    if calls_url(job):
        return URL_JOBS_LEVEL
    if job.get("notify", {}).get("report_on") not in (None, "NEVER") or "count_runs" in job.get("repeat", ()):
        return URL_JOBS_LEVEL
    if uses_checkpoint_fields(job):
        return CHECKPOINTS_LEVEL
    if uses_health_fields(job):
        return HEALTH_LEVEL
    if uses_composition_fields(job):
        return COMPOSITION_LEVEL
    if uses_gate_fields(job):
        return GATES_LEVEL
    return 0 if job.keys().isdisjoint(_WORKFLOW_FIELDS) else _WORKFLOWS_LEVEL


def uses_v0_1_3_fields(job: dict[str, Any]) -> bool:
    """Returns whether an encoded job requires `V0_1_3_LEVEL`."""
    return "secret_payload" in job or "close_failures" in job or declares_breaker(job)


def declares_breaker(job: dict[str, Any]) -> bool:
    """Returns whether an encoded job or step, or a step nested in it, declares a gate with a breaker."""
    return "breaker" in ((job.get("gate") or {}).get("limits") or ()) or any(map(declares_breaker, job.get("steps", ())))


def calls_url(job: dict[str, Any]) -> bool:
    """Returns whether an encoded job or step, or a step nested in it, calls a URL. An older leader gives it to any worker."""
    return job.get("kind") == "raftsman.http" or ("steps" in job and any(map(calls_url, job["steps"])))


def uses_checkpoint_fields(job: dict[str, Any]) -> bool:
    """Returns whether an encoded job or step, or a step nested in it, requires `CHECKPOINTS_LEVEL`."""
    is_used = "at_most_once" in job or "signal" in job or "fixed_delay" in job.get("repeat", ())
    return is_used or ("steps" in job and any(map(uses_checkpoint_fields, job["steps"])))


def uses_health_fields(job: dict[str, Any]) -> bool:
    """Returns whether an encoded job or step, or a step nested in it, requires `HEALTH_LEVEL`."""
    is_used = "approvers" in job or job.get("notify", {}).get("finish_within") is not None
    return is_used or any(map(uses_health_fields, job.get("steps", ())))


def uses_composition_fields(job: dict[str, Any]) -> bool:
    """Returns whether an encoded job or step, or a step nested in it, requires `COMPOSITION_LEVEL`."""
    return not job.keys().isdisjoint(_COMPOSITION_FIELDS) or any(map(uses_composition_fields, job.get("steps", ())))


def uses_gate_fields(job: dict[str, Any]) -> bool:
    """Returns whether an encoded job or step, or a step nested in it, requires `GATES_LEVEL`."""
    cron = job.get("cron", {})
    is_used = any(map(job.get, GATE_FIELDS)) or "calendar" in cron or "shift" in cron
    return is_used or any(map(uses_gate_fields, job.get("steps", ())))


def read_level() -> Operation[int]:
    """Returns the cluster's feature level. Raises `NotAllowed` if the token can neither read the cluster nor submit."""
    try:
        response = yield get("cluster")
    except NotAllowed:
        # A scoped token may not read the cluster, but it learns the level when it opens a client session.
        response = yield Request("POST", path("clients"), {"identity": "python-sdk"})
    return int(response.get("feature_level", 0))


def level_error(feature: str) -> Conflict:
    """Returns the error for a feature that the cluster does not support yet."""
    return Conflict(f"the cluster's feature level is too low for {feature}; {UPGRADE_ADVICE}", reason="NODE_BEHIND")
