"""The conformance driver.

It runs commands from stdin with the SDK and reports the results on stdout; `sdk/conformance/README.md` describes the
protocol.
"""

import asyncio
import base64
import functools
import json
import os
import queue
import signal
import sys
import threading
from collections.abc import Callable
from datetime import datetime
from pathlib import Path
from typing import Any

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).parent / "src"))

import conformance_calls  # noqa: E402
import conformance_checkpoints  # noqa: E402
import conformance_values  # noqa: E402
from conformance_examples import submit_examples  # noqa: E402
from conformance_places import PLACES  # noqa: E402

from raftsman import (  # noqa: E402
    AsyncJobClient,
    Breaker,
    Failed,
    Feedback,
    Gate,
    Job,
    JobClient,
    JobContext,
    JobFailure,
    JobHandle,
    Later,
    RaftsmanError,
    Step,
    Steps,
    TaskTracker,
)

stdout_lock = threading.Lock()
has_drained, outlives_worker = threading.Event(), threading.Event()
#: Command queues for running job functions and feedback handlers, by execution id or run id.
inboxes: dict[str, queue.SimpleQueue[dict[str, Any]]] = {}
trackers: queue.SimpleQueue[list[TaskTracker] | None] = queue.SimpleQueue()
client_options: dict[str, Any] = {}


def emit(**fields: Any) -> None:
    """Writes one JSON line to stdout."""
    with stdout_lock:
        sys.stdout.write(json.dumps(fields, ensure_ascii=False) + "\n")
        sys.stdout.flush()


def seconds(duration: str | None, default: float) -> float:
    """Converts a duration such as `250ms` or `5s` to seconds."""
    if not duration:
        return default
    return float(duration[:-2]) / 1000 if duration.endswith("ms") else float(duration[:-1])


def error(failure: RaftsmanError) -> dict[str, Any]:
    """Converts an exception to the suite's error format."""
    fields = {"reason": failure.reason, "retryable": failure.retryable, "maybe_done": failure.maybe_done}
    return {**fields, "message": str(failure), "fields": list(failure.fields)}


def job(line: dict[str, Any]) -> Job:
    """Converts a job from the suite's format to an SDK `Job`."""
    options = {name: value for name, value in line.items() if name not in ("kind", "payload_base64", "feedback_group")}
    if "feedback_group" in line:
        options["feedback"] = line["feedback_group"]
    if gate := options.pop("gate", None):
        options.update(gate=Gate(gate["name"], breaker=breaker(gate.get("breaker"))), gate_key=gate.get("key", ""))
    if "steps" in options:
        return Job(Steps(*(Step(step.pop("kind", None), **step) for step in options.pop("steps"))), **options)
    payload = b"x" * options.pop("payload_bytes", 0) or base64.b64decode(line.get("payload_base64", ""))
    return Job(line.get("kind", ""), payload, **options)


def breaker(fields: dict[str, Any] | None) -> Breaker | None:
    """Converts a breaker from the suite's format."""
    if fields is None:
        return None
    return Breaker(fields["failures"], fields.get("probe_initial"), fields.get("probe_max"), fields.get("give_up_after"))


def submitted(handle: JobHandle | RaftsmanError) -> dict[str, Any]:
    """Returns the response for one submitted job."""
    if isinstance(handle, RaftsmanError):
        return {"error": error(handle)}
    return {"job_id": handle.id, "outcome": handle.outcome}


def submit(client: JobClient, line: dict[str, Any]) -> dict[str, Any]:
    """Submits one job."""
    spec = job(line["job"])
    return submitted(client.submit(spec.kind, spec.payload, request_id=line.get("request_id"), **spec.options))


def outbox_json(client: JobClient, line: dict[str, Any]) -> dict[str, Any]:
    """Submits one job in a transaction, which is the list that receives the row."""
    spec, rows = job(line["job"]), list[str]()
    client.submit(spec.kind, spec.payload, transaction=rows, **spec.options)
    return {"json": rows[0]}


