"""The options of a job, and their encoding for the HTTP API."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from datetime import datetime
from typing import TYPE_CHECKING, Any, Literal, TypedDict, Unpack

from ._encoding import _secrecy, _serialization
from ._encoding._time_format import Duration, format_duration, format_timestamp
from ._support import _guesses
from .arguments import BoundJob, is_secret_function, prepare_payload
from .errors import Rejected
from .gates import Gate

if TYPE_CHECKING:
    from .steps import Steps

#: A job kind, a function that is registered with a `TaskTracker`, or such a function with its arguments from `bind`.
Kind = str | Callable[..., Any]
#: A kind that returned steps may use: a kind in the job's node group, a registered function, or `(kind, node_group)`.
SpawnTarget = Kind | tuple[str, str]


class JobOptions(TypedDict, total=False):
    """The settings of a job, other than its kind and payload.

    A duration is a number of seconds, a `timedelta`, or a string such as `"5 min"`.
    """

    node_group: str
    """The node group whose TaskTrackers may run the job. Defaults to the client's node group."""
    task_id: str
    """Your own id of up to 256 characters, unique among the active jobs of its node group. Defaults to a generated id."""
    on_conflict: Literal["IGNORE", "REPLACE", "REJECT"]
    """The behaviour if an active job has the same task id: keep that job (the default), replace it, or fail the call."""
    params: dict[str, str]
    """String parameters. Unlike the payload, they are shown in lists and logs."""
    secret_params: dict[str, Any]
    """Strings or pydantic secrets that only the executing job receives, in `ctx.params`. No reader gets them."""
    secret_payload: bool
    """Whether only the executing job receives the payload. The cluster never returns it to a reader. Steps inherit this.

    A function that takes a pydantic secret has this default. A worker declares the kinds of its secret functions, so the cluster
    also hides the jobs that are submitted by name.
    """
    traceparent: str
    """The W3C trace context. Inside a job, it defaults to that job's; an empty string sends none."""
    tracestate: str
    """The vendor-specific part of the trace context."""
    priority: int
    """Jobs with a smaller number run first. Defaults to 100."""
    content_type: str
    """The payload's media type. Defaults to a media type that is derived from the payload's Python type."""

    at: datetime
    """Runs the job once, no earlier than this time. A naive `datetime` is interpreted as local time."""
    delay: Duration
    """Runs the job once, after this delay."""
    cron: str
    """Runs the job on a cron schedule, such as `0 30 2 * * ?`."""
    time_zone: str
    """The time zone of `cron`, such as `Asia/Shanghai`. Defaults to UTC."""
    dst: Literal["AUTO", "SKIP_SECOND", "SKIP_FIRST", "SHIFT_FIRST", "SHIFT_BOTH"]
    """How `cron` treats local times that a daylight saving time change skips or repeats. Defaults to AUTO."""
    every: Duration
    """Runs the job repeatedly at this interval."""
    first_time: datetime
    """The time of the first run for `every`. Defaults to the time of the submit."""
    count: int
    """The total number of runs for `every`; see `count_runs`. By default, the job repeats indefinitely."""
    count_runs: bool
    """By default, only runs use up `count`. If false, so does an occurrence that gets no run, because of an overlap, a misfire
    or a suspension. If true, each run is also told how many came before it."""
    fixed_delay: bool
    """Whether the interval of `every` is counted from the end of the previous run. Defaults to false: a fixed rate."""
    on_demand: bool
    """Stores the job without a schedule. Each `JobHandle.start_run` starts a run, and runs may overlap."""

    max_retries: int
    """The maximum number of retries after a run's first attempt. Defaults to 0."""
    retry_delay: Duration
    """The delay before a retry. Defaults to 30 seconds, or to 1 second if `retry_delay_max` is set."""
    retry_delay_max: Duration
    """Enables exponential backoff: the delay doubles with each retry, up to this maximum."""
    retry_jitter_percent: int
    """With `retry_delay_max`: the maximum random reduction of each delay, from 0 to 100. Defaults to 20."""
    at_most_once: bool
    """Whether a run whose execution is lost or interrupted becomes DEAD instead of restarting. It excludes retries and waits."""
    reclaims_max: int | None
    """How often a run is executed again after its worker was lost. It can only lower the cluster's limit."""
    failure_handler: str | None
    """The kind of the job that the cluster creates when a run fails. Defaults to the function's `TaskTracker.failure_handler`."""
    run_timeout: Duration
    """The time after which an attempt is asked to stop. By default, there is no limit."""
    start_deadline: Duration
    """A run that has not started this long after its due time is skipped."""
    allow_overlap: bool
    """Whether a scheduled run may start while an earlier run is still active. Defaults to false."""
    misfire: Literal["RUN_ONCE_LATE", "SKIP"] | int
    """The policy for missed scheduled times: run the latest one (the default), skip them all, or run the latest N."""
    misfire_after: Duration
    """How late a scheduled time must be to count as missed. Defaults to 60 seconds."""
    close_failures: Literal["MANUALLY", "ON_SUCCESS"]
    """With `ON_SUCCESS`, the success of a scheduled run closes the failures of earlier ones. Defaults to `MANUALLY`."""

    feedback: str
    """The JobClient node group that receives the result of each run. See `JobClient.listen`."""

    description: str
    """What the job is for, in at most 1,024 bytes."""
    owner: str
    """The person or team that is responsible for the job. Notifications can be routed by owner."""
    tags: Collection[str]
    """At most 16 labels for searching and for routing notifications."""
    notify_on_failure: bool
    """Whether a run that ends as failed or dead notifies. Defaults to true."""
    notify_failures_in_a_row: int
    """How many runs of a periodic job must fail in a row before it notifies. Defaults to 1."""
    notify_on_recovery: bool
    """Whether the end of the job's alarms notifies. Defaults to true."""
    notify_running_longer_than: Duration | None
    """Notifies when an execution runs for longer than this, without stopping it. `None` turns this off."""
    notify_no_success_for: Duration | None
    """Notifies when a periodic job has not succeeded for this long. `None` turns this off."""
    notify_finish_within: Duration | None
    """Notifies when a run has not finished this long after its scheduled time. `None` turns this off."""
    notify_report_on: Literal["NEVER", "SUCCESS", "OUTPUT"]
    """Which runs send the end of their log to the targets that ask for reports. Defaults to `NEVER`."""

    steps: Steps
    """Makes the job a workflow. Passing `Steps` in place of the kind does the same, with the kind `workflow`."""
    shards: int | Literal["auto"]
    """Splits each run into this many child jobs, or into as many as there are eligible TaskTrackers."""
    broadcast: bool
    """Whether each eligible TaskTracker executes one child job."""
    parallel: int
    """The maximum number of active children. Defaults to 1,024."""
    tolerate: int | Literal["all"]
    """How many children may end without success. Defaults to 0."""
    labels: dict[str, str]
    """The labels that a TaskTracker must have to execute the job."""
    sticky_key: str
    """Jobs with the same key and labels run on the same TaskTracker while it is online."""
    may_spawn: Sequence[SpawnTarget]
    """The kinds of the steps that the job may return. Defaults to the list of the registered function."""

    gate: Gate | str | None
    """A `Gate` to declare, or the name of an existing gate. Defaults to the gate of the registered function."""
    gate_key: str
    """The value to which the gate's limits per key apply, such as a customer id. Defaults to the empty key."""
    debounce: Duration
    """Merges submits with the same `task_id`, which is required, into one run that is due this long after the latest."""
    debounce_max_wait: Duration
    """A debounced run is due at most this long after its first submit. Defaults to ten times `debounce`."""
    calendar: str | None
    """The business calendar of `cron`. Occurrences on non-working days are left out, unless `shift` is set."""
    shift: int | None
    """Moves each occurrence to the Nth working day on or after its date, or on or before it if N is negative."""
    start_time: datetime | None
    """A periodic job has no occurrence before this time."""
    end_time: datetime | None
    """A periodic job has no occurrence at or after this time, and ends after its last run."""
    spread: Duration | None
    """Delays every occurrence of a periodic job by a fixed offset below this duration. At most 24 hours."""


