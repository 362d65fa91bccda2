"""The gRPC API of a scripted JobTracker, for the SDK in Rust. Calls go to the same cluster as those over HTTP.

A session's stream is served by polling for the TaskTracker, so that the same promises and the same faults hold for it.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import grpc
from google.rpc import error_details_pb2, status_pb2

from python_kit import reserve_port

from .cluster import Broken, Cluster
from .protocol import fill, kind, said, service
from .streams import Listening, Session, Stream
from .values import Json, Refused

STREAMS_MAX = 64
CODES = {400: grpc.StatusCode.INVALID_ARGUMENT, 404: grpc.StatusCode.NOT_FOUND, 409: grpc.StatusCode.ALREADY_EXISTS,
         429: grpc.StatusCode.RESOURCE_EXHAUSTED, 503: grpc.StatusCode.UNAVAILABLE, 504: grpc.StatusCode.DEADLINE_EXCEEDED}
CALLS = {"Submit": "submit", "Cancel": "cancel", "Terminate": "terminate", "Wait": "wait", "GetJob": "wait"}


class JobTracker:
    """One scripted JobTracker."""

    def __init__(self, cluster: Cluster, number: int) -> None:
        self.cluster, self.number, self.port = cluster, number, reserve_port()
        self.server: Any = None
        cluster.members.append(self)
        self.up()

    @property
    def address(self) -> str:
        return f"127.0.0.1:{self.port}"

    def up(self) -> None:
        self.server = grpc.server(ThreadPoolExecutor(STREAMS_MAX), options=[("grpc.so_reuseport", 0), ("grpc.max_receive_message_length", -1)])
        self.server.add_generic_rpc_handlers((
            self.handlers("JobService", {**CALLS, "OpenClient": ""}), self.handlers("LeadershipService", {"Subscribe": ""}),
            self.handlers("TaskTrackerService", {"Session": ""}), self.handlers("JobClientService", {"Listen": ""})))
        self.server.add_insecure_port(self.address)
        self.server.start()

    def down(self) -> None:
        """As if its process were killed."""
        server, self.server = self.server, None
        if server:
            server.stop(0).wait()

    def handlers(self, name: str, calls: dict[str, str]) -> Any:
        methods = {method.name: method for method in service(name).methods}
        found = {}
        for each, call in calls.items():
            method = methods[each]
            request = kind(method.input_type.name).FromString
            own = {"Session": self.session, "Listen": self.listen, "Subscribe": self.subscribe, "OpenClient": self.open_client}
            answer: Callable[[Any, Any], Any] = own.get(each) or self.unary(call, kind(method.output_type.name))
            made = (grpc.stream_stream_rpc_method_handler if each in ("Session", "Listen") else
                    grpc.unary_stream_rpc_method_handler if each == "Subscribe" else grpc.unary_unary_rpc_method_handler)
            found[each] = made(answer, request, lambda message: message.SerializeToString())
        return grpc.method_handlers_generic_handler(f"raftsman.v1.{name}", found)

    def call(self, call: str, asked: Json, context: Any) -> Json:
        token = dict(context.invocation_metadata()).get("authorization", "").removeprefix("Bearer ")
        return self.cluster.call(self.number, call, {**asked, **({"token": token} if token else {})})

    def unary(self, call: str, answers: Any) -> Callable[[Any, Any], Any]:
        def answer(request: Any, context: Any) -> Any:
            asked = said(request)
            key = asked.pop("idempotency", None)
            if call != "wait":
                asked["key"] = str(key) if key else None
            elif "run_id" in asked:
                asked["job_id"] = asked["run_id"]
            try:
                return fill(answers(), self.call(call, asked, context))
            except Refused as refusal:
                refuse(refusal, context)
            except Broken:
                context.abort(grpc.StatusCode.UNAVAILABLE, "connection reset")

        return answer

    def open_client(self, request: Any, context: Any) -> Any:
        with self.cluster.news:
            self.cluster.clients += 1
            told = {"client_id": f"{self.cluster.clients}.0", "window": 1024, "committed": {"log_index": 1, "term": 1}}
        return fill(kind("OpenClientResponse")(), told)

    def subscribe(self, request: Any, context: Any) -> Iterator[Any]:
        """Who leads: now, and whenever that changes."""
        told = None
        while context.is_active() and not self.cluster.jobs.over:
            leads = self.cluster.leads()
            if leads != told and self.number not in self.cluster.silent:
                told = leads
                yield fill(kind("SubscribeResponse")(), leads)
            with self.cluster.news:
                self.cluster.news.wait(0.05)

    def session(self, requests: Iterator[Any], context: Any) -> Iterator[Any]:
        return self.stream(Session(self.cluster, self.number, requests, lambda call, asked: self.call(call, asked, context)), context)

    def listen(self, requests: Iterator[Any], context: Any) -> Iterator[Any]:
        return self.stream(Listening(self.cluster, self.number, requests, lambda call, asked: self.call(call, asked, context)), context)

    def stream(self, stream: Stream, context: Any) -> Iterator[Any]:
        context.add_callback(stream.end)
        for work in (stream.hear, stream.poll):
            threading.Thread(target=stream.guarded, args=(work,), daemon=True).start()
        yield from stream.told()
        if stream.broken:
            context.abort(grpc.StatusCode.UNAVAILABLE, "connection reset")


def refuse(refusal: Refused, context: Any) -> None:
    """As the rich errors of gRPC."""
    code = CODES[refusal.status]
    status = status_pb2.Status(code=code.value[0], message=refusal.message)
    info = error_details_pb2.ErrorInfo(reason=refusal.reason, domain="raftsman", metadata={"retryable": str(refusal.retryable).lower()})
    status.details.add().Pack(info)
    if refusal.fields:
        wrong = [{"field": field, "description": refusal.message} for field in refusal.fields]
        status.details.add().Pack(error_details_pb2.BadRequest(field_violations=wrong))
    if refusal.retry_after:
        retry = error_details_pb2.RetryInfo()
        retry.retry_delay.seconds = refusal.retry_after
        status.details.add().Pack(retry)
    trailers = [("grpc-status-details-bin", status.SerializeToString())]
    if refusal.not_applied:
        trailers.append(("x-raftsman-outcome", "not-applied"))
    context.set_trailing_metadata(trailers)
    context.abort(code, refusal.message)

