"""Generates the cases for stop requests and lost leases. STOPS.md describes them."""

from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any

from scripted.values import to_base64

from .case import LONG_LEASE, Case, Part
from .checkpoint_cases import STORED_VALUE, WRITE, once
from .driver import Json
from .steps import (
    CLEAR_FAULTS,
    EXPECT_FAULTS,
    READY,
    delivered,
    end_job,
    inject,
    send,
    start_job,
    start_worker,
    succeeded,
)

SLOTS = 32
STOPS = ("a drain", "a timeout", "a cancel", "a lost lease")
# Some SDKs leave a running `once` alone for most of this period, so the default would slow the cases down.
SHORT_GRACE: Json = {"cluster": {"limits": {"terminate_grace": "5s"}}}
SEE_STOP: Json = {"op": "until_ending", "name": ""}
UNWATCHED = {"unwatched": "true"}
# A slow host can bring a timeout before this call.
FIRST_SAVE: Json = {"op": "save", "name": "first", "type": "integer", "value": "1", "catch": True}
LATE_SAVE: Json = {"op": "save", "name": "late", "type": "integer", "value": "7"}
PAUSED: Json = {"op": "key", "name": "paused"}
LEFT: Json = {"expect": {"event": "left", "error": None}}
LEAVES: Json = {"expect_request": {"call": "poll", "leave": True}}
# A worker that shuts down gives up on the cluster about four seconds after its drain timeout.
OUTLAST_SHUTDOWN: Json = {"pause": "5s"}


@dataclass
class Program:
    """The calls of a job after its first row. Without an `action`, the error of the last call ends the job."""

    name: str
    calls: list[Json]
    action: str = ""
    # Whether the suite sends the calls only after the stop, so that the job does not have to look for it.
    is_unaware: bool = False
    stops: tuple[str, ...] = STOPS


PROGRAMS = [
    Program("breaks", [PAUSED, SEE_STOP], "EXECUTE_SUCCESS"),
    Program("tolerates", [PAUSED, SEE_STOP, {**LATE_SAVE, "catch": True}, {**once("next"), "catch": True}], "EXECUTE_SUCCESS"),
    Program("finally", [PAUSED, SEE_STOP, LATE_SAVE]),
    Program("commits", [{**LATE_SAVE, "name": "first"}], is_unaware=True),
    Program("cursors", [LATE_SAVE], is_unaware=True),
    Program("catches", [PAUSED, {**once("late"), "calls": [SEE_STOP], "catch": True}, {**once("next"), "catch": True}], "EXECUTE_SUCCESS"),
    Program("declines", [PAUSED, SEE_STOP], "EXECUTE_FAILED", stops=("a drain", "a lost lease")),
]


@dataclass
class Return:
    """A run that returns to its worker. `outcome` is `reused`, `repeated` or `stopped`."""

    name: str
    outcome: str
    # The steps before the lease is lost, and the fields of the job that differ when it returns.
    before: list[Json] = field(default_factory=list)
    changes: Json = field(default_factory=dict)
    is_watched: bool = False
    action: str = "EXECUTE_SUCCESS"


RETURNS = [
    Return("running", "reused"),
    Return("finished", "reused"),
    Return("told", "repeated", [send("script", execution="$told", calls=[SEE_STOP])], is_watched=True),
    Return("emitted", "repeated", [send("emit", call=1, execution="$emitted", items=["a"]), {"expect": {"answer": 1}}], is_watched=True),
    Return("failed", "repeated", action="EXECUTE_EXCEPTION"),
    Return("payload", "repeated", changes={"payload_base64": to_base64(b"2")}),
    Return("params", "repeated", changes={"params": {**UNWATCHED, "day": "2"}}),
    Return("cancelled", "stopped"),
    Return("overdue", "stopped", changes={"run_timeout": "1s"}),
]


def stop_cases() -> Iterator[Case]:
    for stop in STOPS:
        yield programs_case(stop)
    worker = [start_worker(slots=SLOTS), READY]
    yield Case("stops: checkpoints after a cancel", [cleanup(), running_once()], worker)
    yield Case("stops: job that was never told succeeds", [never_told()], worker)
    yield Case("stops: lost lease spares an at-most-once job", [at_most_once(is_marked=False)], worker)
    yield Case("stops: lost lease spares a job with a checkpoint mark", [at_most_once(is_marked=True)], worker)
    yield returning_runs_case(worker)
    outlived = [start_worker(slots=SLOTS, drain_timeout="100ms", outlives_worker=True), READY]
    yield Case("stops: job that cannot be stopped keeps its lease", [unstoppable_job()], outlived)
    yield Case("stops: unfinished job keeps its lease past the drain timeout", [unfinished_jobs()], outlived)
    yield Case("stops: unfinished job reports its result after an outage", [late_result()], outlived)
    yield traits_case("names its kinds and identity", start_worker(), fixed_identity=True, excludes_commands=False)
    yield traits_case("names no kinds or identity", send("tasktracker", node_group="g"), fixed_identity=False, excludes_commands=True)