class SubmitOptions(JobOptions, total=False):
    """The keyword arguments of `JobClient.submit`: the `JobOptions`, and the idempotency key."""

    request_id: str | None
    """The idempotency key. Submits with the same key within 24 hours create only one job."""


class Job:
    """A job that has not been submitted yet, for use with `JobClient.submit_many`."""

    def __init__(self, kind: Kind | Steps, payload: Any = None, **options: Unpack[JobOptions]) -> None:
        self._bound = kind if isinstance(kind, BoundJob) else None
        if callable(kind):
            kind, payload = prepare_payload(kind, payload, options)
        self.kind, self.payload, self.options = kind, payload, options
        #: The kind as the caller gave it, for error messages. Middleware sees only its name.
        self._given_kind: object = self._bound or kind


def resolve_kind(kind: Kind) -> tuple[str, JobOptions]:
    """Returns the name of the kind. For a registered function, also returns its node group and default options."""
    if isinstance(kind, str):
        return kind, {}
    if isinstance(kind, BoundJob):
        kind = kind.function
    job = getattr(kind, "__raftsman_job__", None)
    if job is None:
        raise Rejected(
            f"{kind!r} is not a job; pass a kind or a function decorated with @tracker.job(...)", reason="INVALID_ARGUMENT"
        )
    name, node_group = job
    options: JobOptions = {"node_group": node_group}
    defaults: JobOptions = getattr(kind, "__raftsman_options__", options)
    options.update(defaults)
    if is_secret_function(kind):
        options["secret_payload"] = True
    return name, options


