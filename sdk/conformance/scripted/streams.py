"""The two streams of the protocol, each served by the calls of those who have none.

A stream polls for its TaskTracker or JobClient, and says what came as messages.
"""

from __future__ import annotations

import queue
from collections.abc import Callable, Iterator
from typing import Any

import grpc

from .cluster import Broken, Cluster
from .protocol import fill, kind, said
from .values import Json, Refused

HEARTBEAT = "200ms"
Call = Callable[[str, Json], Json]


class Stream:
    """Messages to whoever opened it, until one side ends it."""

    answers = ""

    def __init__(self, cluster: Cluster, at: int, requests: Iterator[Any], call: Call) -> None:
        self.cluster, self.at, self.requests, self.call = cluster, at, requests, call
        self.queue: queue.Queue[Any] = queue.Queue()
        self.hello: Json = said(next(requests).hello)
        self.over = self.broken = False
        self.known: set[str] = set()

    def tell(self, **message: Json) -> None:
        self.queue.put(fill(kind(self.answers)(), message))

    def told(self) -> Iterator[Any]:
        while (message := self.queue.get()) is not None:
            yield message

    def end(self) -> None:
        self.over = True
        self.queue.put(None)

    def guarded(self, work: Callable[[], None]) -> None:
        """Whatever breaks off ends the stream."""
        try:
            work()
        except (Broken, Refused):
            self.broken = True
            self.end()
        except grpc.RpcError:
            # The other side has hung up.
            self.end()

    def hear(self) -> None:
        raise NotImplementedError

    def poll(self) -> None:
        raise NotImplementedError


class Session(Stream):
    """A TaskTracker's."""

    answers = "SessionResponse"

    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        self.known = {*self.hello.get("running", []), *self.hello.get("owed", [])}
        self.who = {name: self.hello.get(name) for name in ("node_group", "identity", "start_number")}
        self.stopped: set[str] = set()
        self.drained = False
        self.draining = bool(self.hello.get("draining"))
        with self.cluster.news:
            self.cluster.trackers.greeted(self.who, self.known)

    def poll(self) -> None:
        welcomed = False
        while not self.over and not self.cluster.jobs.over:
            asked = {**self.who, "capacity": self.hello["capacity"], "kinds": self.hello.get("kinds", []), "running": sorted(self.known),
                     "draining": self.draining}
            try:
                news = self.call("poll", asked)
            except Refused as refusal:
                if welcomed or refusal.retryable:
                    raise
                self.tell(refused={"reason": refusal.reason, "message": refusal.message, "retry_after": "100ms"})
                return self.end()
            if not welcomed:
                welcomed = True
                self.tell(welcome={"session_id": news["session_id"], "term": self.cluster.term, "heartbeat_interval": HEARTBEAT,
                                   "stop_working_after": news["stop_working_after"], "limits": news["limits"], "leader": "n1"})
            self.pass_on(news)

    def pass_on(self, news: Json) -> None:
        if news["jobs"]:
            self.known |= {job["execution"] for job in news["jobs"]}
            self.tell(push={"jobs": [{**job, "term": self.cluster.term} for job in news["jobs"]]})
        for stop in news["stop"]:
            if stop["execution"] not in self.stopped:
                self.stopped.add(stop["execution"])
                self.tell(terminate=stop)
        if "drain" in news and not self.drained:
            self.drained = True
            self.tell(drain=news["drain"])

    def hear(self) -> None:
        for request in self.requests:
            word = request.WhichOneof("message")
            message = said(request).get(word, {})
            if word == "heartbeat" and self.at not in self.cluster.silent:
                self.tell(heartbeat_ack={"sequence": message["sequence"]})
            elif word == "completed" and message.get("results"):
                answers = self.call("complete", {**self.who, "results": message["results"]})["answers"]
                self.known -= {answer["execution"] for answer in answers}
                self.tell(completed_ack={"answers": answers})
            elif word == "biz_logs":
                logs = self.call("report", {**self.who, "logs": message["executions"]})["logs"]
                self.tell(biz_logs_ack={"executions": logs})
            elif word == "progress":
                self.call("report", {**self.who, "progress": message["executions"]})
            elif word == "returned":
                self.known -= set(message["executions"])
                self.call("return", {**self.who, **message})
            elif word == "leave":
                self.draining = True
                if message.get("done"):
                    self.call("poll", {**self.who, "draining": True, "leave": True})
                    break
        self.end()


class Listening(Stream):
    """A JobClient's that hears feedback."""

    answers = "ListenResponse"

    def poll(self) -> None:
        self.tell(welcome={"term": self.cluster.term})
        while not self.over and not self.cluster.jobs.over:
            feedback = self.call("hear", {**self.hello, "window": self.hello.get("window", 64), "handling": sorted(self.known)})["feedback"]
            if feedback:
                self.known |= {one["run_id"] for one in feedback}
                self.tell(feedback={"feedback": feedback})

    def hear(self) -> None:
        for request in self.requests:
            message = said(request)
            heard, failed = message.get("heard", {}).get("run_ids", []), message.get("failed", {}).get("failures", [])
            # Answered at once, as who leaves is.
            self.call("hear", {**self.hello, "heard": heard, "failed": failed, "leave": True})
            self.known -= {*heard, *(one["run_id"] for one in failed)}
        self.end()
