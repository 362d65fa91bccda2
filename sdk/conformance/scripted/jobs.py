"""The mock cluster's jobs, and the client calls on them. Each job has one run. Schedules are accepted but never fire."""

import threading
import time
from base64 import b64decode
from dataclasses import dataclass, field

from .values import ApiError, Json, milliseconds

# A double cannot hold this number exactly, like the fencing tokens of a long-lived cluster.
FIRST_EXECUTION = 2**60 + 1
FINAL = ("SUCCEEDED", "FAILED", "DEAD", "CANCELLED")
WAIT_MAX = 30.0


@dataclass
class Execution:
    """An attempt that was dispatched to a TaskTracker."""

    id: str
    tracker: str
    # Whether a poll has listed it.
    arrived: bool = False
    # If the response to a result carried it, the number of the poll that was then the newest.
    carried_after: int | None = None
    stop: str | None = None
    stop_sent: bool = False


@dataclass
class Job:
    """One job with its only run."""

    job_id: str
    spec: Json
    payload: bytes = b""
    revision: int = 1
    state: str = "READY"
    result: bytes = b""
    error: str = ""
    attempt: int = 1
    retries: int = 0
    due: float = 0.0
    cancelled: bool = False
    execution: Execution | None = None
    ended: list[str] = field(default_factory=list)
    items: list[Json] = field(default_factory=list)

    @property
    def run_id(self) -> str:
        return f"{self.job_id}/0"

    def is_ready(self) -> bool:
        return self.state == "READY" and time.monotonic() >= self.due

    def view(self) -> Json:
        run = {"run_id": self.run_id, "job_id": self.job_id, "state": self.state, "result": self.result, "error": self.error,
               "attempts": [{"execution": execution} for execution in self.ended]}
        job = {"job_id": self.job_id, "spec": self.spec, "revision": self.revision, "state": self.state, "run": run}
        # This combines the responses of all calls that read a job.
        return {"done": self.state in FINAL, "state": self.state, "run": run, "job": job, "content_type": "application/octet-stream"}


