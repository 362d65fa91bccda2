"""Generates a case for each call of a worker or feedback listener, in which it meets every fault of rules/responses.json.

A success follows each fault where possible. That resets the SDK's backoff, so one process gets through all faults in seconds.
"""

from collections.abc import Iterator
from typing import Any, NamedTuple

from proxy.faults import FAULTS, RULES, Fault

from .case import Case, Part
from .driver import Json, Sdk
from .response_rules import faults_for
from .steps import (
    CLEAR_FAULTS,
    EXPECT_FAULTS,
    FIXED_TOKEN,
    NEVER_FAILS_A_JOB,
    READY,
    RESULT,
    TOKEN_FILE,
    UNDISTURBED,
    delivered,
    end_job,
    inject,
    run_job,
    send,
    start_job,
    start_worker,
    succeeded,
)

PARENT = {"root_run_id": "7.0/0", "run_id": "7.0/0", "step": "b", "index": 0}
INPUTS = [{"step": "a", "result_base64": RESULT}]
# This job runs throughout a case, and must be neither stopped nor lost.
CONNECT = [start_worker(), READY, *start_job("bystander", "$bystander")]
# The call of each case.
UNKNOWN_FIELD_CASES = {"old JobTracker rejects a field at startup": "poll",
                       **{f"old JobTracker rejects a field on {call}": call for call in ("poll", "report", "complete", "return")}}


class Exercise(NamedTuple):
    """The steps before a fault is armed, those that cause the call, and those that check the recovery."""

    prepare: list[Json]
    trigger: list[Json]
    verify: list[Json]
    # The fault hits only a request that contains this text.
    containing: str = ""


def worker_cases(sdk: Sdk) -> Iterator[Case]:
    rotations = []
    for call in RULES["calls"]["worker"]:
        name, faults = f"worker meets faults on {call}", faults_for("worker", "retry", call, sdk.speaks)
        token_faults = faults_for("worker", "reload", call, sdk.speaks)
        if call == "register":
            yield registration(name, [*faults, FAULTS["NODE_BEHIND"]])
        elif call == "declare":
            yield declaration(name, [*(fault for fault in faults if fault.sample), *token_faults])
        elif call == "watch" and sdk.speaks == "http":
            yield optional_watch(name, [*faults, *token_faults])
        elif call == "feedback":
            first = exercise(call, "first")
            listen = [send("listen", group="shop"), *first.prepare, *first.trigger, *first.verify]
            yield worker_case("listener meets faults on feedback", [retried(call, fault) for fault in faults], listen)
            yield worker_case("listener reloads a rejected token", [reloaded(call, fault) for fault in token_faults], listen, environment=TOKEN_FILE)
        else:
            yield worker_case(name, [retried(call, fault) for fault in faults], CONNECT)
            rotations += [reloaded(call, fault) for fault in token_faults]
    yield worker_case("worker reloads a rejected token", rotations, CONNECT, environment=TOKEN_FILE)
    yield startup(sdk)
    yield fixed_token(sdk)
    yield from unknown_fields()
    yield from undeliverable_results()
    yield results_on_slow_link()


def worker_case(name: str, parts: list[Part], setup: list[Json] | None = None, **options: Any) -> Case:
    # The default is a fixed token, with which a foreign 401 must not be mistaken for a revocation.
    options = {"totals": UNDISTURBED, "environment": FIXED_TOKEN, **options}
    return Case(name, parts, setup or [], **options)


def exercise(call: str, task_id: str) -> Exercise:
    finish = [end_job(), succeeded()]
    finished_job = {"task_id": task_id, "need_feedback": True, "submit_node_group": "shop"}
    return {
        "poll": Exercise([], [], run_job(task_id)),
        "watch": Exercise([], [{"jobtrackers": {"disconnect": "all"}}], run_job(task_id)),
        "report": Exercise(start_job(task_id), [send("log", execution="$e", level="INFO", text="one")],
                           [delivered("line", execution="$e", number=1, text="one"), *finish]),
        "complete": Exercise(start_job(task_id), [end_job()], [succeeded()]),
        "return": Exercise([], [{"cluster": {"submit": {"task_id": task_id, "kind": "other", "misrouted": True}}}],
                           [delivered("returned", reason="UNKNOWN_KIND")]),
        "emit": Exercise(start_job(task_id, parent=PARENT), [send("emit", call=1, execution="$e", items=["a", "b"]), end_job()],
                         [{"expect": {"answer": 1, "error": None}}, succeeded(items_stored=2)]),
        # A worker may read the inputs before it starts the job.
        "inputs": Exercise([], [*start_job(task_id, parent=PARENT, inputs=INPUTS), send("inputs", call=1, execution="$e")],
                           [{"expect": {"answer": 1, "inputs": INPUTS}}, *finish]),
        "feedback": Exercise([{"cluster": {"submit_finished": finished_job}}, {"expect": {"event": "feedback", "run_id": "$last_run"}}],
                             [send("heard", run_id="$last_run")], [{**delivered("feedback"), "new": 1}, {"expect_acknowledged": "$last_run"}],
                             containing='"heard": ["'),
    }[call]


def retried(call: str, fault: Fault) -> Part:
    prepare, trigger, verify, containing = exercise(call, fault.name)
    return Part(fault.name, [*prepare, inject(fault.name, call, containing=containing), *trigger, EXPECT_FAULTS, *verify])


def reloaded(call: str, fault: Fault) -> Part:
    """The SDK may reload the token before it makes the call, so the call is rejected twice whichever token it has."""
    name = f"{fault.name} on {call}"
    prepare, trigger, verify, _ = exercise(call, name)
    return Part(name, [*prepare, inject(fault.name, call, times=2), {"revoke_token": fault.name}, *trigger, EXPECT_FAULTS, *verify])