def merge_options(defaults: JobOptions, options: Mapping[str, Any]) -> JobOptions:
    """@private Returns `options` with `defaults` for the missing ones. Defaults that contradict the options are left out."""
    merged: Any = dict(defaults)
    for alternatives in _ALTERNATIVES if options else ():
        if chosen := [name for name in alternatives if name in options and (name != "on_demand" or options[name])]:
            for name in alternatives.keys() - chosen:
                for dependent in (name, *alternatives[name]):
                    merged.pop(dependent, None)
    if options.get("gate", "") is None:
        merged.pop("gate_key", None)
    if options.get("at_most_once"):
        merged.pop("max_retries", None)
    if "traceparent" in options:
        merged.pop("tracestate", None)
    merged.update(options)
    # Middleware may change these, and must not change the defaults or the caller's objects.
    copied: Any = {name: value.copy() if isinstance(value, (dict, list, set)) else value for name, value in merged.items()}
    result: JobOptions = copied
    return result


#: Groups of options that exclude each other, each with the options that depend on it.
_ALTERNATIVES: tuple[dict[str, tuple[str, ...]], ...] = (
    {
        "at": (),
        "delay": (),
        "cron": ("time_zone", "dst", "calendar", "shift"),
        "every": ("count", "count_runs", "first_time", "fixed_delay"),
        "on_demand": (),
    },
    {"shards": (), "broadcast": ()},
)


def check_option_names(options: Iterable[str], known: type, subject: str, kind: object = None) -> None:
    """@private Raises `TypeError` for an option that the TypedDict `known` does not have. It may be an argument for `kind`."""
    unknown = [name for name in options if name not in known.__annotations__]
    if not unknown:
        return
    signature = None if isinstance(kind, BoundJob) else getattr(kind, "__raftsman_signature__", None)
    arguments = [name for name in unknown if signature and signature.has_parameter(name)]
    hint = _guesses.hint(unknown[0], known.__annotations__, _guesses.JOB)
    if known is not JobOptions and unknown[0] in JobOptions.__annotations__:
        hint = "set it on the workflow"
    hints = [hint] if hint else []
    if arguments or (signature and signature.takes_any_key):
        call = ", ".join([getattr(kind, "__name__", "function"), *(f"{name}=..." for name in arguments or unknown)])
        hints = [f"to pass arguments, use raftsman.bind({call}) in place of the function", *([] if arguments else hints)]
    raise TypeError("; ".join([f"unknown {subject} option {(arguments or unknown)[0]!r}", *hints]))


def encode_options(options: JobOptions, kind: object = None) -> dict[str, Any]:
    """Converts options to fields of the API's `Job`. Options that were not given produce no field."""
    values: dict[str, Any] = dict(options)
    job = _pass_through(values)
    if len(job) == len(values) and "tags" not in job:  # Most jobs have no option that needs converting.
        return job
    check_option_names(options, JobOptions, "job", kind)
    job.update(
        {name: format_duration(values[name]) for name in ("run_timeout", "start_deadline", "misfire_after") if name in values}
    )
    if isinstance(job.get("tags"), Iterable) and not isinstance(job["tags"], (str, list, tuple, dict)):
        job["tags"] = sorted(job["tags"])  # A set has no order, and a resubmitted job must be identical in every process.
    job.update(_schedule(values))
    job.update({name: True for name in ("on_demand", "at_most_once") if values.get(name)})
    if values.get("fixed_delay"):
        if "every" not in values or values["fixed_delay"] is not True:
            raise Rejected("fixed_delay is a flag of every; pass every=DELAY and fixed_delay=True", reason="INVALID_ARGUMENT")
        job["repeat"]["fixed_delay"] = True
    count_runs = values.get("count_runs")
    if count_runs and ("every" not in values or count_runs is not True):
        raise Rejected("count_runs is a flag of every; pass every=INTERVAL and count_runs=True", reason="INVALID_ARGUMENT")
    if "every" in values and isinstance(count_runs, bool):
        job["repeat"]["count_runs"] = count_runs
    job.update({"secret_payload": True} if has_secret_payload(options) else {})
    job.update(_workflow(values))
    job.update(_gate(values))
    job.update(_timing(values))
    if retry := _retry(values):
        job["retry"] = retry
    if notify := _notify(values):
        job["notify"] = notify
    if values.get("traceparent"):
        job["trace"] = {name: values[name] for name in ("traceparent", "tracestate") if values.get(name)}
    if "allow_overlap" in values:
        job["rely_on_previous_cycle"] = not values["allow_overlap"]
    if "misfire" in values:
        rule = values["misfire"]
        job["misfire"] = {"catch_up": rule} if isinstance(rule, int) else {rule.lower(): {}}
    if "feedback" in values:
        job.update(submit_node_group=values["feedback"], need_feedback=bool(values["feedback"]))
    return job


