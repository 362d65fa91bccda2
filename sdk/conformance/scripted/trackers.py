"""The mock cluster's TaskTracker calls, which follow docs/reference/workers.md."""

import time
from contextlib import suppress
from dataclasses import dataclass, field

from .jobs import Execution, Job, Jobs, bytes_of
from .values import ApiError, Json

# A real cluster waits for one second. No rule depends on that, and a shorter wait speeds up the suite.
POLL_WAIT = 0.2
FEATURE_LEVEL = 20
# The highest feature level of the leader's release. A worker takes no jobs from a leader with a lower one.
LEADER_LEVEL = 21
LIMITS = {"result_bytes_max": 65536, "error_bytes_max": 8192, "biz_log_bytes_max": 65536, "terminate_grace": "10s",
          "error_origin_bytes_max": 256, "samples_per_poll_max": 100, "result_lines_bytes_max": 1000, "progress_message_bytes_max": 256,
          "leader_level": LEADER_LEVEL}


@dataclass
class Session:
    """One incarnation of a TaskTracker."""

    start_number: int
    newest: int = 0
    # The newest poll.
    poll: Json = field(default_factory=dict)
    # The highest number of a poll whose wait a heartbeat has ended.
    no_wait_for: int = -1
    # Whether its process has ended, which frees its identity.
    gone: bool = False
    # A poll that was in flight when its process was killed must not revive the session.
    killed: bool = False
    drain: Json | None = None
    drain_sent: bool = False
    # The samples that it has reported, by number.
    samples: dict[int, Json] = field(default_factory=dict)


