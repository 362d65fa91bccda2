"""Tests the client's retries and errors against mock JobTrackers that inject failures."""

from __future__ import annotations

import asyncio
import pickle
import socket
import ssl
import subprocess
import threading
import time
import uuid
from datetime import datetime, timedelta, timezone
from pathlib import Path
from typing import Any

import pytest

from jobtracker import HANG_UP, Request, error_body, jobtracker
from raftsman import (
    Access,
    AsyncJobClient,
    Conflict,
    Job,
    JobClient,
    JobFailed,
    NotAllowed,
    NotApplied,
    NotFinished,
    OutcomeUnknown,
    RaftsmanError,
    Rejected,
    TaskTracker,
)
from raftsman._api import _access as access

ACCEPTED = {"job_id": "42.0", "outcome": "ACCEPTED", "revision": 1}


def accept_all(call: Request) -> Any:
    return {"results": [ACCEPTED] * len(call.body["jobs"])} if "jobs" in call.body else ACCEPTED


def test_requests_go_to_the_named_leader_unless_it_is_unknown_or_unreachable() -> None:
    served: list[str] = []
    hint = {"x-raftsman-leader": "elsewhere.invalid:5870"}

    def following(_: Request) -> Any:
        served.append("follower")
        return 200, ACCEPTED, hint

    def leading(_: Request) -> Any:
        served.append("leader")
        return ACCEPTED if served.count("leader") == 1 else HANG_UP

    with jobtracker(following) as follower, jobtracker(leading) as leader:
        client = JobClient(f"{follower.address},{leader.address}")
        for _ in range(5):
            client.submit("k")
            hint["x-raftsman-leader"] = leader.address
    assert served == ["follower", "follower", "leader", "leader", "follower", "follower"]


def test_submit_is_retried_on_the_next_jobtracker_with_the_same_key() -> None:
    requests: list[Request] = []

    def failing(call: Request) -> Any:
        requests.append(call)
        return HANG_UP if len(requests) == 1 else (503, error_body("OUTCOME_UNKNOWN"))

    def recovering(call: Request) -> Any:
        requests.append(call)
        return ACCEPTED if len(requests) > 3 else (429, error_body("BUSY"), {"retry-after": "0"})

    with jobtracker(failing) as first, jobtracker(recovering) as second:
        job = JobClient(f"{first.address}, http://{second.address}/").submit("订单", {"id": 7}, task_id="t")
    assert (job.id, job.outcome, len(requests)) == ("42.0", "ACCEPTED", 4)
    assert len({call.headers["idempotency-key"] for call in requests}) == 1
    assert requests[0].body == {
        "kind": "订单",
        "node_group": "default",
        "task_id": "t",
        "content_type": "application/json",
        "payload": '{"id":7}',
    }


NOT_APPLIED = {"x-raftsman-outcome": "not-applied", "retry-after": "5"}


def test_the_addresses_of_one_host_share_the_deadline(monkeypatch: pytest.MonkeyPatch) -> None:
    waits: list[float] = []

    def time_out(connection: socket.socket, _: object) -> None:
        waits.append(connection.gettimeout() or 0.0)
        time.sleep(waits[-1])
        raise TimeoutError

    addresses = socket.getaddrinfo("127.0.0.1", 1, type=socket.SOCK_STREAM) * 3
    monkeypatch.setattr(socket, "getaddrinfo", lambda *_, **__: addresses)
    monkeypatch.setattr(socket.socket, "connect", time_out)
    with pytest.raises(NotApplied):
        JobClient("127.0.0.1:1", request_timeout=0.3).submit("k")
    assert sum(waits) < 0.5


def test_no_retry_starts_just_before_the_deadline() -> None:
    responses: list[Any] = [(503, error_body("NO_LEADER"), NOT_APPLIED), HANG_UP]
    with jobtracker(lambda _: responses.pop(0)) as tracker, pytest.raises(NotApplied):
        JobClient(tracker.address, request_timeout=5.049).submit("k")
    assert responses == [HANG_UP]