def submit_many(client: JobClient, line: dict[str, Any]) -> dict[str, Any]:
    """Submits a batch of jobs."""
    return {"jobs": [submitted(item) for item in client.submit_many([job(item) for item in line["jobs"]])]}


async def burst(line: dict[str, Any]) -> None:
    """Submits the jobs of a burst in index order, and writes the response."""
    has_own_client = "timeout" in line or line.get("close")
    client = AsyncJobClient(request_timeout=seconds(line.get("timeout"), 30)) if has_own_client else shared_async_client()
    spec, task_id, tasks = job(line["job"]), line["job"]["task_id"], []
    for index in range(line["count"]):
        key = index % line.get("keys", 1)
        options: Any = {**spec.options, "task_id": f"{task_id}-{index}", "params": {"index": str(index)}}
        if line.get("order") == "gate":
            options.update(gate=Gate("ordered", ordered=True), gate_key=str(key))
        elif line.get("order") == "debounce":
            options.update(task_id=f"{task_id}-{key}", debounce="1h")
        tasks.append(asyncio.ensure_future(client.submit(spec.kind, spec.payload, **options)))
    emit(event="burst_started")
    await (client.close() if line.get("close") else asyncio.wait(tasks))
    outcomes = [task.exception() for task in tasks if task.done()]
    errors = [{"error": error(outcome)} for outcome in outcomes if isinstance(outcome, RaftsmanError)]
    emit(answer=line["call"], succeeded=outcomes.count(None), **(errors[0] if errors else {}))


def result(client: JobClient, line: dict[str, Any]) -> dict[str, Any]:
    """Waits for a job and returns its result."""
    job_result = client.job(line["job_id"]).wait(seconds(line.get("timeout"), 30))
    fields: dict[str, Any] = {"state": job_result.state, "result_base64": base64.b64encode(job_result.result_bytes).decode()}
    return {**fields, "failure": job_result.error} if job_result.error else fields


def cancel(client: JobClient, line: dict[str, Any]) -> dict[str, Any]:
    """Cancels a job and returns the outcome."""
    return {"outcome": client.job(line["job_id"]).cancel(line.get("reason", ""))}


def terminate(client: JobClient, line: dict[str, Any]) -> dict[str, Any]:
    """Terminates a run and returns the outcome."""
    return {"outcome": client.job(line["job_id"]).terminate(line.get("reason", ""), run_id=line.get("run_id"))}


CALLS: dict[str, Callable[[JobClient, dict[str, Any]], dict[str, Any]]] = {
    "submit": submit,
    "outbox_json": outbox_json,
    "submit_many": submit_many,
    "submit_examples": lambda client, line: submit_examples(client, line["node_group"]),
    "submit_typed": conformance_values.submit_typed,
    "call": lambda client, line: conformance_calls.call(client, line, job),
    "result": result,
    "result_typed": conformance_values.result_typed,
    "cancel": cancel,
    "terminate": terminate,
    "signal": conformance_checkpoints.signal,
    "checkpoints": conformance_checkpoints.checkpoints,
    "retry": conformance_checkpoints.retry,
    "run": conformance_checkpoints.run,
}


@functools.cache
def shared_client() -> JobClient:
    """Returns the client whose concurrent submits and waits can share requests."""
    return JobClient(**client_options)


@functools.cache
def shared_async_client() -> AsyncJobClient:
    """Returns the client that bursts share."""
    return AsyncJobClient(**client_options)


@functools.cache
def event_loop() -> asyncio.AbstractEventLoop:
    """Returns the running event loop for bursts."""
    loop = asyncio.new_event_loop()
    threading.Thread(target=loop.run_forever, daemon=True).start()
    return loop


