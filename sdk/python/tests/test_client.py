"""How calls are repeated, and what their errors say; against JobTrackers that break what they can."""

from __future__ import annotations

import asyncio
import ssl
import subprocess
import threading
from datetime import datetime, timedelta, timezone
from pathlib import Path
from typing import Any

import pytest

from jobtracker import HANG_UP, Asked, jobtracker, refusal
from raftsman import (
    Access,
    AsyncJobClient,
    Conflict,
    Job,
    JobClient,
    JobFailed,
    NotAllowed,
    NotDone,
    NotFinished,
    OutcomeUnknown,
    RaftsmanError,
    Refused,
    TaskTracker,
)
from raftsman import _access as access

ACCEPTED = {"job_id": "42.0", "outcome": "ACCEPTED", "revision": 1}


def test_a_submit_is_repeated_with_its_key_at_the_next_jobtracker() -> None:
    asked: list[Asked] = []

    def breaks(call: Asked) -> Any:
        asked.append(call)
        return HANG_UP if len(asked) == 1 else (503, refusal("OUTCOME_UNKNOWN"))

    def answers(call: Asked) -> Any:
        asked.append(call)
        return ACCEPTED if len(asked) > 3 else (429, refusal("BUSY"), {"retry-after": "0"})

    with jobtracker(breaks) as first, jobtracker(answers) as second:
        job = JobClient(f"{first.address}, http://{second.address}/").submit("订单", {"id": 7}, task_id="t")
    assert (job.id, job.outcome, len(asked)) == ("42.0", "ACCEPTED", 4)
    assert len({call.headers["idempotency-key"] for call in asked}) == 1
    assert asked[0].body == {
        "kind": "订单",
        "node_group": "default",
        "task_id": "t",
        "content_type": "application/json",
        "payload": '{"id":7}',
    }


@pytest.mark.parametrize(
    ("told", "kind", "maybe_done", "says"),
    [
        (HANG_UP, OutcomeUnknown, True, "it is not known whether it was done"),
        ((503, refusal("NO_LEADER"), {"x-raftsman-outcome": "not-applied"}), NotDone, False, "nothing was done"),
        ((400, refusal("INVALID_ARGUMENT", "bad", task_id="is empty")), Refused, False, "bad"),
        ((401, refusal("UNAUTHENTICATED")), NotAllowed, False, "RAFTSMAN_TOKEN_FILE"),
        ((409, refusal("JOB_EXISTS", "live job 4.0 has this task id")), Conflict, False, "on_conflict='REPLACE'"),
        ((200, ["no", "object"]), RaftsmanError, True, "no answer of the API"),
        ((418, ["tea"]), Refused, False, "status 418"),
    ],
)
def test_errors_say_what_can_be_done_next(told: Any, kind: type[RaftsmanError], maybe_done: bool, says: str) -> None:
    with jobtracker(lambda _: told) as tracker, pytest.raises(kind, match=says) as failure:
        JobClient(tracker.address, patience=0.3).submit("k")
    assert failure.value.maybe_done is maybe_done
    if kind is Refused and "bad" in says:
        assert failure.value.fields == {"task_id": "is empty"}


def test_nobody_there_is_said_in_time() -> None:
    with pytest.raises(NotDone, match="check RAFTSMAN_ADDR") as failure:
        JobClient("127.0.0.1:1", patience=0.3).submit("k")
    assert (failure.value.reason, failure.value.retryable) == ("NO_JOBTRACKER", True)


def test_a_wait_goes_on_until_the_job_has_ended_or_its_time_is_up() -> None:
    ended = {"done": True, "state": "SUCCEEDED", "run": {"result": {"label": "顺丰"}}}
    answers: list[Any] = [{"done": False, "state": "READY"}, HANG_UP, ended]
    with jobtracker(lambda _: answers.pop(0)) as tracker:
        assert JobClient(tracker.address).job("42.0").result() == {"label": "顺丰"}
    with (
        jobtracker(lambda _: {"done": False, "state": "READY"}) as tracker,
        pytest.raises(NotFinished, match="READY and goes on"),
    ):
        JobClient(tracker.address).job("42.0").result(timeout=0.1)
    run = {"error": "no paper", "attempts": [{}, {}]}
    with jobtracker(lambda _: {"done": True, "state": "DEAD", "run": run}) as tracker, pytest.raises(JobFailed) as failure:
        JobClient(tracker.address).job("42.0").result()
    assert str(failure.value) == "job 42.0 ended as DEAD, tried 2 times: no paper"


def test_options_travel_as_the_api_has_them() -> None:
    at = datetime(2031, 4, 5, 6, 7, 8, 9000, tzinfo=timezone(timedelta(hours=2)))
    tracker = TaskTracker("trade")
    ship = tracker.job("order.ship")(lambda: None)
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
        client.submit("k", max_retrys=3)  # type: ignore[call-arg]
    with pytest.raises(Refused, match="one schedule"):
        client.submit("k", cron="@daily", delay=3)
    with pytest.raises(Refused, match="is no job"):
        client.submit(print)


def test_each_job_of_many_has_its_own_answer() -> None:
    refused = {"outcome": "REFUSED", "refusal": {"reason": "JOB_EXISTS", "message": "live job 4.0 has this task id"}}
    with jobtracker(lambda _: {"results": [ACCEPTED, refused]}) as tracker:
        one, other = JobClient(tracker.address).submit_many([Job("k"), Job("k", task_id="t", on_conflict="REJECT")])
    assert getattr(one, "id", None) == "42.0"
    assert isinstance(other, Conflict)
    assert JobClient().submit_many([]) == []


