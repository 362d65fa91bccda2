"""Runs job functions and records submits in unit tests, without a cluster. For a real cluster, see `raftsman.dev`."""

import asyncio
import contextlib
import functools
import itertools
import threading
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from typing import Any, Literal, Unpack, cast, overload

from ._api import _submit
from ._api._recording import RecordedJob, Recorder
from ._api._request import Request
from ._api._transport import Transport
from ._encoding import _serialization
from ._encoding._time_format import now, parse_timestamp
from ._runtime import _django
from ._runtime._execution import Execution, StopCause
from ._runtime._job_function import ERROR_BYTES_MAX, RESULT_BYTES_MAX, result_type
from ._runtime._job_log import JobLogBuffer, capture_job_logs
from ._runtime._printed_output import capture_print
from ._runtime._step_channel import StepChannel
from ._runtime._worker import Worker
from ._support._memory_checkpoints import MemoryCheckpoints
from .checkpoints import Checkpoint, ParkedWait
from .errors import JobFailed
from .items import Input, Item
from .job_info import LogLine
from .options import Job, JobOptions, Kind
from .tasktracker import TaskTracker

__all__ = ["JobRun", "RecordedJob", "RecordingTransport", "run_job", "run_job_async"]

#: A job that snoozes or submits itself without end would otherwise hang its test.
_EXECUTIONS_MAX = 10_000
#: The fields of a job whose runs only a cluster can create.
_SCHEDULE_FIELDS, _WORKFLOW_FIELDS = ("cron", "repeat", "on_demand"), ("steps", "shards", "auto_shards", "broadcast")
#: What a failure handler gets from its job, and its own retries.
_HANDLER_FIELDS = (
    "node_group",
    "payload",
    "payload_base64",
    "content_type",
    "params",
    "secret_params",
    "secret_payload",
    "trace",
)
_HANDLER_RETRY = {"retries_max": 20}
_ATTEMPT_OPTIONS = ("attempt", "inputs", "cancelled", "draining", "resume", "signals")


@dataclass(frozen=True)
class JobRun:
    """What a TaskTracker would report for one execution."""

    outcome: Literal["EXECUTE_SUCCESS", "EXECUTE_FAILED", "EXECUTE_LATER", "EXECUTE_EXCEPTION"]
    error: str
    """The error, with the traceback of an unexpected exception. Empty after a success."""
    retry_after: str | None
    """The delay that `Later` requested, in the API's format, such as `5000ms`."""
    logs: list[LogLine]
    progress: tuple[int, int] | None
    """The last progress, as `(done, total)`."""
    items: list[Item]
    """The emitted items, whose payloads are parsed JSON."""
    steps: list[dict[str, Any]]
    """The returned steps, as the HTTP API receives them."""
    result_bytes: bytes = field(repr=False)
    _function: Any = field(repr=False)
    attempt: int
    """The number of this attempt, starting at 1."""
    kind: str
    job_id: str
    _memory: MemoryCheckpoints | None = field(default=None, repr=False, compare=False)
    progress_message: str = ""
    """The message of the last progress."""
    _retries: int = field(default=0, repr=False, compare=False)
    _is_retried: bool = field(default=False, repr=False, compare=False)

    @property
    def checkpoints(self) -> dict[str, Checkpoint]:
        """The run's checkpoints by name, including those of the executions that it resumed."""
        return {name: Checkpoint.of(data) for name, data in self._memory.stored.items()} if self._memory else {}

    @property
    def parked(self) -> ParkedWait | None:
        """What the run waits for, if the execution parked it. The outcome is then EXECUTE_LATER."""
        return self._memory.parked if self._memory else None

    @property
    def at_most_once(self) -> bool:
        """Whether the option or `ctx.at_most_once` has made this the run's last execution."""
        return self._memory is not None and self._memory.is_at_most_once

    @overload
    def result(self) -> Any: ...
    @overload
    def result[T](self, returns: type[T]) -> T: ...
    def result(self, returns: Any = None) -> Any:
        """Decodes the result as `returns`, or as the function's return type. Raises `JobFailed` unless the job succeeded."""
        if self.outcome != "EXECUTE_SUCCESS":
            raise JobFailed(
                self.job_id,
                self.outcome,
                "the run is parked; continue it with resume=..." if self.parked else self.error,
                self.attempt,
            )
        return _serialization.read(self.result_bytes, returns or result_type(self._function))


class _RunOptions(JobOptions, total=False):
    attempt: int
    inputs: Sequence[Input]
    cancelled: bool
    draining: bool
    resume: JobRun
    signals: Sequence[tuple[str, Any]]