def call(line: dict[str, Any]) -> None:
    """Runs a client command and writes its response."""
    request_timeout = seconds(line.get("timeout") if not line["do"].startswith("result") else None, 30)
    is_shared = line["do"] == "result" or (line["do"] == "submit" and "timeout" not in line)
    client = shared_client() if is_shared else JobClient(request_timeout=request_timeout, outbox=list.append, **client_options)
    try:
        emit(answer=line["call"], **CALLS[line["do"]](client, line))
    except RaftsmanError as failure:
        emit(answer=line["call"], error=error(failure))
    finally:
        if not is_shared:
            client.close()


def handle_feedback(feedback: Feedback) -> None:
    """A feedback handler that succeeds or fails as the suite commands."""
    inbox = inboxes[feedback.run_id] = queue.SimpleQueue()
    encoded = base64.b64encode(feedback.result_bytes).decode()
    run = {"run_id": feedback.run_id, "success": feedback.success, "attempt": feedback.attempt}
    emit(event="feedback", **run, result_base64=encoded)
    command = inbox.get()
    if command["do"] == "handler_fails":
        raise RuntimeError(command.get("error", ""))


def work(ctx: JobContext) -> bytes | None:
    """A job function that follows the suite's commands, even after it has been asked to stop."""
    execution = str(ctx.fencing_token)
    inbox = inboxes[execution] = queue.SimpleQueue()
    details = {"run_id": ctx.run_id, "task_id": ctx.task_id, "kind": ctx.kind, "params": ctx.params, "attempt": ctx.attempt}
    payload = base64.b64encode(ctx.payload).decode()
    if traceparent := ctx.trace.get("traceparent"):
        details["traceparent"] = traceparent
    if ctx.failure:
        details["failure"] = {name: value for name, value in vars(ctx.failure).items() if name != "planned_time"}
    details.update(node_group=ctx.node_group, retries_left=ctx.retries_left)
    emit(event="began", execution=execution, fencing_token=execution, payload_base64=payload, **details)
    stop_reported = "unwatched" in ctx.params
    while True:
        if ctx._stop.is_set() and not stop_reported:  # `ctx.cancelled` would tell the job.
            stop_reported = True
            emit(event="asked_to_stop", execution=execution, reason=ctx._reason)
        try:
            command = inbox.get(timeout=0.02)
        except queue.Empty:
            continue
        if command["do"] == "log":
            ctx.log(command.get("level", "INFO"), command["text"])
        elif command["do"] == "progress":
            ctx.progress(command.get("done", command.get("percent", 0)), command.get("total", 100), command.get("message", ""))
        elif command["do"] == "script":
            conformance_checkpoints.Script(ctx, emit).run(command["calls"])
        elif command["do"] in ("emit", "inputs"):
            emit(answer=command["call"], **call_in_job(ctx, command))
        else:
            if command["do"] == "throw":
                ctx._observe_stop()  # After a stop request, the error stands for the job's reaction to it.
            emit(event="returned", execution=execution)
            return finish(command)


def report_failure(failure: JobFailure) -> None:
    """The failure hook."""
    execution = str(failure.job.fencing_token)
    emit(event="failed", execution=execution, cause=failure.cause, error=str(failure.error), retries_left=failure.retries_left)


def call_in_job(ctx: JobContext, command: dict[str, Any]) -> dict[str, Any]:
    """Emits items or reads the inputs, and returns the response."""
    try:
        if command["do"] == "emit":
            ctx.emit(command["items"])
            return {}
        return {
            "inputs": [
                {"step": item.step, "result_base64": base64.b64encode(item.result(bytes)).decode()} for item in ctx.inputs()
            ]
        }
    except Exception as failure:
        return {"error": {"message": str(failure)}}


def finish(command: dict[str, Any]) -> bytes | None:
    """Returns or raises to produce the outcome that the command specifies."""
    message = command.get("error", "")
    action = "EXECUTE_EXCEPTION" if command["do"] == "throw" else command.get("action", "EXECUTE_SUCCESS")
    if action == "EXECUTE_SUCCESS":
        return base64.b64decode(command.get("result_base64", ""))
    if "place" in command:
        PLACES[command["place"]](message)
    cause = None
    for text in reversed(command.get("causes", [])):
        outer = RuntimeError(text)
        outer.__cause__, cause = cause, outer
    if action == "EXECUTE_FAILED":
        raise Failed(message) from cause
    if action == "EXECUTE_LATER":
        raise Later(message, after=command.get("retry_after"))
    raise RuntimeError(message) from cause