def encode_update(options: JobOptions) -> dict[str, Any]:
    """@private Like `encode_options`, but it also encodes flags that are turned off, and the flags of `every` without it."""
    others: Any = {name: value for name, value in options.items() if name not in ("fixed_delay", "count_runs")}
    job = encode_options(others)
    if "at_most_once" in options:
        job["at_most_once"] = options["at_most_once"]
    if "secret_payload" in options:
        job["secret_payload"] = options["secret_payload"]
    if "fixed_delay" in options:
        job.setdefault("repeat", {})["fixed_delay"] = options["fixed_delay"]
    if "count_runs" in options:
        job.setdefault("repeat", {})["count_runs"] = options["count_runs"]
    return job


def has_secret_payload(options: Mapping[str, Any]) -> bool:
    """@private A step cannot be secret by itself, so a function that is declared secret makes its whole workflow secret."""
    if "secret_payload" in options:
        return bool(options["secret_payload"])
    if "steps" in options and options["steps"]._has_secret_payload:
        return True
    targets = options.get("may_spawn", ())
    return bool(targets) and any(has_secret_payload(resolve_kind(target)[1]) for target in targets if callable(target))


_PASS_THROUGH = (
    "node_group",
    "task_id",
    "on_conflict",
    "params",
    "secret_params",
    "priority",
    "content_type",
    "reclaims_max",
    "failure_handler",
    "close_failures",
    "description",
    "owner",
    "tags",
)


def _pass_through(values: dict[str, Any]) -> dict[str, Any]:
    job = {name: values[name] for name in _PASS_THROUGH if name in values}
    if "secret_params" in job and isinstance(job["secret_params"], Mapping):
        with _secrecy.secret_payload():
            job["secret_params"] = {
                name: _secrecy.reveal(value, name) if _secrecy.holds_secret(type(value)) else value
                for name, value in job["secret_params"].items()
            }
    return job


def _schedule(values: dict[str, Any]) -> dict[str, Any]:
    schedules = [name for name in ("at", "delay", "cron", "every") if name in values]
    if len(schedules) > 1:
        given = " and ".join(schedules)
        raise Rejected(f"a job has only one schedule; {given} cannot be combined", reason="INVALID_ARGUMENT")
    if schedules and schedules != ["cron"] and (values.get("calendar") or values.get("shift")):
        raise Rejected(f"calendar and shift apply only to cron, not to {schedules[0]}", reason="INVALID_ARGUMENT")
    if "first_time" in values and schedules != ["every"]:
        raise Rejected("first_time applies only to every; pass every=... as well", reason="INVALID_ARGUMENT")
    if "at" in values:
        return {"trigger_time": format_timestamp(values["at"])}
    if "delay" in values:
        return {"trigger_delay": format_duration(values["delay"])}
    if "every" in values:
        repeat = {"interval": format_duration(values["every"]), **({"count": values["count"]} if "count" in values else {})}
        if "first_time" in values:
            repeat["first_time"] = format_timestamp(values["first_time"])
        return {"repeat": repeat}
    names = (("cron", "expression"), ("time_zone", "time_zone"), ("dst", "dst"), ("calendar", "calendar"), ("shift", "shift"))
    cron = {field: values[option] for option, field in names if option in values}
    if "calendar" in cron and not cron["calendar"]:
        cron.setdefault("shift", None)  # A shift cannot outlive its calendar.
    return {"cron": cron} if cron else {}