def programs_case(stop: str) -> Case:
    programs = [program for program in PROGRAMS if stop in program.stops]
    steps: list[Json] = []
    for program in programs:
        steps += start(program.name, **({"run_timeout": "2s"} if stop == "a timeout" else {}))
        steps += [run(program.name, FIRST_SAVE, PAUSED)] if program.is_unaware else [run(program.name, FIRST_SAVE, *program.calls)]
        steps += [send("end", execution=f"${program.name}", action=program.action)] if program.action else []
    steps += [event("called", program.name, name="paused") for program in programs]
    if stop == "a drain":
        steps.append({"signal": "TERM"})
    elif stop == "a cancel":
        steps += [cancel(program.name) for program in programs]
    elif stop == "a lost lease":
        steps += [*lose_lease(), *RECONNECT]
    for program in programs:
        steps += [event("asked_to_stop", program.name), run(program.name, *program.calls)] if program.is_unaware else []
    is_returned = stop in ("a drain", "a lost lease")
    for program in programs:
        steps.append(interrupted(program.name) if is_returned
                     else delivered("completed", execution=f"${program.name}", action="EXECUTE_EXCEPTION"))
    forbidden: list[Json] = [
        {"request": {"call": WRITE, "cursor": {"value_base64": STORED_VALUE}}}, {"request": {"call": WRITE, "name": "late"}},
        {"output": {"event": "called", "name": "late"}}, {"output": {"event": "effect", "name": "next"}},
        {"request": {"call": "completed", "action": "EXECUTE_SUCCESS"}}, {"request": {"call": "completed", "action": "EXECUTE_FAILED"}}]
    setup = [SHORT_GRACE, start_worker(slots=SLOTS, drain_timeout="100ms", outlives_worker=True), READY]
    return Case(f"stops: checkpoint programs meet {stop}", [Part("", steps)], setup, [{**each, "times": 0} for each in forbidden])


def cleanup() -> Part:
    release = {**once("release"), "cleanup": True, "calls": [{**LATE_SAVE, "name": "inside"}]}
    calls = [SEE_STOP, release, {**LATE_SAVE, "name": "marked", "cleanup": True}]
    return Part("cleanup", [
        *start("cleanup"), run("cleanup", *calls), cancel("cleanup"), event("called", "cleanup", name="marked"), end_job("$cleanup"),
        *(delivered(WRITE, name=name) for name in ("release", "inside", "marked")),
        delivered("completed", execution="$cleanup", action="EXECUTE_EXCEPTION")])


def running_once() -> Part:
    """The first attempt to store the result fails, and must be repeated although the job is stopped."""
    return Part("running once", [
        {"cluster": {"limits": {"terminate_grace": LONG_LEASE}}}, *start("charge"), {"inject": "OUTCOME_UNKNOWN", "call": WRITE},
        run("charge", {**once("charge"), "calls": [{"op": "hold", "file": "$hold_file"}]}), event("effect", "charge"), *cancel_unnoticed("charge"),
        {"release": "$hold_file"}, event("called", "charge", op="once"), delivered(WRITE, name="charge"),
        send("throw", execution="$charge", error="stopped"), delivered("completed", execution="$charge")])


def never_told() -> Part:
    return Part("", [{"cluster": {"limits": {"terminate_grace": LONG_LEASE}}}, *start("busy", params=UNWATCHED), *cancel_unnoticed("busy"),
                     end_job("$busy"), succeeded("$busy")])


def at_most_once(*, is_marked: bool) -> Part:
    steps: list[Json] = []
    for name in ("spared", "cancelled"):
        steps += [*start(name), run(name, {"op": "at_most_once"}), event("called", name)] if is_marked else start(name, at_most_once=True)
    return Part("", [
        *steps, *lose_lease(), *RECONNECT, *start("later"), {"expect_no": {"event": "asked_to_stop", "execution": "$cancelled"}},
        cancel("cancelled"), event("asked_to_stop", "cancelled"), send("throw", execution="$cancelled", error="stopped"),
        delivered("completed", execution="$cancelled", action="EXECUTE_EXCEPTION"),
        end_job("$spared"), succeeded("$spared"), {"expect_no": {"event": "asked_to_stop", "execution": "$spared"}},
        {"expect_no": {"event": "began", "task_id": "spared", "attempt": 2}}])


