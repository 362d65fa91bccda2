"""Distinguishes the cluster's responses from foreign ones, such as a proxy's pages, and decides which are retried.

`sdk/conformance/rules/responses.json` specifies these rules for all SDKs.
"""

from typing import Any

from ..errors import NotAllowed, NotApplied, OutcomeUnknown, RaftsmanError, Rejected, rejection
from ._http import HttpResponse
from ._old_servers import unknown_field
from ._request import Request, Sender

#: The statuses with which the cluster asks for a retry.
_RETRYABLE_STATUSES = (408, 429, 502, 503, 504)
#: A field that the cluster always returns, by method and route. `*` stands for a name or an id. A run has its job's routes.
_REQUIRED_FIELDS = {
    "POST poll": "stop_working_after",
    "POST report": "logs",
    "POST emit": "items",
    "POST inputs": "inputs",
    "POST poll-feedback": "feedback",
    "POST job-sets/*/declare": "renew_after",
    "POST job-sets/*/apply": "results",
    "POST jobs": "outcome",
    "POST jobs/select": "ids",
    "POST results": "results",
    "POST jobs/bulk": "done",
    "POST jobs/*": "results",
    "POST jobs/*/backfill": "exists",
    "POST jobs/*/signal": "run_id",
    "POST groups/*/tasks/*/signal": "run_id",
    "POST clients": "client_id",
    "POST calendars/*": "changed",
    "POST groups/*/gates/*": "changed",
    "POST groups/*/pause": "changed",
    "POST groups/*/resume": "changed",
    "POST groups/*/cancel-waiting": "cancelled",
    "DELETE groups/*/schedules/*": "deleted",
    "POST crons/preview": "instants",
    "GET access/caller": "asked",
    "GET cluster": "nodes",
    "GET jobs": "jobs",
    "GET jobs/counts": "total",
    "GET jobs/*": "job",
    "GET jobs/*/result": "done",
    "GET jobs/*/logs": "entries",
    "GET jobs/*/runs": "runs",
    "GET jobs/*/steps": "steps",
    "GET jobs/*/children": "children",
    "GET jobs/*/explain": "causes",
    "GET jobs/*/checkpoints": "checkpoints",
    "GET groups": "node_groups",
    "GET nodes": "nodes",
    "GET schedules": "schedules",
    "GET calendars": "calendars",
    "GET calendars/*": "calendar",
    "GET groups/*/tasks/*": "job",
    "GET groups/*/gates": "gates",
    "GET groups/*/gates/*": "gate",
}


class AttemptFailed(Exception):
    """One attempt failed with a retryable error. With `is_outage`, a request with other content would have failed too."""

    def __init__(self, error: RaftsmanError, *, retry_after: float = 0.0, is_outage: bool = True) -> None:
        super().__init__(str(error))
        self.error, self.retry_after, self.is_outage = error, retry_after, is_outage


class OldJobTracker(AttemptFailed):
    """A JobTracker does not know a field of a worker's request. Another one, or the same after its upgrade, accepts it."""

    def __init__(self, target: str, field: str) -> None:
        text = f"a JobTracker is older than this SDK, and does not know the field {field} of {target}"
        super().__init__(NotApplied(text, reason="INVALID_ARGUMENT", retryable=True), is_outage=False)


def is_complete(request: Request, value: dict[str, Any]) -> bool:
    """Whether the body of a successful response has what the cluster returns for this request."""
    route = request.target[len("/v1/") :].partition("?")[0]
    if route == "complete":
        return _has_one_outcome_each(value.get("answers"), (request.body or {})["results"])
    if route == "polls" and request.body:
        results = value.get("results")
        return isinstance(results, list) and len(results) == len(request.body["polls"]) and all(map(_is_poll_result, results))
    if route == "jobs/batch" and request.body:
        return _has_one_outcome_each(value.get("results"), request.body["jobs"])
    if route == "schedules" and request.body:
        return bool(value.get("job_id") or value.get("end_reason"))
    if route.startswith("checkpoints/") and request.body:
        has_outcome = not request.body.get("name") or any(map(value.get, ("checkpoint", "park", "compared_waits")))
        return has_outcome and str(value.get("execution")) == str(request.body["execution"])
    if route == "return":  # Its response has no fields. The cluster delivers an execution again if its return was lost.
        return "error" not in value
    return value.get(_REQUIRED_FIELDS.get(f"{request.method} {route}") or _required_field(request.method, route)) is not None