def test_an_async_program_awaits_the_same_calls() -> None:
    ended = {"done": True, "state": "SUCCEEDED", "run": {"result": "7"}}

    async def program(address: str) -> list[Any]:
        async with AsyncJobClient(address) as client:
            jobs = await asyncio.gather(*(client.submit("k") for _ in range(20)))
            return await asyncio.gather(*(job.result(5, returns=int) for job in jobs))

    with jobtracker(lambda call: ended if "result" in call.path else ACCEPTED) as tracker:
        assert asyncio.run(program(tracker.address)) == [7] * 20


@pytest.mark.parametrize(
    ("variables", "says"),
    [
        ({"RAFTSMAN_ADDR": "n1"}, "no.*address such as|is not an address such as 127.0.0.1:5870"),
        ({"RAFTSMAN_TLS": "yes"}, "give off, prefer or require"),
        ({"RAFTSMAN_TLS": "off", "RAFTSMAN_ADDR": "https://n1:5870"}, "is off although an address begins with https://"),
        ({"RAFTSMAN_CERT_FILE": "n1.pem"}, "give both files or none"),
        ({"RAFTSMAN_TOKEN_FILE": "/nowhere/token"}, "/nowhere/token"),
        ({"RAFTSMAN_CA_FILE": "/nowhere/ca.pem"}, "/nowhere/ca.pem"),
        ({"RAFTSMAN_TOKEN": "two words"}, "characters that no token has"),
    ],
)
def test_a_wrong_environment_is_told_before_anything_is_sent(
    variables: dict[str, str], says: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name, value in variables.items():
        monkeypatch.setenv(name, value)
    with pytest.raises(Refused, match=says):
        JobClient()


def test_a_token_is_shown_with_each_call_and_never_in_plain_text_beyond_this_machine(monkeypatch: pytest.MonkeyPatch) -> None:
    with jobtracker(lambda _: ACCEPTED) as tracker:
        JobClient(access=Access(tracker.address, token="secret\n")).submit("k")
        assert tracker.next().headers["authorization"] == "Bearer secret"
        # As if it were elsewhere.
        monkeypatch.setattr(access, "_is_loopback", lambda _: False)
        with pytest.raises(NotDone, match="a token is not sent to 127.0.0.1:.* in plain text: use TLS"):
            JobClient(access=Access(tracker.address, token="secret")).submit("k")
        assert tracker.asked.empty()


def test_a_token_that_was_renewed_is_read_again(tmp_path: Path) -> None:
    file, good = tmp_path / "token", ["first"]
    file.write_text("first\n")

    def answer(asked: Asked) -> Any:
        return ACCEPTED if asked.headers["authorization"] == f"Bearer {good[0]}" else (401, refusal("UNAUTHENTICATED"))

    with jobtracker(answer) as tracker:
        client = JobClient(access=Access(tracker.address, token_file=str(file)))
        client.submit("k")
        good[0] = "second"
        file.write_text("second\n")
        assert client.submit("k").id == "42.0"
        good[0] = "third"
        with pytest.raises(NotAllowed):
            client.submit("k")


@pytest.fixture(scope="module")
def certificates(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """An authority and a certificate for this machine."""
    directory = tmp_path_factory.mktemp("tls")
    new = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "2"]
    names = ["-subj", "/CN=raftsman", "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", "key.pem", "-out", "cert.pem"]
    subprocess.run([*new, *names], cwd=directory, check=True, capture_output=True)
    return directory


def test_tls_is_spoken_with_whom_is_trusted(certificates: Path) -> None:
    cert = str(certificates / "cert.pem")
    with jobtracker(lambda _: ACCEPTED) as secure, jobtracker(lambda _: ACCEPTED) as plain:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(cert, certificates / "key.pem")
        secure.server.socket = context.wrap_socket(secure.server.socket, server_side=True)
        client = JobClient(access=Access(secure.address, ca_file=cert, token="secret"))
        assert client.submit("k").id == client.submit("k").id == "42.0"
        with pytest.raises(NotDone, match="is not trusted .*name its authority in RAFTSMAN_CA_FILE"):
            JobClient(f"https://{secure.address}").submit("k")
        with pytest.raises(NotDone, match="it speaks none"):
            JobClient(access=Access(plain.address, ca_file=cert)).submit("k")
        assert JobClient(access=Access(plain.address, ca_file=cert, tls="prefer")).submit("k").id == "42.0"


def test_one_client_serves_many_threads() -> None:
    with jobtracker(lambda _: ACCEPTED) as tracker:
        client, ids = JobClient(tracker.address), []
        threads = [threading.Thread(target=lambda: ids.append(client.submit("k").id)) for _ in range(50)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
    assert ids == ["42.0"] * 50


def test_a_submit_reports_an_unchanged_job() -> None:
    unchanged = {**ACCEPTED, "outcome": "REPLACED", "unchanged": True}

    def answer(call: Asked) -> Any:
        return {"results": [ACCEPTED, unchanged]} if call.path.endswith("batch") else unchanged

    with jobtracker(answer) as server:
        client = JobClient(server.address)
        assert client.cron("k", "@daily").unchanged
        assert [getattr(job, "unchanged", None) for job in client.submit_many([Job("k"), Job("k")])] == [False, True]
        assert asyncio.run(AsyncJobClient(server.address).cron("k", "@daily")).unchanged