def _gate(values: dict[str, Any]) -> dict[str, Any]:
    fields = {"key": values["gate_key"]} if "gate_key" in values else {}
    if "gate" not in values:
        return {"gate": fields} if fields else {}
    gate = values["gate"]
    if isinstance(gate, Gate):
        return {"gate": {"name": gate.name, **fields, "limits": gate._limits()}}
    if isinstance(gate, str):
        # Without the explicit null, an update would declare this gate with the limits of the job's previous gate.
        return {"gate": {"name": gate, **fields, "limits": None}}
    if gate is not None:
        raise TypeError(f"{gate!r} is not a gate; pass a Gate or the name of one")
    if fields:
        raise Rejected("gate_key needs a gate, but gate is None", reason="INVALID_ARGUMENT")
    return {"gate": None}


def _timing(values: dict[str, Any]) -> dict[str, Any]:
    formats: dict[str, Callable[[Any], str]] = {
        "start_time": format_timestamp,
        "end_time": format_timestamp,
        "spread": format_duration,
    }
    fields: dict[str, Any] = {
        name: None if values[name] is None else write(values[name]) for name, write in formats.items() if name in values
    }
    names = (("debounce", "delay"), ("debounce_max_wait", "max_wait"))
    if debounce := {field: format_duration(values[option]) for option, field in names if values.get(option) is not None}:
        fields["debounce"] = debounce
    return fields


def _workflow(values: dict[str, Any]) -> dict[str, Any]:
    fields: dict[str, Any] = {name: values[name] for name in ("parallel", "labels", "sticky_key") if name in values}
    if "steps" in values:
        fields.update(values["steps"]._encode())
    if "shards" in values:
        fields.update({"auto_shards": True} if values["shards"] == "auto" else {"shards": values["shards"]})
    if values.get("broadcast"):
        fields["broadcast"] = True
    if "tolerate" in values:
        fields["tolerate"] = -1 if values["tolerate"] == "all" else values["tolerate"]
    if "may_spawn" in values:
        targets = dict.fromkeys(_spawn_targets(values["may_spawn"], ""))
        fields["may_spawn"] = [{"kind": kind, **({"node_group": group} if group else {})} for kind, group in targets]
    return fields


def _spawn_targets(targets: Iterable[SpawnTarget], node_group: str) -> list[tuple[str, str]]:
    """Returns kinds and node groups. A function adds its own targets, because a descendant can only narrow the list."""
    if isinstance(targets, str):
        raise TypeError(f"may_spawn takes a list; pass [{targets!r}]")
    resolved = []
    for target in targets:
        if isinstance(target, tuple):
            resolved.append(target)
        else:
            kind, options = resolve_kind(target)
            group = options.get("node_group", node_group)
            resolved += [(kind, group), *_spawn_targets(options.get("may_spawn", ()), group)]
            if "steps" in options:
                resolved += _step_targets(options["steps"]._encode(), group)
    return resolved


def _step_targets(step: dict[str, Any], parent_group: str) -> list[tuple[str, str]]:
    """Returns the targets that an encoded step and its descendants need."""
    group = step.get("node_group", parent_group)
    targets = [(step["kind"], group)] if "kind" in step else []
    for child in (*step.get("steps", ()), *step.get("may_spawn", ())):
        targets += _step_targets(child, group)
    return targets


def _retry(values: dict[str, Any]) -> dict[str, Any]:
    retry: dict[str, Any] = {"retries_max": values["max_retries"]} if "max_retries" in values else {}
    if "retry_delay_max" in values:
        first = format_duration(values.get("retry_delay", 1))
        last, jitter = format_duration(values["retry_delay_max"]), values.get("retry_jitter_percent", 20)
        retry["exponential"] = {"initial": first, "max": last, "jitter_percent": jitter}
    elif "retry_jitter_percent" in values:
        raise Rejected(
            "retry_jitter_percent applies only to exponential backoff; pass retry_delay_max", reason="INVALID_ARGUMENT"
        )
    elif "retry_delay" in values:
        retry["fixed"] = format_duration(values["retry_delay"])
    return retry


def _notify(values: dict[str, Any]) -> dict[str, Any]:
    notify = {name.removeprefix("notify_"): value for name, value in values.items() if name.startswith("notify_")}
    for name in ("running_longer_than", "no_success_for", "finish_within"):
        if notify.get(name) is not None:
            notify[name] = format_duration(notify[name])
    return notify


def write_payload(value: Any, content_type: str | None = None) -> dict[str, Any]:
    """Returns the API fields for a payload and its media type."""
    data, media_type = _serialization.write_payload(value)
    return {"content_type": content_type or media_type, **_serialization.encode_field("payload", data)}