@pytest.mark.parametrize(
    ("response", "kind", "maybe_done", "message"),
    [
        (HANG_UP, OutcomeUnknown, True, "request outcome unknown"),
        ((503, error_body("NO_LEADER"), NOT_APPLIED), NotApplied, False, "request not applied"),
        ((400, error_body("INVALID_ARGUMENT", "bad", task_id="is empty")), Rejected, False, "bad"),
        ((401, error_body("UNAUTHENTICATED")), NotAllowed, False, "RAFTSMAN_TOKEN_FILE"),
        ((409, error_body("JOB_EXISTS", "live job 4.0 has this task id")), Conflict, False, "on_conflict='REPLACE'"),
        ((200, ["no", "object"]), RaftsmanError, True, "unexpected response"),
        ((418, ["tea"]), Rejected, False, "status 418"),
    ],
)
def test_failures_map_to_exception_types_with_hints(
    response: Any, kind: type[RaftsmanError], maybe_done: bool, message: str
) -> None:
    # Only the failures that are retried last until the timeout.
    timeout = 3 if kind in (OutcomeUnknown, NotApplied, RaftsmanError) else 60
    with jobtracker(lambda _: response) as tracker, pytest.raises(kind, match=message) as failure:
        JobClient(tracker.address, request_timeout=timeout).submit("k")
    assert failure.value.maybe_done is maybe_done
    if kind is Rejected and "bad" in message:
        assert failure.value.fields == {"task_id": "is empty"}


def test_unreachable_cluster_fails_after_the_request_timeout() -> None:
    with pytest.raises(NotApplied, match="check RAFTSMAN_ADDR") as failure:
        JobClient("127.0.0.1:1", request_timeout=0.3).submit("k")
    assert (failure.value.reason, failure.value.retryable) == ("NO_JOBTRACKER", True)


def test_wait_polls_until_the_job_finishes_or_the_timeout_expires() -> None:
    ended = {"done": True, "state": "SUCCEEDED", "run": {"result": {"label": "顺丰"}}}
    responses: list[Any] = [{"done": False, "state": "READY"}, HANG_UP, ended]
    with jobtracker(lambda _: responses.pop(0)) as tracker:
        assert JobClient(tracker.address).job("42.0").result() == {"label": "顺丰"}
    with (
        jobtracker(lambda _: {"done": False, "state": "READY"}) as tracker,
        pytest.raises(NotFinished, match="state: READY"),
    ):
        JobClient(tracker.address).job("42.0").result(timeout=0.1)
    run = {"error": "no paper", "attempts": [{}, {}]}
    with jobtracker(lambda _: {"done": True, "state": "DEAD", "run": run}) as tracker, pytest.raises(JobFailed) as failure:
        JobClient(tracker.address).job("42.0").result()
    assert str(failure.value) == "job 42.0 ended as DEAD after 2 attempts: no paper"


def test_options_are_encoded_as_api_fields() -> None:
    at = datetime(2031, 4, 5, 6, 7, 8, 9000, tzinfo=timezone(timedelta(hours=2)))
    tracker = TaskTracker("trade")
    ship = tracker.job("order.ship")(lambda payload=None: None)
    with jobtracker(lambda _: ACCEPTED) as mock:
        client = JobClient(mock.address, node_group="shop")
        client.submit(ship, b"\xff", at=at, max_retries=3, retry_delay=5, retry_delay_max="1h", feedback="shop")
        client.cron(
            "report", "@daily", time_zone="Asia/Shanghai", misfire="SKIP", allow_overlap=True, run_timeout=timedelta(minutes=1)
        )
        client.submit("k", "text", every=0.5, count=3, misfire=2)
        first, second, third = (mock.next().body for _ in range(3))
    for body in (first, second, third):
        del body["task_id"]
    assert first == {
        "kind": "order.ship",
        "node_group": "trade",
        "trigger_time": "2031-04-05T04:07:08.009Z",
        "retry": {"retries_max": 3, "exponential": {"initial": "5000ms", "max": "1h", "jitter_percent": 20}},
        "submit_node_group": "shop",
        "need_feedback": True,
        "content_type": "application/octet-stream",
        "payload_base64": "/w==",
    }
    assert second["cron"] == {"expression": "@daily", "time_zone": "Asia/Shanghai"}
    assert (second["on_conflict"], second["misfire"], second["run_timeout"]) == ("REPLACE", {"skip": {}}, "60000ms")
    assert second["rely_on_previous_cycle"] is False
    assert (third["repeat"], third["misfire"]) == ({"interval": "500ms", "count": 3}, {"catch_up": 2})
    with pytest.raises(TypeError, match="did you mean 'max_retries'"):
        client.submit("k", max_retrys=3)  # type: ignore[call-overload]
    with pytest.raises(Rejected, match="one schedule"):
        client.submit("k", cron="@daily", delay=3)
    with pytest.raises(Rejected, match="is not a job"):
        client.submit(print)


def test_each_job_of_a_batch_has_its_own_result() -> None:
    rejected = {"outcome": "REFUSED", "refusal": {"reason": "JOB_EXISTS", "message": "live job 4.0 has this task id"}}
    with jobtracker(lambda _: {"results": [ACCEPTED, rejected]}) as tracker:
        first, second = JobClient(tracker.address).submit_many([Job("k"), Job("k", task_id="t", on_conflict="REJECT")])
    assert getattr(first, "id", None) == "42.0"
    assert isinstance(second, Conflict)
    assert JobClient().submit_many([]) == []