def run_job(tracker: TaskTracker, job: Kind, payload: Any = None, **options: Unpack[_RunOptions]) -> JobRun:
    """Runs one attempt of a registered job in this thread, with the real decoding, middleware and error mapping.

        assert run_job(tracker, ship, Order(7), params={"dock": "3"}).result() == "label 7"

    It takes the `JobOptions` and six more. `attempt` is the attempt's number (default: 1). `inputs` is what `ctx.inputs`
    returns. With `cancelled=True`, the job has been asked to stop from the start, and `draining` sets `ctx.draining`. Options
    that only the cluster acts on, such as timeouts and gates, have no effect, and `max_retries` only sets `ctx.retries_left`.

    `signals` are pairs of a name and a payload. `resume` continues an earlier `JobRun` with its checkpoints, as if its wait had
    passed: a pending `receive` gets one of the signals, or otherwise times out.
    """
    return _Harness.of(tracker, job, payload, options).run()


async def run_job_async(tracker: TaskTracker, job: Kind, payload: Any = None, **options: Unpack[_RunOptions]) -> JobRun:
    """Like `run_job`, for async tests. An async job runs on the current event loop, and any other in a thread."""
    return await _Harness.of(tracker, job, payload, options).run_async()


class RecordingTransport(Recorder):
    """Takes the place of the cluster in a test. It records submits, and raises for every other call.

        recorder = RecordingTransport()
        JobClient(transport=recorder).submit("mail.send", {"to": "ann"})
        assert recorder.jobs()[0].payload == {"to": "ann"}

    Inside a `with` block, every other client of the process uses it too, even one with an address. Each submit gets a new
    job id, so a repeated task id is recorded twice.
    """

    def __init__(self) -> None:
        super().__init__()
        self._started: set[str] = set()

    def run(self, worker: Worker) -> list[JobRun]:
        """Runs the recorded jobs of the worker's node groups in this thread, in order, and returns the last attempt of each.

        That includes their retries, their failure handlers and the jobs that they submit, but no job that has run before.
        Delays and waits pass at once. Schedules are left out, and a workflow is an error.
        """
        runs: list[JobRun] = []
        for harness in self._executions(worker, runs):
            harness.run()
        return runs

    async def run_async(self, worker: Worker) -> list[JobRun]:
        """Like `run`, for async tests."""
        runs: list[JobRun] = []
        for harness in self._executions(worker, runs):
            await harness.run_async()
        return runs

    def _executions(self, worker: Worker, runs: list[JobRun]) -> Iterator[_Harness]:
        """The caller runs each execution before it takes the next."""
        trackers = {tracker.node_group: tracker for tracker in worker.trackers}
        count = itertools.count(1)
        while jobs := [job for job in self.jobs() if job.node_group in trackers and job.job_id not in self._started]:
            for job in jobs:
                self._started.add(job.job_id)
                for harness in _executions_of(trackers[job.node_group], {**job.all, "job_id": job.job_id}, runs):
                    if next(count) > _EXECUTIONS_MAX:
                        raise RuntimeError(f"the jobs have not ended after {_EXECUTIONS_MAX} executions; the last was {job.kind}")
                    yield harness


def _executions_of(tracker: TaskTracker, spec: dict[str, Any], runs: list[JobRun]) -> Iterator[_Harness]:
    """Yields the executions of a job and of its failure handler, and adds their last attempts to `runs`."""
    if any(map(spec.get, _SCHEDULE_FIELDS)):
        return
    if any(map(spec.get, _WORKFLOW_FIELDS)):
        raise _needs_cluster(spec)
    run = None
    while run is None or run.parked or run._is_retried:
        yield (harness := _Harness(tracker, spec, resume=run))
        run = harness.report()
    if run.steps:
        raise _needs_cluster(spec)
    runs.append(run)
    if run.outcome != "EXECUTE_SUCCESS" and spec.get("failure_handler"):
        failure = {name: harness.execution.job._push[name] for name in ("job_id", "run_id", "task_id", "kind", "planned_time")}
        failure["cause"] = "FAILED" if run.outcome == "EXECUTE_FAILED" else "RETRIES_EXHAUSTED"
        failure.update(error=run.error, message=run.error.partition("\n")[0])
        failure["outcome_unknown"] = run.at_most_once and run.outcome == "EXECUTE_EXCEPTION"
        handler = {name: spec[name] for name in _HANDLER_FIELDS if name in spec}
        handler.update(
            kind=spec["failure_handler"], job_id=f"{run.job_id.removesuffix('.0')}.1", retry=_HANDLER_RETRY, failure=failure
        )
        yield from _executions_of(tracker, handler, runs)


def _needs_cluster(spec: dict[str, Any]) -> NotImplementedError:
    return NotImplementedError(f"{spec['kind']} is a workflow, which only a cluster can run; use the raftsman_cluster fixture")