def response_error(request: Request, response: HttpResponse, value: Any) -> Exception:
    """Returns `AttemptFailed` if an unsuccessful response is retried, and otherwise the error for the caller."""
    sender = request.sender
    try:
        error = value["error"]
        details = {detail["@type"].rpartition(".")[2]: detail for detail in error.get("details", [])}
        reason, message = details["ErrorInfo"]["reason"], error["message"]
        violations = details.get("BadRequest", {}).get("field_violations", [])
        fields = {item["field"]: item["description"] for item in violations}
    except KeyError, TypeError, AttributeError:
        return _foreign_error(sender, response)
    if details["ErrorInfo"].get("domain") != "raftsman" or response.status < 400:
        return _foreign_error(sender, response)
    if field := unknown_field(request, fields):
        return OldJobTracker(request.target, field)
    maybe_done = response.headers.get("x-raftsman-outcome") != "not-applied"
    is_outage = response.status in _RETRYABLE_STATUSES or reason == "STREAM_REPLACED"
    if is_outage or (response.status >= 500 and sender is not Sender.CLIENT):
        retryable = NotApplied(message, reason=reason, retryable=True, maybe_done=maybe_done)
        return AttemptFailed(retryable, retry_after=_retry_after(response), is_outage=is_outage)
    if response.status >= 500:
        return OutcomeUnknown(message, reason=reason, maybe_done=maybe_done)
    metadata = details["ErrorInfo"].get("metadata")
    return rejection(reason, message, status=response.status, fields=fields, metadata=metadata)


def final_error(last: RaftsmanError, maybe_done: bool) -> RaftsmanError:
    """Returns the error of a request that is not retried any more."""
    kind = OutcomeUnknown if maybe_done else NotApplied
    summary = "request outcome unknown" if maybe_done else "request not applied"
    error = kind(f"{summary}: {last}", retryable=True, maybe_done=maybe_done)
    error.reason = last.reason
    return error


def _foreign_error(sender: Sender, response: HttpResponse) -> Exception:
    status, excerpt = response.status, " ".join(response.text[:1000].split())[:200] or "(empty)"
    message = f"unexpected response with status {status}, which is not from a JobTracker: {excerpt}"
    # A whole page suggests a wrong address, unlike JSON that was cut off.
    is_temporary = status < 300 and (sender is Sender.CLIENT or (excerpt.startswith("{") and response.value() is None))
    error: RaftsmanError
    if sender is Sender.CONNECTED or status in (408, 429) or status >= 500 or is_temporary:
        error = NotApplied(message, retryable=True, maybe_done=True)
    else:
        # A proxy's 404 or 409 says nothing about a job, so it is neither `NotFound` nor `Conflict`.
        kind = OutcomeUnknown if status < 300 else NotAllowed if status in (401, 403) else Rejected
        error = kind(f"{message}; check RAFTSMAN_ADDR and any proxy", maybe_done=status < 300)
    error._foreign_status = status
    return AttemptFailed(error, retry_after=_retry_after(response), is_outage=False) if error.retryable else error


def _retry_after(response: HttpResponse) -> float:
    seconds = response.headers.get("retry-after", "")
    return float(seconds) if seconds.isdecimal() else 0.0


def _has_one_outcome_each(outcomes: Any, sent: list[Any]) -> bool:
    if not isinstance(outcomes, list) or len(outcomes) != len(sent):
        return False
    return all(isinstance(item, dict) and "outcome" in item for item in outcomes)


def _is_poll_result(result: Any) -> bool:
    response = result.get("response") if isinstance(result, dict) else False
    return response is None or (isinstance(response, dict) and "stop_working_after" in response)


def _required_field(method: str, route: str) -> str:
    """Without an entry in the table, the field is the one that reads, actions on jobs or other changes have in common."""
    parts = route.split("/")
    pattern = "/".join("*" if index % 2 else part for index, part in enumerate(parts)).replace("/runs/*/", "/")
    return _REQUIRED_FIELDS.get(
        f"{method} {pattern}", "read" if method == "GET" else "outcome" if parts[0] == "jobs" else "committed"
    )