class Jobs:
    """All jobs, in submission order."""

    def __init__(self, changed: threading.Condition) -> None:
        self.changed = changed
        self.all: dict[str, Job] = {}
        self.responses: dict[str, tuple[str, Json]] = {}
        # The specifications that were not rejected, in the order of their arrival.
        self.accepted: list[Json] = []
        self.executions = 0
        self.stopped = False

    def deduplicate(self, key: str | None, request: Json, call: str) -> Json:
        """Runs a call, or replays the response to an earlier request with the same idempotency key."""
        if key is None:
            return dict(getattr(self, call)(request))
        fingerprint = f"{call} {request}"
        if key in self.responses:
            known, response = self.responses[key]
            if known != fingerprint:
                raise ApiError(409, "IDEMPOTENCY_MISMATCH", "the sequence or request id was used for another request")
            return {**response, "committed": {**response["committed"], "replayed": True}}
        response = dict(getattr(self, call)(request))
        self.responses[key] = (fingerprint, response)
        return response

    def submit(self, request: Json) -> Json:
        results = [{"unchanged": False, **self._add(spec), **plan_of(spec)} for spec in request["jobs"]]
        self.accepted += [spec for spec, result in zip(request["jobs"], results, strict=True) if result["outcome"] != "REFUSED"]
        self.changed.notify_all()
        return {"results": results, "committed": committed(len(self.all))}

    def register(self, request: Json) -> Json:
        """Serves PutSchedule."""
        return {"unchanged": False, **self._add({**request["job"], "on_conflict": "REPLACE"}), "committed": committed(len(self.all))}

    def _add(self, spec: Json) -> Json:
        expression = spec.get("cron", {}).get("expression", "@daily")
        if not expression.startswith("@") and len(expression.split()) < 5:
            return rejection("INVALID_ARGUMENT", "cron.expression", f"has {len(expression.split())} field; write 5, 6 or 7")
        key = (spec.get("node_group"), spec.get("task_id"))
        same = (job for job in self.all.values() if (job.spec.get("node_group"), job.spec.get("task_id")) == key)
        live = next((job for job in same if job.state not in FINAL), None)
        if live is None:
            job = Job(f"{42 + len(self.all)}.0", spec, payload_of(spec))
            if "trigger_delay" in spec:
                job.due = time.monotonic() + milliseconds(spec["trigger_delay"]) / 1000
            if "cron" in spec or "repeat" in spec or "trigger_time" in spec:
                job.state = "WAITING"
            self.all[job.job_id] = job
            return {"outcome": "ACCEPTED", "job_id": job.job_id, "revision": 1}
        if spec.get("on_conflict") == "REJECT":
            return rejection("JOB_EXISTS", "", f"job {live.job_id} is live and has this task id")
        if spec.get("on_conflict") == "REPLACE" or "debounce" in spec:
            live.spec, live.payload, live.revision = spec, payload_of(spec), live.revision + 1
            return {"outcome": "REPLACED", "job_id": live.job_id, "revision": live.revision}
        return {"outcome": "EXISTS", "job_id": live.job_id, "revision": live.revision, "existing_kind": live.spec.get("kind") or "workflow"}

    def cancel(self, request: Json) -> Json:
        job = self.all.get(request["job_id"])
        if job is None:
            return {"outcome": "NOT_FOUND", "committed": committed(0)}
        response = {"outcome": "CANCELLED", "job_id": job.job_id, "committed": committed(0)}
        if job.state in FINAL:
            return {**response, "outcome": "ALREADY_FINISHED", "finished_as": job.state}
        job.cancelled = True
        if job.execution is None:
            job.state = "CANCELLED"
        else:
            job.execution.stop = request.get("reason") or "cancelled"
            response["outcome"] = "CANCEL_REQUESTED"
        self.changed.notify_all()
        return response

    def terminate(self, request: Json) -> Json:
        job = self.all.get(request["run_id"].split("/")[0])
        if job is None:
            return {"outcome": "NOT_FOUND", "committed": committed(0)}
        if job.execution is None:
            return {"outcome": "ALREADY_FINISHED" if job.state in FINAL else "NOT_EXECUTING", "committed": committed(0)}
        job.execution.stop = request.get("reason") or "terminated"
        self.changed.notify_all()
        return {"outcome": "REQUESTED", "execution": job.execution.id, "committed": committed(0)}

    def signal(self, request: Json) -> Json:
        return {"run_id": request["run_id"], "committed": committed(0)}

    def get(self, job_id: str) -> Job:
        job = self.all.get(job_id.split("/")[0])
        if job is None:
            raise ApiError(404, "JOB_NOT_FOUND", f"job {job_id} is unknown or expired")
        return job

    def find_task(self, task: Json) -> Job:
        for job in reversed(self.all.values()):
            if all(job.spec.get(name) == value for name, value in task.items()):
                return job
        raise ApiError(404, "JOB_NOT_FOUND", f"no job has the task id {task['task_id']}")

    def wait(self, request: Json) -> Json:
        """Waits until the job has finished or the request's timeout expires."""
        job = self.find_task(request["task"]) if "task" in request else self.get(request.get("run_id") or request["job_id"])
        seconds = min(milliseconds(request["timeout"]) / 1000 if request.get("timeout") else WAIT_MAX, WAIT_MAX)
        self.changed.wait_for(lambda: job.state in FINAL or self.stopped, seconds)
        return job.view()

    def wait_many(self, request: Json) -> Json:
        """Waits until one of the jobs has finished or is unknown, or the request's timeout expires."""

        def results() -> list[Json]:
            jobs = {each: self.all.get(each.split("/")[0]) for each in request["ids"]}
            # Like the cluster, this omits fields that are empty.
            return [{**({"id": each} if each else {}), **({"response": job.view()} if job else {})}
                    for each, job in jobs.items() if not job or job.state in FINAL]

        self.changed.wait_for(lambda: results() or self.stopped, min(milliseconds(request["timeout"]) / 1000, WAIT_MAX))
        return {"results": results()}

    def dispatch(self, job: Job, tracker: str) -> Execution:
        """Dispatches a ready job to a TaskTracker."""
        execution = Execution(str(FIRST_EXECUTION + (self.executions << 20)), tracker)
        self.executions += 1
        job.execution, job.state = execution, "EXECUTING"
        return execution

    def dispatch_again(self, changes: Json) -> Execution:
        """Takes a run from a TaskTracker that has lost its lease, changes its job, and gives it to the same TaskTracker."""
        job = self.find_task({"task_id": changes["task_id"]})
        assert job.execution is not None
        tracker = job.execution.tracker
        self.requeue(job, counts_as_attempt=True)
        job.spec.update(changes)
        job.payload = payload_of(job.spec)
        return self.dispatch(job, tracker)

    def requeue(self, job: Job, counts_as_attempt: bool) -> None:
        """Makes a returned or lost run ready again."""
        job.execution, job.state = None, "CANCELLED" if job.cancelled else "READY"
        job.attempt += counts_as_attempt
        self.changed.notify_all()

    def finish(self, job: Job, request: Json) -> None:
        """Applies the result that a TaskTracker reported."""
        assert job.execution is not None
        stopped = job.execution.stop is not None
        job.ended.append(job.execution.id)
        job.execution, action = None, request["action"]
        job.error, job.result = request.get("error", ""), bytes_of(request, "result")
        retry = job.spec.get("retry", {})
        if action == "EXECUTE_SUCCESS":
            job.state = "SUCCEEDED"
        elif action == "EXECUTE_FAILED" or stopped:
            job.state = "CANCELLED" if job.cancelled else "FAILED"
        elif job.retries < retry.get("retries_max", 0):
            job.retries += 1
            job.due = time.monotonic() + milliseconds(request.get("retry_after") or retry.get("fixed", "30s")) / 1000
            self.requeue(job, counts_as_attempt=True)
        else:
            job.state = "DEAD"
        self.changed.notify_all()


def committed(index: int) -> Json:
    return {"log_index": 100 + index, "term": 1, "replayed": False}


def plan_of(spec: Json) -> Json:
    """A job with the param `warning` gets a warning with that message."""
    message = spec.get("params", {}).get("warning")
    return {"plan": {"warnings": [{"code": "DECLARATION_IGNORED", "message": message}]}} if message else {}


def rejection(reason: str, path: str, problem: str) -> Json:
    violations = [{"field": path, "problem": problem}] if path else []
    return {"outcome": "REFUSED", "revision": 0, "refusal": {"reason": reason, "message": f"{path}: {problem}".lstrip(": "),
                                                            "violations": violations}}


def payload_of(spec: Json) -> bytes:
    return bytes_of(spec, "payload")


def bytes_of(request: Json, name: str) -> bytes:
    return b64decode(request.get(f"{name}_base64", ""))
