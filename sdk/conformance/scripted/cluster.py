"""The state that all mock JobTrackers share, and the log of the requests that they received.

`http_api` and `grpc_api` convert requests to the same dictionaries, with the field names of the HTTP API. In a request, bytes are in
`payload_base64` and `result_base64`. In a response, they are `bytes`.
"""

import threading
import time
from collections.abc import Callable

from .checkpoints import Checkpoints
from .feedback import Feedback
from .jobs import Jobs, committed
from .trackers import FEATURE_LEVEL, Trackers
from .values import ApiError, Json, canonical_duration

DURATION_FIELDS = ("retry_after", "trigger_delay", "fixed", "run_timeout", "timeout")
# An SDK makes these calls to set up its connections, and every JobTracker serves them.
CONNECTION_CALLS = ("watch", "open_client", "cluster")


class Cluster:
    """Callers must hold `changed`. JobTrackers are numbered from 1."""

    def __init__(self, stop_working_after: str) -> None:
        self.changed = threading.Condition()
        self.jobs = Jobs(self.changed)
        self.trackers = Trackers(self.jobs, stop_working_after)
        self.feedback = Feedback(self.jobs)
        checkpoints = Checkpoints(self.trackers)
        self.requests: list[Json] = []
        self.addresses: list[str] = []
        self.down: set[int] = set()
        self.frozen: set[int] = set()
        self.has_majority = True
        # If this is set, the other JobTrackers reject calls instead of forwarding them.
        self.fixed_leader = 0
        self.leader = self.term = self.clients = 0
        self.handlers: dict[str, Callable[[Json], Json]] = {
            "wait": self.jobs.wait, "poll": self.trackers.poll, "complete": self.trackers.complete, "report": self.trackers.report,
            "return": self.trackers.return_executions, "emit": self.trackers.emit, "inputs": self.trackers.inputs,
            "feedback": self.feedback.poll, "watch": lambda _: self.leadership(), "open_client": self.open_client,
            "declare": lambda _: {"renew_after": "0.200s"}, "write_checkpoint": checkpoints.write, "read_checkpoints": checkpoints.read,
            "cluster": lambda _: {"nodes": [], "feature_level": FEATURE_LEVEL}, "heartbeat": self.trackers.heartbeat,
            "wait_many": self.jobs.wait_many, "polls": self.trackers.polls,
        }

    def handle(self, node: int, call: str, request: Json) -> Json:
        if self.fixed_leader not in (0, node) and call not in CONNECTION_CALLS:
            raise ApiError(503, "NOT_LEADER")
        if call in self.handlers:
            return self.handlers[call](request)
        body = {name: value for name, value in request.items() if name not in ("key", "token", "is_shared")}
        return self.jobs.deduplicate(request.get("key"), body, call)

    def open_client(self, _: Json) -> Json:
        self.clients += 1
        return {"client_id": f"{self.clients}.0", "window": 1024, "committed": committed(0), "feature_level": FEATURE_LEVEL}

    def leadership(self) -> Json:
        """Returns a leadership update. A leader that is down or frozen is replaced."""
        members = [{"node_id": f"{node}", "name": f"n{node}", "client_address": address} for node, address in enumerate(self.addresses, 1)]
        candidates = [node for node in range(1, len(members) + 1) if node not in self.down | self.frozen and self.fixed_leader in (0, node)]
        if not candidates or not self.has_majority:
            return {"unavailable": {"term": self.term}, "jobtrackers": members}
        if self.leader not in candidates:
            self.leader, self.term = candidates[0], self.term + 1
        return {"available": {"leader": members[self.leader - 1], "term": self.term}, "jobtrackers": members}

    def record(self, node: int, call: str, request: Json, fault: str | None) -> None:
        """Logs a request. Each item of a batch gets an entry too, so that patterns do not depend on the batching."""
        entries: list[Json] = [{"call": call, **request}]
        entries += [{"call": "submitted", **job} for job in request.get("jobs", [])]
        headers: Json = {name: request[name] for name in ("process_number", "token") if name in request}
        entries += [{"call": "poll", "sent_in": call, **headers, **poll} for poll in request.get("polls", [])]
        running = {job.execution.id: job for job in self.jobs.all.values() if job.execution}
        for result in request.get("results", []):
            job = running.get(result["execution"])
            entries.append({"call": "completed", **result, "items_stored": len(job.items) if job else None})
        # A real cluster drops the lines that arrive after the result.
        entries += [{"call": "line" if log["execution"] in running else "late line", "execution": log["execution"], "sent_in": call, **line}
                    for log in [*request.get("logs", []), *request.get("results", [])] for line in log.get("lines", [])]
        entries += [{"call": "progress", **progress} for progress in request.get("progress", [])]
        entries += [{"call": "acknowledged", "run_id": run_id} for run_id in request.get("heard", [])]
        entries += [{"call": "handler failed", **failure} for failure in request.get("failed", [])]
        if call == "return":
            entries += [{"call": "returned", "execution": each, "reason": request.get("reason")} for each in request["executions"]]
        self.requests += [{"call": entry["call"], "fault": fault, **entry, "node": node, "time": time.monotonic()} for entry in entries]
        self.changed.notify_all()

    def stop(self) -> None:
        """Ends all waiting calls."""
        self.jobs.stopped = True
        self.changed.notify_all()


def normalise(request: Json) -> Json:
    """Gives equal durations and execution ids the same spelling."""
    result: Json = {}
    for name, value in request.items():
        if isinstance(value, dict):
            value = normalise(value)
        elif name in ("running", "owed") and isinstance(value, list):
            value = [str(execution) for execution in value]
        elif isinstance(value, list):
            value = [normalise(each) if isinstance(each, dict) else each for each in value]
        elif name in DURATION_FIELDS and isinstance(value, str):
            value = canonical_duration(value)
        result[name] = value
    return result