def startup(sdk: Sdk) -> Case:
    faults = [inject(fault.name, "poll") for fault in faults_for("starting worker", "retry", "poll", sdk.speaks)]
    return worker_case("worker meets faults at startup", [Part("", [*faults, start_worker(), EXPECT_FAULTS, READY, *run_job("t")])])


def optional_watch(name: str, faults: list[Fault]) -> Case:
    """Over HTTP, a failed watch may be retried after a minute. An SDK watches every follower, so each follower delivers one fault."""
    steps = [*(inject(fault.name, "watch") for fault in faults), *CONNECT, EXPECT_FAULTS, *run_job("t")]
    return worker_case(name, [Part("", steps)], jobtrackers=len(faults) + 1)


def registration(name: str, faults: list[Fault]) -> Case:
    """Each schedule meets one fault. The first has none, so that the SDK has reached the cluster by then."""
    names = [f"schedule-{number:02}" for number in range(len(faults) + 1)]
    schedules = [{"name": each, "kind": "integer", "value": "1", "every": "3600s"} for each in names]
    steps = [inject(fault.name, "register", containing=each) for fault, each in zip(faults, names[1:], strict=True)]
    steps += [start_worker(typed=True, schedules=schedules), EXPECT_FAULTS, READY]
    steps += [delivered("register", job={"task_id": f"~{each}"}, declared=True) for each in names]
    return worker_case(name, [Part("", steps)])


def declaration(name: str, faults: list[Fault]) -> Case:
    setup = [start_worker(schedule_set="shop", schedules=[]), READY, delivered("declare")]
    parts = [Part(fault.name, [inject(fault.name, "declare"), EXPECT_FAULTS, *run_job(fault.name), {**delivered("declare"), "new": 1}])
             for fault in faults]
    return worker_case(name, parts, setup)


def fixed_token(sdk: Sdk) -> Case:
    steps = [*start_job("t"), inject("UNAUTHENTICATED", "complete", times="always"), end_job(), EXPECT_FAULTS]
    setup, name = [start_worker(), READY], "worker with a revoked fixed token"
    if sdk.name in RULES["fixed_token"]["keeps_retrying"]:
        return worker_case(name, [Part("", [*steps, inject("UNAUTHENTICATED", "poll", times=3), CLEAR_FAULTS, succeeded()])], setup)
    steps += [{"revoke_token": "UNAUTHENTICATED"}, {"expect": {"event": "left", "error": {"reason": "UNAUTHENTICATED"}}}]
    return worker_case(name, [Part("", steps)], setup, totals=NEVER_FAILS_A_JOB)


def unknown_fields() -> Iterator[Case]:
    """An older JobTracker rejects a field that its release lacks. Over gRPC, it ignores the field."""
    for name, call in UNKNOWN_FIELD_CASES.items():
        is_startup = name.endswith("startup")
        prepare, trigger, verify, _ = Exercise([], [start_worker()], [READY, *run_job("t")]) if is_startup else exercise(call, "t")
        steps = [*prepare, inject("unknown field", call, times="always"), *trigger, {"expect_logged": "upgrade the JobTrackers first"},
                 *({"expect_request": {"call": call, "fault": "unknown field", "node": node}} for node in (1, 2)),
                 {"pause": "1s"}, CLEAR_FAULTS, *verify]
        totals = [*UNDISTURBED, {"request": {"call": call, "fault": "unknown field"}, "times_max": 100}]
        yield worker_case(name, [Part("", steps)], [] if is_startup else CONNECT, totals=totals, jobtrackers=2, only="http")


def undeliverable_results() -> Iterator[Case]:
    """A proxy can reject an HTTP request for its size or content. It cannot single out one message of a gRPC session."""
    parts = [Part(fault, [*start_job(f"stuck at {fault}", "$stuck"), inject(fault, "complete", times="always", containing="$stuck"),
                          end_job("$stuck"), EXPECT_FAULTS, *run_job(fault), CLEAR_FAULTS, succeeded("$stuck")])
             for fault in ("413 page", "403 page", "500 page")]
    yield worker_case("stuck result does not block other results", parts, CONNECT, only="http")
    # While one request is delayed, the other results accumulate into a batch.
    executions = [f"$e{number}" for number in range(12)]
    steps = [step for execution in executions for step in start_job(execution[1:], execution)]
    steps += [inject("delay", "complete", times="always"), end_job(executions[0]), EXPECT_FAULTS, *map(end_job, executions[1:])]
    steps += [{"expect": {"event": "returned", "execution": execution}} for execution in executions]
    steps += [{**CLEAR_FAULTS, "then": inject("413 page", "complete", times="always", batch_min=2)}, *map(succeeded, executions)]
    yield worker_case("foreign 413 splits a batch of results", [Part("", steps)], [start_worker(slots=len(executions)), READY], only="http")


def results_on_slow_link() -> Case:
    """If all results were sent at once, they and the polls would time out, and each timeout would cost a connection."""
    executions = [f"$e{number}" for number in range(32)]
    steps = [step for execution in executions for step in start_job(execution[1:], execution)]
    steps += [{"link": {"bytes_per_second": 125_000}}, {"define": "result", "size": 45_000}]
    steps += [send("end", execution=execution, action="EXECUTE_SUCCESS", result_base64="$result") for execution in executions]
    steps += [delivered("completed", execution=execution, action="EXECUTE_SUCCESS") for execution in executions]
    steps += [{"expect_connections": {"opened_max": len(executions)}}]
    return worker_case("large results share a slow link", [Part("", steps)], [start_worker(slots=len(executions)), READY], only="http")