class _Harness:
    """Takes the place of the cluster for one execution."""

    def __init__(
        self,
        tracker: TaskTracker,
        spec: dict[str, Any],
        *,
        attempt: int | None = None,
        resume: JobRun | None = None,
        signals: Sequence[tuple[str, Any]] = (),
        inputs: Sequence[Input] = (),
        cancelled: bool = False,
        draining: bool = False,
    ) -> None:
        # The cluster sends a failure handler only to a worker that names its kind.
        function = tracker._functions.get(spec["kind"]) or (None if "failure" in spec else tracker._functions.get(None))
        if function is None:
            kinds = ", ".join(sorted(filter(None, tracker._functions))) or "none"
            raise LookupError(f"the TaskTracker has no job of kind {spec['kind']!r}; its kinds are: {kinds}")
        function.resolve()
        push = {**spec, "params": {**spec.get("params", {}), **spec.get("secret_params", {})}}
        self._retries = attempt - 1 if attempt else resume._retries + (resume.parked is None) if resume else 0
        push["retries_left"] = max(spec.get("retry", {}).get("retries_max", 0) - self._retries, 0)
        if attempt is None:
            attempt = resume.attempt + 1 if resume else 1
        push.update(execution="1", run_id=f"{spec['job_id']}/0", attempt=attempt, planned_time=spec.get("trigger_time", now()))
        self._memory = MemoryCheckpoints(resume._memory if resume else None, signals, push)
        push.update(has_checkpoints=bool(self._memory.stored), planned_time=self._memory.planned_time)
        self.function, self._message = function, dict[str, Any]()
        self._emitted: list[dict[str, Any]] = []
        open_channel = functools.partial(_MemoryChannel, inputs, self._emitted, self._memory)
        self.execution = Execution(push, function, JobLogBuffer(lambda: None), (RESULT_BYTES_MAX, ERROR_BYTES_MAX), open_channel)
        self.execution.job._is_draining = lambda: draining
        if cancelled:
            self.execution.request_stop(StopCause.TERMINATED, StopCause.TERMINATED.value)

    @staticmethod
    def of(tracker: TaskTracker, job: Kind, payload: Any, options: _RunOptions) -> _Harness:
        job_options: Any = dict(options)
        own = {name: job_options.pop(name) for name in _ATTEMPT_OPTIONS if name in options}
        spec = _submit.encode_job(_submit.resolve_job(Job(job, payload, **job_options), tracker.node_group, "test"))
        return _Harness(tracker, {**spec, "job_id": "1.0"}, **own)

    def run(self) -> JobRun:
        with self.environment():
            if self.function.is_async:
                asyncio.run(self.execution.run_async(self.finish))
            else:
                self.execution.run(self.finish)
        return self.report()

    async def run_async(self) -> JobRun:
        with self.environment():
            if self.function.is_async:
                await asyncio.ensure_future(self.execution.run_async(self.finish))
            else:
                await asyncio.to_thread(self.execution.run, self.finish)
        return self.report()

    @contextlib.contextmanager
    def environment(self) -> Iterator[None]:
        printing = capture_print() if self.function.captures_print else contextlib.nullcontext()
        with capture_job_logs(), printing, _django.keep_connections():
            yield

    def finish(self, _: Execution, message: dict[str, Any]) -> None:
        self._message = message

    def report(self) -> JobRun:
        self.execution.log_buffer.close()
        job, (lines, progress) = self.execution.job, self.execution.log_buffer.pending()
        items = [item for request in self._emitted for item in request.get("items", [])]
        return JobRun(
            outcome=self._message["action"],
            error=self._message.get("error", ""),
            retry_after=self._message.get("retry_after"),
            logs=[LogLine(parse_timestamp(line["time"]), line["level"], "BIZ", line["text"], job.run_id) for line in lines],
            progress=progress and (progress.done, progress.total),
            progress_message=progress.message if progress else "",
            _retries=self._retries,
            items=[Item(_serialization.read(_serialization.decode_field(item, "payload")), item["key"]) for item in items],
            steps=[step for request in self._emitted for step in request.get("steps", [])],
            result_bytes=_serialization.decode_field(self._message, "result"),
            _function=self.function.call,
            attempt=job.attempt,
            kind=job.kind,
            job_id=job.job_id,
            _is_retried=self._message["action"] in ("EXECUTE_EXCEPTION", "EXECUTE_LATER") and job.retries_left > 0,
            _memory=self._memory,
        )


class _MemoryChannel(StepChannel):
    def __init__(
        self, inputs: Sequence[Input], emitted: list[dict[str, Any]], memory: MemoryCheckpoints, stop: threading.Event
    ) -> None:
        super().__init__(cast("Transport", None), {}, stop)
        self._inputs, self._emitted, self._memory = inputs, emitted, memory

    def read_inputs(self, step: str, page_token: str) -> tuple[list[Input], str]:  # noqa: ARG002
        return [item for item in self._inputs if step in ("", item.step)], ""

    def _request(self, request: Request) -> Any:
        if request.target == "/v1/checkpoints/read":
            return {"checkpoints": list(self._memory.stored.values())}
        if request.target == "/v1/checkpoints/write":
            return self._memory.write(request.body or {})
        self._emitted.append(request.body or {})
        return {}
