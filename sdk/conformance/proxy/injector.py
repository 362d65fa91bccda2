"""Decides which requests meet a fault, and counts the faults that were delivered. `http1` and `grpc_calls` put them on the wire."""

import json
from dataclasses import dataclass
from typing import Protocol

from scripted.cluster import Cluster, normalise
from scripted.values import ApiError, Json

from .faults import Fault


@dataclass(eq=False)
class Injection:
    """An order to inject a fault into the requests of one call, or of `all` calls."""

    fault: Fault
    call: str
    # None means until the faults are cleared.
    times: int | None = 1
    # These restrict the fault to requests whose JSON contains a text, or that have at least this many jobs or results.
    containing: str = ""
    batch_min: int = 0
    # A correct SDK may avoid an optional fault.
    is_optional: bool = False
    # These set the fields of an API error.
    retry_after: int | None = None
    not_applied: bool = True
    selected: int = 0
    delivered: int = 0

    def applies_to(self, call: str, request: Json) -> bool:
        batch = request.get("jobs") or request.get("results", [])
        return (self.call in (call, "all") and self.selected != self.times and len(batch) >= self.batch_min
                and (not self.containing or self.containing in json.dumps(request)))

    def is_proven(self) -> bool:
        return self.is_optional or self.delivered >= (self.times or 1)


@dataclass
class Intercepted(Exception):
    """The caller must get a fault. `response` is the cluster's response, if there is one."""

    injection: Injection
    response: Json | ApiError


class Rewriter(Protocol):
    """Changes the traffic, so that a correct SDK appears to break a rule."""

    def request(self, call: str, request: Json) -> Json: ...

    def response(self, response: Json) -> Json: ...


class Injector:
    """The state of the proxies of all JobTrackers. The cluster's condition guards it."""

    def __init__(self, cluster: Cluster, rewriter: Rewriter) -> None:
        self.cluster, self.rewriter = cluster, rewriter
        # The first injection that applies to a request is used.
        self.injections: list[Injection] = []
        # These reject revoked tokens. They are never cleared, and an SDK that reloads its token early never meets them.
        self.revocations: list[Injection] = []
        # The error pages for the next calls of each gRPC method.
        self.deferred: dict[str, list[Intercepted]] = {}

    def forward(self, node: int, call: str, request: Json) -> Json:
        """Returns the cluster's response. Raises `ApiError`, `Intercepted`, or `ConnectionError` if the JobTracker was frozen."""
        request = self.rewriter.request(call, normalise(request))
        with self.cluster.changed:
            injection = self.select(call, request)
            if injection and injection.fault.effect == "delay":
                self.confirm(injection)
                self.cluster.changed.wait_for(lambda: injection not in self.injections or self.cluster.jobs.stopped)
                injection = self.select(call, request)
            self.cluster.record(node, call, request, injection.fault.name if injection else None)
            self.hang_if_frozen(node)
            if injection:
                injection.selected += 1
                raise Intercepted(injection, self.intercepted_response(injection, node, call, request))
            response = self.cluster.handle(node, call, request)
            self.hang_if_frozen(node)
        return self.rewriter.response(response)

    def select(self, call: str, request: Json) -> Injection | None:
        return next((each for each in self.injections + self.revocations if each.applies_to(call, request)), None)

    def intercepted_response(self, injection: Injection, node: int, call: str, request: Json) -> Json | ApiError:
        fault = injection.fault
        response: Json | ApiError
        try:
            response = self.cluster.handle(node, call, request) if fault.forwards else {}
        except ApiError as error:
            response = error
        if fault.unknown_field:
            return ApiError(fault.status, "INVALID_ARGUMENT", "is unknown; remove it or check its spelling", [fault.unknown_field])
        if fault.effect == "api error":
            return ApiError(fault.status, fault.name, retry_after=injection.retry_after, not_applied=injection.not_applied and not fault.forwards)
        return response

    def hang_if_frozen(self, node: int) -> None:
        if node in self.cluster.frozen:
            self.cluster.changed.wait_for(lambda: node not in self.cluster.frozen or self.cluster.jobs.stopped)
            raise ConnectionResetError

    def confirm(self, injection: Injection) -> None:
        """Records that a fault is being sent to a caller that still waits for its response."""
        with self.cluster.changed:
            injection.delivered += 1
            self.cluster.changed.notify_all()

    def postpone(self, injection: Injection) -> None:
        """Keeps a fault for the next request, because the caller of this one has gone."""
        with self.cluster.changed:
            injection.selected -= 1