def test_async_client_runs_calls_concurrently() -> None:
    ended = {"done": True, "state": "SUCCEEDED", "run": {"result": "7"}}

    async def program(address: str) -> list[Any]:
        async with AsyncJobClient(address) as client:
            jobs = await asyncio.gather(*(client.submit("k") for _ in range(20)))
            return await asyncio.gather(*(job.result(5, returns=int) for job in jobs))

    with jobtracker(lambda call: ended if "result" in call.path else accept_all(call)) as tracker:
        assert asyncio.run(program(tracker.address)) == [7] * 20


@pytest.mark.parametrize(
    ("variables", "message"),
    [
        ({"RAFTSMAN_ADDR": "n1"}, "invalid address 'n1'; use host:port"),
        ({"RAFTSMAN_TLS": "yes"}, "use off, prefer or require"),
        ({"RAFTSMAN_TLS": "off", "RAFTSMAN_ADDR": "https://n1:5870"}, "TLS is off but an address starts with https://"),
        ({"RAFTSMAN_CERT_FILE": "n1.pem"}, "set both cert_file and key_file"),
        ({"RAFTSMAN_TOKEN_FILE": "/nowhere/token"}, "/nowhere/token"),
        ({"RAFTSMAN_CA_FILE": "/nowhere/ca.pem"}, "/nowhere/ca.pem"),
        ({"RAFTSMAN_TOKEN": "two words"}, "contains invalid characters"),
    ],
)
def test_invalid_environment_is_rejected_before_any_request(
    variables: dict[str, str], message: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name, value in variables.items():
        monkeypatch.setenv(name, value)
    with pytest.raises(Rejected, match=message):
        JobClient()


def test_token_is_sent_but_never_in_plain_text_to_a_remote_host(monkeypatch: pytest.MonkeyPatch) -> None:
    with jobtracker(lambda _: ACCEPTED) as tracker:
        JobClient(access=Access(tracker.address, token="secret\n")).submit("k")
        assert tracker.next().headers["authorization"] == "Bearer secret"
        # Make the mock's address count as remote.
        monkeypatch.setattr(access, "_is_loopback", lambda _: False)
        with pytest.raises(NotApplied, match="cannot send a token to 127.0.0.1:.* in plain text; use TLS"):
            JobClient(access=Access(tracker.address, token="secret")).submit("k")
        assert tracker.requests.empty()


def test_rotated_token_is_read_again(tmp_path: Path) -> None:
    file, valid = tmp_path / "token", ["first"]
    file.write_text("first\n")

    def respond(request: Request) -> Any:
        return ACCEPTED if request.headers["authorization"] == f"Bearer {valid[0]}" else (401, error_body("UNAUTHENTICATED"))

    with jobtracker(respond) as tracker:
        client = JobClient(access=Access(tracker.address, token_file=str(file)))
        client.submit("k")
        valid[0] = "second"
        file.write_text("second\n")
        assert client.submit("k").id == "42.0"
        valid[0] = "third"
        with pytest.raises(NotAllowed):
            client.submit("k")


@pytest.fixture(scope="module")
def certificates(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Creates a self-signed certificate for 127.0.0.1, which is also its own CA."""
    directory = tmp_path_factory.mktemp("tls")
    new = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "2"]
    names = ["-subj", "/CN=raftsman", "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", "key.pem", "-out", "cert.pem"]
    subprocess.run([*new, *names], cwd=directory, check=True, capture_output=True)
    return directory


def test_tls_requires_a_trusted_certificate(certificates: Path) -> None:
    cert = str(certificates / "cert.pem")
    with jobtracker(lambda _: ACCEPTED) as secure, jobtracker(lambda _: ACCEPTED) as plain:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(cert, certificates / "key.pem")
        secure.server.socket = context.wrap_socket(secure.server.socket, server_side=True)
        client = JobClient(access=Access(secure.address, ca_file=cert, token="secret"))
        assert client.submit("k").id == client.submit("k").id == "42.0"
        with pytest.raises(NotApplied, match="is not trusted .*set RAFTSMAN_CA_FILE"):
            JobClient(f"https://{secure.address}").submit("k")
        with pytest.raises(NotApplied, match="does not use TLS"):
            JobClient(access=Access(plain.address, ca_file=cert)).submit("k")
        assert JobClient(access=Access(plain.address, ca_file=cert, tls="prefer")).submit("k").id == "42.0"


def test_client_is_thread_safe() -> None:
    with jobtracker(accept_all) as tracker:
        client, ids = JobClient(tracker.address), []
        threads = [threading.Thread(target=lambda: ids.append(client.submit("k").id)) for _ in range(50)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
    assert ids == ["42.0"] * 50


def test_a_submit_reports_an_unchanged_job() -> None:
    unchanged = {**ACCEPTED, "outcome": "REPLACED", "unchanged": True}

    def respond(call: Request) -> Any:
        return {"results": [ACCEPTED, unchanged]} if call.path.endswith("batch") else unchanged

    with jobtracker(respond) as server:
        client = JobClient(server.address)
        assert client.cron("k", "@daily").unchanged
        assert [getattr(job, "unchanged", None) for job in client.submit_many([Job("k"), Job("k")])] == [False, True]
        assert asyncio.run(AsyncJobClient(server.address).cron("k", "@daily")).unchanged


def test_metadata_is_sent_on_submit_and_update() -> None:
    with jobtracker(lambda _: ACCEPTED) as tracker:
        job = JobClient(tracker.address).submit(
            "k", description="Invoices", owner="billing", tags=["eu"], notify_failures_in_a_row=3, notify_no_success_for=2
        )
        submitted = tracker.next().body
        job.update(owner="", tags=[], notify_on_recovery=False, notify_running_longer_than=None)
        updated = tracker.next().body["job"]
    assert (submitted["description"], submitted["owner"], submitted["tags"]) == ("Invoices", "billing", ["eu"])
    assert submitted["notify"] == {"failures_in_a_row": 3, "no_success_for": "2000ms"}
    assert updated == {"owner": "", "tags": [], "notify": {"on_recovery": False, "running_longer_than": None}}


def test_jobs_are_filtered_by_search_text_owner_and_tags() -> None:
    with jobtracker(lambda _: {"jobs": []}) as tracker:
        assert not list(JobClient(tracker.address).jobs(search="a b", owner="billing", tags=["eu", "money"]))
        assert tracker.next().path.endswith("&search=a+b&owner=billing&tags=eu&tags=money")


def test_trigger_sends_overrides() -> None:
    responses = {"/v1/jobs/42.0": (403, error_body("PERMISSION_DENIED"))}
    with jobtracker(lambda call: responses.get(call.path, {"outcome": "TRIGGERED"})) as tracker:
        assert JobClient(tracker.address).job("42.0").trigger(payload={"id": 7}, params={"day": "monday"}) == "TRIGGERED"
        overrides = tracker.next("/v1/jobs/42.0/trigger").body["overrides"]
    assert overrides == {"content_type": "application/json", "payload": '{"id":7}', "params": {"day": "monday"}}


def test_a_request_id_gives_the_same_task_id_only_to_the_same_job() -> None:
    """After the cluster has forgotten a key, a shared task id would make it ignore a new job while the old one is active."""
    with jobtracker(lambda _: ACCEPTED) as server, JobClient(server.address) as client:

        def task_id(kind: str, payload: int, request_id: str | None = "digest", **options: Any) -> str:
            client.submit(kind, payload, request_id=request_id, **options)
            return str(server.next().body["task_id"])

        first = task_id("mail", 1)
        assert task_id("mail", 1) == first
        others = [task_id("mail", 2), task_id("text", 1), task_id("mail", 1, delay=5), task_id("mail", 1, "other")]
        assert len({first, *others, task_id("mail", 1, None), task_id("mail", 1, None)}) == 7
        assert task_id("mail", 1, secret_params={"pin": "1234"}) == first, "a task id must not reveal a secret"


def test_a_request_id_can_be_a_number_or_bytes() -> None:
    request_ids: list[Any] = ["42", 42, b"42"]
    with jobtracker(lambda _: ACCEPTED) as server, JobClient(server.address) as client:
        for request_id in request_ids:
            client.submit("k", request_id=request_id)
        requests = [server.next() for _ in request_ids]
    assert [(request.headers["Idempotency-Key"], request.body) for request in requests] == [("42", requests[0].body)] * 3


def test_a_request_id_that_is_not_a_string_states_the_fix() -> None:
    with jobtracker(lambda _: ACCEPTED) as server, pytest.raises(TypeError, match="invalid request_id UUID.*use a string"):
        JobClient(server.address).submit("k", request_id=uuid.uuid4())  # type: ignore[call-overload]


@pytest.mark.parametrize("error", [JobFailed("1.0", "DEAD", "no paper", 2), Conflict("taken", reason="JOB_EXISTS")])
def test_errors_can_cross_a_process_boundary(error: RaftsmanError) -> None:
    copy = pickle.loads(pickle.dumps(error))
    assert (type(copy), str(copy), vars(copy)) == (type(error), str(error), vars(error))