def returning_runs_case(setup: list[Json]) -> Case:
    steps: list[Json] = []
    for each in RETURNS:
        steps += [*start(each.name, params={} if each.is_watched else UNWATCHED), *each.before]
    steps += [*lose_lease(), end_job("$finished"), event("returned", "finished")]
    steps += [{"cluster": {"dispatch_again": {"task_id": each.name, **each.changes}}} for each in RETURNS]
    # A job that is submitted later arrives later, so the worker then has all new executions.
    steps += [*RECONNECT, *start("later"), cancel("cancelled")]
    steps += [{"expect_no": {"event": "began", "execution": f"${each.name}_again"}} for each in RETURNS]
    for each in RETURNS:
        again = f"${each.name}_again"
        if each.outcome == "stopped":
            steps.append(delivered("completed", execution=again, action="EXECUTE_EXCEPTION"))
        elif each.name != "finished":
            steps.append(end_job(f"${each.name}") if each.action == "EXECUTE_SUCCESS" else send("throw", execution=f"${each.name}", error="broken"))
        if each.outcome == "repeated":
            steps += [{"expect": {"event": "began", "execution": again}}, end_job(again)]
        if each.outcome != "stopped":
            steps.append(succeeded(again))
    steps += [{"expect_no": {"event": "began", "execution": f"${each.name}_again"}} for each in RETURNS if each.outcome != "repeated"]
    return Case("stops: run does not start beside itself", [Part("", steps)], setup)


def unfinished_jobs() -> Part:
    told = ("told", "cancelled")
    steps = [*start("busy", params=UNWATCHED), *(step for name in told for step in (*start(name), run(name, SEE_STOP))), *start("obedient")]
    steps += [{"signal": "TERM"}, event("asked_to_stop", "obedient"), send("throw", execution="$obedient", error="stopped"),
              interrupted("obedient"), LEFT, OUTLAST_SHUTDOWN, still_listed("busy", *told), cancel("cancelled"), still_listed("busy", *told)]
    steps += [step for name in told for step in (end_job(f"${name}"), interrupted(name))]
    return Part("", [*steps, still_listed("busy"), end_job("$busy"), succeeded("$busy"), LEAVES])


def unstoppable_job() -> Part:
    """Unlike the other two cases, it does not require the worker's `run` to return before the job has ended."""
    return Part("", [*start("busy", params=UNWATCHED), {"signal": "TERM"}, OUTLAST_SHUTDOWN, still_listed("busy"),
                     end_job("$busy"), succeeded("$busy"), LEAVES])


def late_result() -> Part:
    return Part("", [*start("busy", params=UNWATCHED), {"signal": "TERM"}, LEFT, inject("NO_LEADER", "complete", times="always"),
                     end_job("$busy"), EXPECT_FAULTS, OUTLAST_SHUTDOWN, CLEAR_FAULTS, succeeded("$busy"), LEAVES])


def still_listed(*names: str) -> Json:
    return {"expect_request": {"call": "poll", "draining": True, "running": [f"${name}" for name in names]}, "new": 3}


def interrupted(name: str) -> Json:
    return {"expect_request": {"call": "returned", "execution": f"${name}", "reason": "INTERRUPTED"}}


def traits_case(name: str, worker: Json, **traits: bool) -> Case:
    steps = [worker, READY, {"expect_request": {"call": "poll", "continues_at_most_once": True, **traits}}]
    return Case(f"stops: traits of a worker that {name}", [Part("", steps)])


def lose_lease() -> list[Json]:
    """The lease becomes short only now, so that a slow host cannot end it earlier. A gRPC worker learns it when it reconnects."""
    return [*start("witness"), {"cluster": {"stop_working_after": "2s"}}, {"jobtrackers": {"disconnect": "all"}, "only": "grpc"},
            {"expect_request": {"call": "poll"}, "new": 3}, {"jobtrackers": {"freeze": "all"}}, event("asked_to_stop", "witness"),
            send("throw", execution="$witness", error="stopped")]


RECONNECT: list[Json] = [{"cluster": {"stop_working_after": LONG_LEASE}}, {"jobtrackers": {"disconnect": "all"}, "only": "grpc"},
                         {"jobtrackers": {"resume": "all"}}]


def cancel_unnoticed(name: str) -> list[Json]:
    """The job must not look for its stop, so a job that is cancelled later shows that the worker knows."""
    return [*start("witness"), cancel(name), cancel("witness"), event("asked_to_stop", "witness"),
            send("throw", execution="$witness", error="stopped")]


def start(name: str, **spec: Any) -> list[Json]:
    """The name is the job's task id, and the variable for its execution."""
    return start_job(name, f"${name}", **spec)


def run(name: str, *calls: Json) -> Json:
    return send("script", execution=f"${name}", calls=list(calls))


def cancel(name: str) -> Json:
    return {"cluster": {"cancel": name}}


def event(kind: str, job: str, **fields: Any) -> Json:
    return {"expect": {"event": kind, "execution": f"${job}", **fields}}
