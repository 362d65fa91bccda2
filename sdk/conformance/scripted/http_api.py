"""Converts between the HTTP API and the mock cluster's calls."""

import json
import re
from email.message import Message
from typing import Any, NamedTuple
from urllib.parse import parse_qsl, unquote, urlsplit

from .values import ApiError, Json, bytes_fields, compact_json, parse_request

JOB = r"/v1/jobs/(?P<job_id>[^/]+)"
TASK = r"/v1/groups/(?P<node_group>[^/]+)/tasks/(?P<task_id>[^/]+)"
ROUTES = {
    "submit": "POST /v1/jobs(?:/batch)?",
    "cancel": f"POST {JOB}/cancel",
    "terminate": f"POST {JOB}/runs/(?P<number>[0-9]+)/terminate",
    "wait": f"GET (?:{JOB}|{TASK})(?:/runs/0)?(?:/result)?",
    "wait_many": "POST /v1/results",
    "cluster": "GET /v1/cluster",
    "watch": "GET /v1/leadership",
    "register": "POST /v1/schedules",
    "declare": "POST /v1/job-sets/(?P<job_set>[^/]+)/declare",
    "feedback": "POST /v1/poll-feedback",
    "signal": f"POST {JOB}/runs/(?P<number>[0-9]+)/signal",
    "write_checkpoint": "POST /v1/checkpoints/write",
    "read_checkpoints": "POST /v1/checkpoints/read",
    **{call: f"POST /v1/{call}" for call in ("poll", "polls", "complete", "report", "return", "emit", "inputs")},
}
JSON_HEADERS = {"content-type": "application/json"}


class HttpResponse(NamedTuple):
    status: int
    headers: dict[str, str]
    body: bytes


def decode(method: str, target: str, headers: Message, body: str) -> tuple[str, Json]:
    """Returns the call's name and its request."""
    url = urlsplit(target)
    call, path_fields = route(method, url.path)
    if body and headers.get_content_type() != "application/json":
        raise ApiError(415, "MEDIA_TYPE_UNSUPPORTED", "the HTTP API accepts only JSON")
    bytes_names = ("value",) if call == "write_checkpoint" else ("payload", "result")
    fields = parse_request(body, bytes_names) if body and method == "POST" else {}
    if not isinstance(fields, dict):
        raise ApiError(400, "INVALID_ARGUMENT", "the body is not a JSON object")
    request = {**fields, **({"task": path_fields} if "task_id" in path_fields else path_fields), **dict(parse_qsl(url.query))}
    if call == "submit" and "jobs" not in request:
        request = {"jobs": [request]}
    if request.get("heartbeat_only"):
        call = "heartbeat"
    if "number" in request:
        request["run_id"] = f"{request.pop('job_id')}/{request.pop('number')}"
    if call == "wait" and "timeout" not in request:
        request["timeout"] = request.pop("wait", "30s" if url.path.endswith("/result") else "0s")
    if call in ("submit", "register", "cancel", "terminate", "signal"):
        request["key"] = headers.get("idempotency-key")
    if "x-raftsman-shared" in headers:
        request["is_shared"] = True
    if process_number := headers.get("x-raftsman-process"):
        request["process_number"] = int(process_number)
    if token := headers.get("authorization"):
        request["token"] = token.removeprefix("Bearer ")
    return call, request


def route(method: str, path: str) -> tuple[str, Json]:
    for call, pattern in ROUTES.items():
        if found := re.fullmatch(pattern, f"{method} {path}"):
            return call, {name: unquote(value) for name, value in found.groupdict().items() if value is not None}
    raise ApiError(404, "PATH_UNKNOWN", f"the mock cluster does not serve {method} {path}")


def encode(target: str, response: Json | ApiError) -> HttpResponse:
    path = urlsplit(target).path
    if path == "/v1/jobs" and isinstance(response, dict):
        response = single_submit_response(response)
    if path == "/v1/leadership" and isinstance(response, dict):
        # Over HTTP, the leader watch only speeds up a failover. Without its events, the stories test the SDK's timeouts.
        response = ApiError(404, "PATH_UNKNOWN", "the mock cluster sends no leadership events over HTTP")
    if isinstance(response, ApiError):
        return encode_error(response)
    return HttpResponse(200, JSON_HEADERS, f"{compact_json(encode_bytes(response))}\n".encode())


def encode_error(error: ApiError) -> HttpResponse:
    details: list[Json] = [{"@type": "type.googleapis.com/google.rpc.ErrorInfo", "domain": "raftsman", "reason": error.reason,
                            "metadata": {"retryable": json.dumps(error.retryable)}}]
    if error.fields:
        violations = [{"field": field, "description": error.message} for field in error.fields]
        details.append({"@type": "type.googleapis.com/google.rpc.BadRequest", "field_violations": violations})
    headers = dict(JSON_HEADERS)
    if error.not_applied:
        headers["x-raftsman-outcome"] = "not-applied"
    if error.retry_after:
        headers["retry-after"] = str(error.retry_after)
    body = {"error": {"code": error.status, "status": error.code_name, "message": error.message, "details": details}}
    return HttpResponse(error.status, headers, f"{compact_json(body)}\n".encode())


def single_submit_response(batch: Json) -> Json | ApiError:
    """Outside a batch, a rejected job fails the whole call."""
    result = batch["results"][0]
    if result["outcome"] != "REFUSED":
        return {**result, "committed": batch["committed"]}
    rejection = result["refusal"]
    fields = [violation["field"] for violation in rejection["violations"]]
    return ApiError(400 if fields else 409, rejection["reason"], rejection["message"], fields)


def encode_bytes(value: Any) -> Any:
    if isinstance(value, list):
        return [encode_bytes(each) for each in value]
    if not isinstance(value, dict):
        return value
    fields: Json = {}
    for name, each in value.items():
        fields.update(bytes_fields(each, name) if isinstance(each, bytes) else {name: encode_bytes(each)})
    return fields