class Trackers:
    """All TaskTrackers, by their identities."""

    def __init__(self, jobs: Jobs, stop_working_after: str) -> None:
        self.jobs, self.changed = jobs, jobs.changed
        self.stop_working_after = stop_working_after
        # If this is set, heartbeats get another lease than polls.
        self.heartbeat_lease = ""
        # If this is set, the wait of an HTTP poll has no time limit.
        self.holds_polls = False
        self.limits: Json = dict(LIMITS)
        self.sessions: dict[str, Session] = {}
        # These executions are delivered once more, although polls list them.
        self.redelivered: set[str] = set()
        # The results of these executions are called stale and are not stored, as a replaced leader of 0.2.0 does.
        self.discarded: set[str] = set()
        # The polls of these identities fail.
        self.rejected: set[str] = set()

    def session(self, request: Json) -> Session:
        identity = request["identity"]
        if identity in self.rejected:
            raise ApiError(400, "INVALID_ARGUMENT", "the mock cluster rejects this TaskTracker")
        known = self.sessions.get(identity)
        if known is None or (known.gone and known.start_number != request["start_number"]):
            known = self.sessions[identity] = Session(request["start_number"])
        if known.start_number != request["start_number"]:
            raise ApiError(409, "IDENTITY_IN_USE", "another live TaskTracker has this identity")
        return known

    def poll(self, request: Json) -> Json:
        self.receive(request)
        self.wait([request], request.get("process_number"))
        return self.respond(request)

    def polls(self, request: Json) -> Json:
        """Serves a shared poll. A poll that fails gets an empty entry, and ends the wait of the others."""
        polls, accepted = request["polls"], []
        for poll in polls:
            if not poll.get("heartbeat_only") and not poll.get("leave"):
                with suppress(ApiError):
                    self.receive({**poll, "process_number": request.get("process_number")})
                    accepted.append(poll)
        if len(accepted) == len(polls):
            self.wait(polls, request.get("process_number"))
        return {"results": [{"response": self.respond(poll)} if poll in accepted else {} for poll in polls]}

    def receive(self, request: Json) -> None:
        session = self.session(request)
        number = request.get("poll_number", 0)
        session.samples.update({int(sample["number"]): sample for sample in request.get("samples", [])})
        if not session.killed and number >= session.newest:
            session.newest, session.gone, session.poll = number, bool(request.get("leave")), request
            self.reconcile(request)

    def wait(self, polls: list[Json], process_number: int | None) -> None:
        """Waits until one of the polls is due. The waits of a process with several TaskTrackers end together."""
        timeout = POLL_WAIT
        if sum(session.poll.get("process_number") == process_number for session in self.sessions.values()) > 1 and process_number:
            timeout -= time.monotonic() % POLL_WAIT
        # The polls that stand for a gRPC stream have no number.
        is_held = self.holds_polls and polls[0].get("poll_number")
        self.changed.wait_for(lambda: self.jobs.stopped or any(map(self.is_due, polls)), None if is_held else timeout)

    def is_due(self, request: Json) -> bool:
        session, number = self.sessions[request["identity"]], request.get("poll_number", 0)
        return bool(request.get("leave") or request.get("no_wait") or number < session.newest or number == session.no_wait_for
                    or self.has_update(session, request))

    def respond(self, request: Json) -> Json:
        session = self.sessions[request["identity"]]
        is_current = session.start_number == request["start_number"] and not session.killed and not session.gone
        newest = is_current and request.get("poll_number", 0) == session.newest
        response = {"session_id": "41.0", "stop_working_after": self.stop_working_after, "limits": dict(self.limits),
                  "jobs": self.pushes(request) if newest else [], "stop": self.stops(request), "slots": request.get("capacity", 1)}
        if session.samples:
            response["samples_acknowledged"] = max(session.samples)
        if session.drain:
            response["drain"], session.drain_sent = session.drain, True
        return response

    def heartbeat(self, request: Json) -> Json:
        """Serves a poll with `heartbeat_only`."""
        session = self.session(request)
        if request.get("no_wait"):
            session.no_wait_for = max(session.no_wait_for, request.get("poll_number", 0))
            self.changed.notify_all()
        lease = self.heartbeat_lease or self.stop_working_after
        return {"session_id": "41.0", "stop_working_after": lease, "limits": dict(self.limits), "stop": self.stops(request)}

    def executions_of(self, identity: str) -> list[tuple[Job, Execution]]:
        """Returns the unfinished executions of a TaskTracker."""
        jobs = self.jobs.all.values()
        return [(job, job.execution) for job in jobs if job.execution and job.execution.tracker == identity]

    def reconnect(self, sender: Json, listed: set[str]) -> None:
        """When the same process opens a new stream, the executions that its hello omits are delivered again."""
        session = self.sessions.get(sender["identity"])
        if session and session.start_number == sender["start_number"]:
            for _, execution in self.executions_of(sender["identity"]):
                execution.arrived = execution.id in listed

    def reconcile(self, request: Json) -> None:
        """A listed execution has arrived. One that was listed earlier and is now omitted is lost."""
        listed = {*request.get("running", []), *request.get("owed", [])}
        for job, execution in self.executions_of(request["identity"]):
            if execution.id in listed:
                execution.arrived = True
            elif execution.id in self.discarded and execution.arrived:
                # The next leader does not know that the execution has ever arrived.
                self.discarded.remove(execution.id)
                execution.arrived = False
            elif execution.arrived:
                self.jobs.requeue(job, counts_as_attempt=True)
            elif request.get("leave") or (execution.carried_after is None and (request.get("draining") or execution.stop)):
                self.jobs.requeue(job, counts_as_attempt=False)

    def has_update(self, session: Session, request: Json) -> bool:
        stops = any(execution.stop and not execution.stop_sent for _, execution in self.executions_of(request["identity"]))
        return bool(stops or (session.drain and not session.drain_sent) or self.to_push(request))

    def to_push(self, request: Json) -> list[Job]:
        number = request.get("poll_number", 0)
        lost = [job for job, execution in self.executions_of(request["identity"]) if execution.id in self.redelivered
                or (not execution.arrived and (execution.carried_after is None or number > execution.carried_after))]
        return lost + self.to_dispatch(request)

    def to_dispatch(self, request: Json) -> list[Job]:
        held = self.executions_of(request["identity"])
        session = self.sessions[request["identity"]]
        if request.get("draining") or request.get("full") or session.drain:
            return [job for job in self.jobs.all.values() if job.is_ready() and job.spec.get("misrouted")]
        kinds, group = request.get("kinds", []), request.get("node_group")
        handlers = request.get("failure_handler_kinds") or []
        eligible = [job for job in self.jobs.all.values() if job.is_ready() and job.spec.get("node_group") == group
                and not job.spec.get("carried_late")
                and (job.spec.get("kind") in [*kinds, *handlers] or job.spec.get("misrouted") or not (kinds or "failure" in job.spec))]
        return eligible[: max(0, request.get("capacity", 1) - len(held))]

    def pushes(self, request: Json) -> list[Json]:
        messages = []
        for job in self.to_push(request):
            execution = job.execution or self.jobs.dispatch(job, request["identity"])
            self.redelivered.discard(execution.id)
            job.spec.pop("misrouted", None)
            messages.append(push(job, execution))
        return messages

    def stops(self, request: Json) -> list[Json]:
        messages = []
        for _, execution in self.executions_of(request["identity"]):
            if execution.stop and execution.id in request.get("running", []):
                execution.stop_sent = True
                messages.append({"execution": execution.id, "reason": execution.stop, "grace": self.limits["terminate_grace"]})
        return messages

    def complete(self, request: Json) -> Json:
        answers = []
        for result in request["results"]:
            held = (job for job, execution in self.executions_of(request["identity"]) if execution.id == result["execution"])
            job = next(held, None)
            if result["execution"] in self.discarded:
                job = None
            if job:
                self.jobs.finish(job, result)
            answers.append({"execution": result["execution"], "outcome": "ACCEPTED" if job else "STALE"})
        jobs = self.carry(request["identity"]) if request.get("accepts_jobs") else []
        return {"answers": answers, **({"jobs": jobs} if jobs else {})}

    def carry(self, identity: str) -> list[Json]:
        """Dispatches jobs for the response to a result. Only such a response gets a job with `carried_late`, even during a drain."""
        session = self.sessions.get(identity)
        if not session or session.gone:
            return []
        late = [job for job in self.jobs.all.values() if job.is_ready() and job.spec.pop("carried_late", False)]
        messages = []
        for job in late or self.to_dispatch(session.poll):
            if not job.spec.get("at_most_once") and not job.spec.get("misrouted"):
                execution = self.jobs.dispatch(job, identity)
                execution.carried_after = session.newest
                messages.append(push(job, execution))
        return messages

    def report(self, request: Json) -> Json:
        lines = [(log["execution"], log["lines"]) for log in request.get("logs", []) if log.get("lines")]
        return {"logs": [{"execution": execution, "up_to": each[-1]["number"]} for execution, each in lines]}

    def return_executions(self, request: Json) -> Json:
        for job, execution in self.executions_of(request["identity"]):
            if execution.id in request["executions"]:
                self.jobs.requeue(job, counts_as_attempt=request.get("reason") == "INTERRUPTED")
        return {}

    def emit(self, request: Json) -> Json:
        items = self.job_of(request).items
        items += request.get("items", [])[len(items) - request.get("first", 0):]
        return {"items": len(items), "feature_level": FEATURE_LEVEL}

    def inputs(self, request: Json) -> Json:
        inputs = self.job_of(request).spec.get("inputs", [])
        return {"inputs": [{"step": each["step"], "index": 0, "state": each.get("state", "SUCCEEDED"), "result": bytes_of(each, "result")}
                           for each in inputs]}

    def job_of(self, request: Json) -> Job:
        for job, execution in self.executions_of(request["identity"]):
            if execution.id == str(request["execution"]):
                return job
        raise ApiError(412, "EXECUTION_UNKNOWN", "this TaskTracker does not hold the execution")


def push(job: Job, execution: Execution) -> Json:
    spec = job.spec
    return {
        "execution": execution.id, "execution_id": "42.1", "run_id": job.run_id, "job_id": job.job_id, "task_id": spec.get("task_id", ""),
        "node_group": spec.get("node_group", ""), "kind": spec.get("kind", ""), "content_type": "application/octet-stream",
        "payload": job.payload, "params": spec.get("params", {}), "attempt": job.attempt, "retries": job.retries,
        "reclaims": job.attempt - 1 - job.retries, "planned_time": "2031-04-05T06:07:08.009Z", "due_time": "2031-04-05T06:07:08.009Z",
        "term": 1, "retries_left": spec.get("retries_left", 0),
        **{name: spec[name] for name in ("run_timeout", "trace", "parent", "at_most_once", "failure") if name in spec},
        **({"has_checkpoints": True} if spec.get("checkpoints") else {}),
    }
