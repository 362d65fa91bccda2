"""The cluster's limits for a job, for the cases in which the cluster cannot report them to the caller.

It never rejects a job that the cluster accepts. It leaves out steps, cron expressions and the cluster's state.
"""

import re
from collections.abc import Callable, Iterator
from typing import Any

from .._encoding._serialization import decode_field
from .._encoding._time_format import duration_ms
from ..errors import Rejected

#: Returns the problem of a value that is set.
type _Rule = Callable[[Any], str | None]

_PAYLOAD_BYTES_MAX, _PARAMS_MAX, _PARAMS_BYTES_MAX, _TAGS_MAX = 1 << 20, 128, 64 << 10, 16
_TEN_YEARS = "3660d"
_CONTROL = re.compile(r"[\x00-\x1f\x7f-\x9f]")
_BUILT_IN_KINDS = ("sh", "raftsman.http")
_SCHEDULES = ("trigger_time", "trigger_delay", "cron", "repeat")


def problems(job: dict[str, Any]) -> dict[str, str]:
    """Returns the problem of each invalid field of an encoded job, by the cluster's name for the field."""
    found = {path: text for path, rule in _RULES.items() if (value := _at(job, path)) is not None and (text := rule(value))}
    return {**dict(_collections(job)), **dict(_combinations(job)), **found}


def invalid(fields: dict[str, str], prefix: str = "") -> Rejected:
    """Returns the error for these problems."""
    message = "; ".join(f"{name} {problem}" for name, problem in fields.items())
    return Rejected(prefix + message, reason="INVALID_ARGUMENT", fields=fields)


def _text(limit: int, unit: str = "characters", *, printable: bool = True) -> _Rule:
    def check(value: Any) -> str | None:
        if not isinstance(value, str):
            return f"has the type {type(value).__name__}; use a string"
        if printable and (control := _CONTROL.search(value)):
            return f"contains {control[0]!r}; only printable characters are allowed"
        return _at_most(_size(value) if unit == "bytes" else len(value), limit, unit)

    return check


def _count(limit: int) -> _Rule:
    def check(value: Any) -> str | None:
        return f"is {value}; must be between 0 and {limit}" if isinstance(value, int) and not 0 <= value <= limit else None

    return check


def _duration(least: str, most: str | None = _TEN_YEARS) -> _Rule:
    def check(value: Any) -> str | None:
        if duration_ms(value) is None:
            return f"is {value!r}; use a duration of zero or more, such as 250ms, 10s or 1h30m"
        is_outside = _is_shorter(value, least) or _is_shorter(most, value)
        return f"is {value}; must be between {least} and {most}" if is_outside else None

    return check


_NAME = _text(64)
_RULES: dict[str, _Rule] = {
    "task_id": _text(256),
    **dict.fromkeys(("node_group", "kind", "content_type", "owner", "submit_node_group", "failure_handler", "gate.name"), _NAME),
    "gate.key": _text(256, "bytes"),
    **dict.fromkeys(("description", "trace.traceparent", "trace.tracestate"), _text(1024, "bytes", printable=False)),
    "retry.retries_max": _count(10_000),
    "retry.fixed": _duration("0s", "30d"),
    "retry.exponential.initial": _duration("1ms", None),
    "retry.exponential.max": _duration("0s", "30d"),
    "retry.exponential.jitter_percent": _count(100),
    "reclaims_max": _count(1000),
    "trigger_delay": _duration("0s", None),
    "misfire_after": _duration("0s"),
    "spread": _duration("1ms", "24h"),
    **dict.fromkeys(
        ("run_timeout", "start_deadline", "repeat.interval", "debounce.delay", "debounce.max_wait"), _duration("1ms")
    ),
    **dict.fromkeys(("notify.running_longer_than", "notify.no_success_for", "notify.finish_within"), _duration("1ms")),
}


def _collections(job: dict[str, Any]) -> Iterator[tuple[str, str]]:
    if problem := _at_most(len(decode_field(job, "payload")), _PAYLOAD_BYTES_MAX, "bytes"):
        yield "payload", problem
    params: list[tuple[str, str]] = []  # Secret params count towards the same limits.
    for name in ("params", "secret_params"):
        given = job.get(name) or {}
        if isinstance(given, dict) and all(isinstance(value, str) for value in given.values()):
            params += given.items()
        else:
            yield name, "must be a dict with only strings as values"
    size = sum(_size(f"{name}{value}") for name, value in params)
    if problem := _at_most(len(params), _PARAMS_MAX, "entries") or _at_most(size, _PARAMS_BYTES_MAX, "bytes"):
        yield "params", problem
    tags = job.get("tags") or ()
    if not isinstance(tags, (list, tuple)):
        yield "tags", "must be a list of strings"
    elif bad := [(f"tags[{index}]", text) for index, tag in enumerate(tags) if (text := _NAME(tag) or (not tag and "is empty"))]:
        yield bad[0]
    elif problem := _at_most(len(set(tags)), _TAGS_MAX, "entries"):
        yield "tags", problem


def _combinations(job: dict[str, Any]) -> Iterator[tuple[str, str]]:
    is_debounced, retries = "debounce" in job, _at(job, "retry.retries_max")
    required = {"task_id": True, "node_group": True, "kind": not job.get("steps")}
    for path, is_required in {**required, "gate.name": job.get("gate"), "debounce.delay": is_debounced}.items():
        if is_required and _at(job, path) in (None, ""):
            yield path, "is required and cannot be empty"
    for path, least in (("debounce.max_wait", "debounce.delay"), ("retry.exponential.max", "retry.exponential.initial")):
        if _is_shorter(_at(job, path), _at(job, least)):
            yield path, f"is {_at(job, path)}; must be at least {least} ({_at(job, least)})"
    if is_debounced and any(map(job.get, _SCHEDULES)):
        yield "debounce", "applies only to real-time jobs; remove it or the schedule"
    if is_debounced and job.get("on_conflict") in ("IGNORE", "REJECT"):
        yield "on_conflict", f"is {job['on_conflict']}, but debounce replaces the waiting job; remove it"
    if job.get("at_most_once") and isinstance(retries, int) and retries > 0:
        yield "at_most_once", "cannot be combined with retries; remove it, or set max_retries to 0"
    if (handler := job.get("failure_handler")) and handler in (job.get("kind"), *_BUILT_IN_KINDS):
        yield "failure_handler", f"is {handler}, which would execute the job's payload; name the kind of a separate function"


def _at(value: Any, path: str) -> Any:
    for name in path.split("."):
        value = value.get(name) if isinstance(value, dict) else None
    return value


def _at_most(count: int, limit: int, unit: str) -> str | None:
    return f"has {count} {unit}; at most {limit} are allowed" if count > limit else None


def _size(text: str) -> int:
    return len(text.encode(errors="replace"))


def _is_shorter(one: object, other: object) -> bool:
    first, second = duration_ms(one), duration_ms(other)
    return first is not None and second is not None and first < second