def create_tracker(line: dict[str, Any]) -> TaskTracker:
    """Creates a TaskTracker with its jobs and schedules."""
    names = ("identity", "results_dir", "retry_undecodable", "reject_missing_fields", "schedule_set", "prune_after")
    options = {name: line[name] for name in (*names, "enforce_at_most_once") if name in line}
    options.update(concurrency=line.get("slots", 4), drain_timeout=seconds(line.get("drain_timeout"), 25))
    tracker = TaskTracker(line["node_group"], **options)
    tracker.on_failure(report_failure)
    if line.get("typed"):
        conformance_values.register(tracker, emit)
    else:
        defaults = {name: line[name] for name in ("at_most_once", "secret_payload") if name in line}
        for kind in line.get("kinds") or [None]:
            tracker.job(kind, interrupt=False, **defaults)(work)
        for kind in line.get("failure_handlers", []):
            tracker.failure_handler(kind)(work)
    for schedule in line.get("schedules", []):
        payload = conformance_values.build(schedule["kind"], schedule["value"]) if "value" in schedule else None
        options = {
            name: schedule[name] for name in ("name", "count", "at_most_once", "fixed_delay", "count_runs") if name in schedule
        }
        if "end_time" in schedule:
            options["end_time"] = datetime.fromisoformat(schedule["end_time"].replace("Z", "+00:00"))
        if "cron" in schedule:
            tracker.cron(schedule["kind"], schedule["cron"], payload, **options)
        else:
            tracker.every(schedule["kind"], schedule["every"], payload, **options)
    return tracker


def run_tracker(tracker: TaskTracker, *others: TaskTracker) -> None:
    """Runs a TaskTracker until it shuts down, and any others in the background."""

    def report_ready() -> None:
        for other in others:
            other.start()
        tracker.wait_until_ready()
        emit(event="ready")

    threading.Thread(target=report_ready, daemon=True).start()
    try:
        tracker.run()
    except RaftsmanError as failure:
        emit(event="left", error=error(failure))
        return
    finally:
        for other in others:
            other.stop()
    emit(event="left")
    has_drained.set()


def read_commands() -> None:
    """Dispatches commands from stdin, and exits the process when stdin closes."""
    listeners = []
    for text in sys.stdin:
        line = json.loads(text)
        if line["do"] == "client":
            client_options.update({name: line[name] for name in ("identity",) if name in line})
        elif line["do"] == "listen":
            listeners.append(JobClient(**client_options).listen(line["group"], handle_feedback))
        elif line["do"] == "tasktracker":
            if line.get("outlives_worker"):
                outlives_worker.set()
            tracker = create_tracker(line)
            others = [create_tracker({"slots": line.get("slots", 4), **line["also"]})] if "also" in line else []
            trackers.put([tracker, *others])
        elif line["do"] == "health":
            emit(answer=line["call"], **vars(tracker.health))
        elif line["do"] == "submit_burst":
            asyncio.run_coroutine_threadsafe(burst(line), event_loop()).add_done_callback(lambda ended: ended.result())
        elif line["do"] in CALLS:
            threading.Thread(target=call, args=(line,), daemon=True).start()
        else:
            inboxes[line.get("execution") or line["run_id"]].put(line)
    os._exit(0)


def main() -> None:
    """Runs the TaskTrackers on the main thread, because only that thread receives signals."""

    signal.signal(signal.SIGTERM, lambda *_: trackers.put(None))
    threading.Thread(target=read_commands, daemon=True).start()
    while group := trackers.get():
        run_tracker(*group)
        if has_drained.is_set() and not outlives_worker.is_set():
            return


if __name__ == "__main__":
    main()
