"""The gRPC streams. Each makes the equivalent HTTP calls on behalf of its client, so the same rules and faults apply to both protocols."""

import threading
from collections.abc import Callable, Iterator
from typing import Protocol

from .cluster import Cluster
from .trackers import LEADER_LEVEL
from .values import ApiError, Json

HEARTBEAT_INTERVAL = "200ms"
# A waiting stream notices within this many seconds that its client has gone.
WATCH_PAUSE = 1.0


class Stream(Protocol):
    """One streaming call."""

    cluster: Cluster
    node: int
    requests: Iterator[Json]

    def is_open(self) -> bool: ...

    def send(self, response: Json) -> None: ...

    def call(self, call: str, request: Json) -> Json:
        """Calls the cluster through the proxy."""

    def spawn(self, work: Callable[[], None]) -> None:
        """Runs `work` on another thread. The stream ends when it returns."""


def watch_leader(stream: Stream) -> None:
    update, sent = stream.call("watch", {}), None
    while stream.is_open():
        if update != sent and stream.node not in stream.cluster.frozen:
            stream.send(sent := update)
        with stream.cluster.changed:
            if stream.cluster.leadership() == update:
                stream.cluster.changed.wait(WATCH_PAUSE)
            update = stream.cluster.leadership()


class Session:
    """A TaskTracker's session."""

    def __init__(self, stream: Stream) -> None:
        self.stream, self.cluster = stream, stream.cluster
        self.hello = next(stream.requests)["hello"]
        self.sender = {name: self.hello.get(name) for name in ("node_group", "identity", "start_number")}
        self.held = {*self.hello.get("running", []), *self.hello.get("owed", [])}
        self.answered: set[str] = set()
        self.stops_sent: set[str] = set()
        self.drain_sent = False
        self.has_lease = threading.Event()
        self.draining = bool(self.hello.get("draining"))
        # The capacity limits the pushes, so only the cases with an old leader need to know what the TaskTracker has pulled.
        self.has_old_leader = self.cluster.trackers.limits.get("leader_level", 0) < LEADER_LEVEL
        self.free_slots = 0

    def run(self) -> None:
        with self.cluster.changed:
            self.cluster.trackers.reconnect(self.sender, self.held)
        try:
            update = self.poll()
        except ApiError as error:
            if error.retryable:
                raise
            self.stream.send({"refused": {"reason": error.reason, "message": error.message, "retry_after": "100ms"}})
            return
        self.stream.send({"welcome": {**update, "term": self.cluster.term, "heartbeat_interval": HEARTBEAT_INTERVAL, "leader": "n1"}})
        self.stream.spawn(self.receive)
        # A TaskTracker that has lost its lease has no free slots until a heartbeat is acknowledged.
        while self.stream.is_open() and not self.has_lease.wait(WATCH_PAUSE):
            pass
        while self.stream.is_open():
            self.deliver(update)
            update = self.poll()

    def poll(self) -> Json:
        names = ("continues_at_most_once", "excludes_commands", "fixed_identity", "secret_kinds", "failure_handler_kinds")
        traits = {name: self.hello.get(name) for name in names}
        return self.call("poll", {"capacity": self.hello["capacity"], "kinds": self.hello.get("kinds", []), "running": sorted(self.held),
                                  "draining": self.draining, "full": self.has_old_leader and not self.free_slots,
                                  "process_number": self.hello.get("process_number"), **traits})

    def call(self, call: str, request: Json) -> Json:
        return self.stream.call(call, {**self.sender, **request})

    def deliver(self, update: Json) -> None:
        if update["jobs"]:
            self.held |= {job["execution"] for job in update["jobs"]}
            self.stream.send({"push": {"jobs": [{**job, "term": self.cluster.term} for job in update["jobs"]]}})
        for stop in update["stop"]:
            if stop["execution"] not in self.stops_sent:
                self.stops_sent.add(stop["execution"])
                self.stream.send({"terminate": stop})
        if "drain" in update and not self.drain_sent:
            self.drain_sent = True
            self.stream.send({"drain": update["drain"]})

    def receive(self) -> None:
        for request in self.stream.requests:
            (name, message), = request.items()
            if name == "heartbeat" and self.stream.node not in self.cluster.frozen:
                self.stream.send({"heartbeat_ack": {"sequence": message["sequence"]}})
                self.has_lease.set()
                # A leader asks about an execution that the heartbeats omit, and then reclaims it.
                self.held -= self.answered - set(message.get("running", []))
            elif name == "completed" and message.get("results"):
                response = self.call("complete", {"results": message["results"]})
                answered = {each["execution"] for each in response["answers"]}
                self.held -= answered
                self.answered |= answered
                if logs := self.cluster.trackers.report({"logs": message["results"]})["logs"]:
                    self.stream.send({"biz_logs_ack": {"executions": logs}})
                self.stream.send({"completed_ack": response})
            elif name == "pull":
                self.free_slots = message.get("free_slots", 0)
            elif name == "biz_logs":
                self.stream.send({"biz_logs_ack": {"executions": self.call("report", {"logs": message["executions"]})["logs"]}})
            elif name == "progress":
                self.call("report", {"progress": message["executions"]})
            elif name == "returned":
                self.call("return", message)
                self.held -= set(message["executions"])
            elif name == "samples":
                self.store_samples(message["samples"])
            elif name == "leave":
                self.draining = True
                if message.get("done"):
                    self.call("poll", {"draining": True, "leave": True})
                    return

    def store_samples(self, samples: list[Json]) -> None:
        with self.cluster.changed:
            session = self.cluster.trackers.sessions[self.hello["identity"]]
            session.samples.update({int(sample["number"]): sample for sample in samples})
            self.cluster.changed.notify_all()


class Listener:
    """A feedback listener's stream."""

    def __init__(self, stream: Stream) -> None:
        self.stream = stream
        self.hello = {"window": 64, **next(stream.requests)["hello"]}
        self.handling: set[str] = set()

    def run(self) -> None:
        self.stream.send({"welcome": {"term": self.stream.cluster.term}})
        self.stream.spawn(self.receive)
        while self.stream.is_open():
            response = self.stream.call("feedback", {**self.hello, "handling": sorted(self.handling)})
            if response["feedback"]:
                self.handling |= {item["run_id"] for item in response["feedback"]}
                self.stream.send({"feedback": response})

    def receive(self) -> None:
        for request in self.stream.requests:
            handled, failed = request.get("heard", {}).get("run_ids", []), request.get("failed", {}).get("failures", [])
            # With `leave`, the call returns at once and delivers nothing.
            self.stream.call("feedback", {**self.hello, "heard": handled, "failed": failed, "leave": True})
            self.handling -= {*handled, *(item["run_id"] for item in failed)}


STREAMS: dict[str, Callable[[Stream], None]] = {
    "Subscribe": watch_leader,
    "Session": lambda stream: Session(stream).run(),
    "Listen": lambda stream: Listener(stream).run(),
}
