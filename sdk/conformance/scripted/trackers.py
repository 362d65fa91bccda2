"""What a scripted cluster tells TaskTrackers: the promises of a session, by docs/guides/tasktracker-over-http.md."""

from __future__ import annotations

from dataclasses import dataclass, field

from .jobs import Execution, Job, Jobs
from .values import Json, Refused

# The real one waits a second. Less makes stories quick, and changes no rule.
POLL_WAIT = 0.2
LIMITS = {"result_bytes_max": 65536, "error_bytes_max": 8192, "biz_log_bytes_max": 65536, "terminate_grace": "10s"}


@dataclass
class Session:
    """One start of a TaskTracker."""

    start_number: int
    newest: int = 0
    # Its process is gone, so that another one may have its identity.
    gone: bool = False
    drain: Json | None = None
    drain_told: bool = False
    lines: dict[str, int] = field(default_factory=dict)


class Trackers:
    """All TaskTrackers, by their identities."""

    def __init__(self, jobs: Jobs, stop_working_after: str) -> None:
        self.jobs, self.news = jobs, jobs.news
        self.stop_working_after = stop_working_after
        self.sessions: dict[str, Session] = {}
        # Executions that are told once more, though polls name them.
        self.repeated: set[str] = set()

    def session(self, said: Json) -> Session:
        identity = said["identity"]
        known = self.sessions.get(identity)
        if known is None or (known.gone and known.start_number != said["start_number"]):
            known = self.sessions[identity] = Session(said["start_number"])
        if known.start_number != said["start_number"]:
            raise Refused(409, "IDENTITY_IN_USE", "another live TaskTracker has this identity")
        return known

    def poll(self, said: Json) -> Json:
        session, who = self.session(said), said["identity"]
        number = said.get("poll_number", 0)
        overtaken = number < session.newest
        if not overtaken:
            session.newest, session.gone = number, bool(said.get("leave"))
            self.read(said)
        if not said.get("leave"):
            self.news.wait_for(lambda: number < session.newest or self.jobs.over or self.has_news(session, said), POLL_WAIT)
        newest = not overtaken and number == session.newest and not session.gone
        answer = {"session_id": "41.0", "stop_working_after": self.stop_working_after, "limits": LIMITS,
                  "jobs": self.pushes(said) if newest else [], "stop": self.stops(said), "slots": said.get("capacity", 1)}
        if session.drain:
            answer["drain"], session.drain_told = session.drain, True
        return {**answer, "who": who}

    def of(self, who: str) -> list[tuple[Job, Execution]]:
        """What a TaskTracker was given and has not completed."""
        jobs = self.jobs.all.values()
        return [(job, job.execution) for job in jobs if job.execution and job.execution.tracker == who]

    def greeted(self, who: Json, named: set[str]) -> None:
        """What the hello of a new stream does not name is sent again, as long as the process is the same."""
        session = self.sessions.get(who["identity"])
        if session and session.start_number == who["start_number"]:
            for _, execution in self.of(who["identity"]):
                execution.arrived = execution.id in named

    def read(self, said: Json) -> None:
        """What a poll names has arrived; what it named before and no longer names is lost."""
        named = {*said.get("running", []), *said.get("owed", [])}
        for job, execution in self.of(said["identity"]):
            if execution.id in named:
                execution.arrived = True
            elif execution.arrived:
                self.jobs.again(job, counts=True)
            elif said.get("draining") or said.get("leave") or execution.stop:
                self.jobs.again(job, counts=False)

    def has_news(self, session: Session, said: Json) -> bool:
        stops = any(execution.stop and not execution.stop_told for _, execution in self.of(said["identity"]))
        return bool(stops or (session.drain and not session.drain_told) or self.to_push(said))

    def to_push(self, said: Json) -> list[Job]:
        mine = self.of(said["identity"])
        lost = [job for job, execution in mine if not execution.arrived or execution.id in self.repeated]
        session = self.sessions[said["identity"]]
        if said.get("draining") or session.drain:
            return lost
        kinds, group = said.get("kinds", []), said.get("node_group")
        fits = [job for job in self.jobs.all.values() if job.is_ready() and job.spec.get("node_group") == group
                and (not kinds or job.spec.get("kind") in kinds)]
        return lost + fits[: max(0, said.get("capacity", 1) - len(mine))]

    def pushes(self, said: Json) -> list[Json]:
        told = []
        for job in self.to_push(said):
            execution = job.execution or self.jobs.begin(job, said["identity"])
            self.repeated.discard(execution.id)
            told.append(push(job, execution))
        return told

    def stops(self, said: Json) -> list[Json]:
        told = []
        for _, execution in self.of(said["identity"]):
            if execution.stop and execution.id in said.get("running", []):
                execution.stop_told = True
                told.append({"execution": execution.id, "reason": execution.stop, "grace": "10s"})
        return told

    def complete(self, said: Json) -> Json:
        answers = []
        for result in said["results"]:
            mine = (job for job, execution in self.of(said["identity"]) if execution.id == result["execution"])
            job = next(mine, None)
            if job:
                self.jobs.end(job, result)
            answers.append({"execution": result["execution"], "outcome": "ACCEPTED" if job else "STALE"})
        return {"answers": answers}

    def report(self, said: Json) -> Json:
        lines = [(of["execution"], of["lines"]) for of in said.get("logs", []) if of["lines"]]
        return {"logs": [{"execution": execution, "up_to": each[-1]["number"]} for execution, each in lines]}

    def give_back(self, said: Json) -> Json:
        for job, execution in self.of(said["identity"]):
            if execution.id in said["executions"]:
                self.jobs.again(job, counts=said.get("reason") == "INTERRUPTED")
        return {}


def push(job: Job, execution: Execution) -> Json:
    spec = job.spec
    return {
        "execution": execution.id, "execution_id": "42.1", "run_id": job.run_id, "job_id": job.job_id, "task_id": spec.get("task_id", ""),
        "node_group": spec.get("node_group", ""), "kind": spec.get("kind", ""), "content_type": "application/octet-stream",
        "payload": job.payload, "params": spec.get("params", {}), "attempt": job.attempt, "retries": job.retries,
        "reclaims": job.attempt - 1 - job.retries, "planned_time": "2031-04-05T06:07:08.009Z", "due_time": "2031-04-05T06:07:08.009Z",
        "term": 1, **{name: spec[name] for name in ("run_timeout", "trace") if name in spec},
    }
