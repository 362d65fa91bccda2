"""Stored results and secret payloads are private, and tokens are never printed."""

from __future__ import annotations

import stat
import traceback
from collections.abc import Collection
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, TypedDict

import pydantic
import pytest

from raftsman import Access, Job, JobClient, JobFailure, Rejected, Step, Steps, TaskTracker, bind
from raftsman._encoding import _warnings
from raftsman._runtime._fail_store import FailStore
from raftsman.testing import RecordingTransport, run_job

SECRET = "0123456789abcdef" * 4


@pytest.mark.parametrize("exists", [False, True])
def test_only_the_owner_can_read_stored_results(tmp_path: Path, exists: bool) -> None:
    directory = tmp_path / "results"
    if exists:
        directory.mkdir()
        directory.chmod(0o755)
        for name in ("lock", "identity", "1.json", "2.new"):
            (directory / name).write_text("{}")
            (directory / name).chmod(0o644)
    store = FailStore(directory)
    store.identity("w1")
    store.save({"execution": "2", "run_id": "2.0/0"}, [])
    store.close()
    assert stat.S_IMODE(directory.stat().st_mode) == 0o700
    assert {stat.S_IMODE(file.stat().st_mode) for file in directory.iterdir()} == {0o600}


@pytest.mark.parametrize("setting", ["token_file", "addresses", "ca_file", "tls"])
def test_a_token_in_the_wrong_setting_is_not_printed(setting: str) -> None:
    settings: Any = {setting: f"rft_abcdefgh_{SECRET}"}
    with pytest.raises(Rejected) as raised:
        JobClient(access=Access(**settings))
    printed = "".join(traceback.format_exception(raised.type, raised.value, raised.tb))
    assert SECRET not in f"{printed} {raised.value.fields} {Access(**settings)}"


def test_a_secret_step_makes_its_workflow_secret_or_fails_it(raftsman_recorder: RecordingTransport) -> None:
    tracker, client = TaskTracker("secrets"), JobClient()
    reset = tracker.job("reset", secret_payload=True)(lambda link: None)
    plan = tracker.job("plan", may_spawn=[reset])(lambda: Steps(Step(reset, SECRET)))
    for kind in (Steps(Step(Steps(Step(reset, SECRET)), name="nested")), plan, Steps(Step(plan)), Steps(Step("other"))):
        client.submit(kind)
    assert [job.all.get("secret_payload") for job in raftsman_recorder.jobs()] == [True, True, True, None]
    assert "secret_payload" not in raftsman_recorder.jobs()[0].all["steps"][0]
    assert len(run_job(tracker, plan).steps) == 1
    by_name = run_job(tracker, "plan")
    assert (by_name.outcome, by_name.steps) == ("EXECUTE_FAILED", []) and "secret_payload=True" in by_name.error


def test_a_derived_task_id_reveals_nothing_about_a_secret_payload(raftsman_recorder: RecordingTransport) -> None:
    for is_secret in (True, False):
        for pin in ("1234", "5678"):
            JobClient().submit("k", pin, request_id="r", secret_payload=is_secret)
    ids = [job.task_id for job in raftsman_recorder.jobs()]
    assert ids[0] == ids[1] and ids[2] != ids[3]


PIN = "hunter2"


class Reset(pydantic.BaseModel):
    link: str
    locale: str


@dataclass
class Account:
    name: str

    def __post_init__(self) -> None:
        raise KeyError(self.name)


@dataclass
class Total:
    amount: int = field(init=False, default=0)


class Login(TypedDict):
    pins: dict[str, int]


@dataclass
class Card:
    pass


@dataclass
class GiftCard(Card):
    code: str

    def __post_init__(self) -> None:
        if type(self.code) is str:  # A `Code` can be sent, but not decoded.
            raise ValueError(self.code)


class Code(str):
    pass


def takes_model(reset: Reset) -> None: ...
def takes_account(account: Account) -> None: ...
def takes_numbers(first: int, second: int) -> None: ...
def takes_list(pins: Collection[int]) -> None: ...
def takes_total(total: Total) -> None: ...
def takes_login(login: Login) -> None: ...
def takes_cards(cards: dict[str, Card]) -> None: ...
def takes_options(*, size: int = 0) -> None: ...


@pytest.mark.parametrize("retry_undecodable", [False, True])
@pytest.mark.parametrize(
    ("function", "payload", "error_type"),
    [
        (takes_model, {"link": PIN}, "ValidationError"),
        (takes_account, {"name": PIN}, "KeyError"),
        (takes_numbers, {"first": PIN, "second": 2}, "ValueError"),
        (takes_numbers, {"first": 1, "second": 2, PIN: 3}, "ValueError"),
    ],
)
def test_the_error_of_an_undecodable_secret_payload_has_nothing_of_it(
    function: Any, payload: Any, error_type: str, retry_undecodable: bool, caplog: pytest.LogCaptureFixture
) -> None:
    tracker, failures = TaskTracker(retry_undecodable=retry_undecodable), list[JobFailure]()
    tracker.job("k")(function)
    tracker.on_failure(failures.append)
    secret = run_job(tracker, "k", payload, secret_payload=True)
    assert PIN not in f"{secret.error} {secret.logs} {caplog.text} {failures[0].error!r}"
    assert (failures[0].error.__context__, failures[0].error.__cause__) == (None, None)
    assert secret.error.startswith(f"cannot decode the payload: {error_type}; the details are hidden, because the payload is")
    plain = run_job(tracker, "k", payload)
    assert PIN in plain.error and secret.outcome == plain.outcome
    assert ("retry_undecodable" in secret.error) == (secret.outcome == "EXECUTE_FAILED")


@pytest.mark.parametrize("is_secret", [False, True])
@pytest.mark.parametrize(
    ("function", "payload"),
    [
        (takes_list, [PIN]),
        (takes_total, {"amount": PIN}),
        (takes_login, {"pins": {PIN: PIN}}),
        (takes_cards, {PIN: {"code": PIN}}),
        (takes_options, {PIN: 1}),
    ],
)
def test_a_warning_quotes_no_secret_payload(
    function: Any, payload: Any, is_secret: bool, caplog: pytest.LogCaptureFixture
) -> None:
    _warnings._logged.clear()
    tracker = TaskTracker()
    tracker.job("k")(function)
    assert run_job(tracker, "k", payload, secret_payload=is_secret).outcome == "EXECUTE_SUCCESS"
    assert caplog.records and (PIN in caplog.text) != is_secret


@pytest.mark.parametrize("is_secret", [False, True])
def test_a_warning_at_a_submit_quotes_no_secret_payload(is_secret: bool, caplog: pytest.LogCaptureFixture) -> None:
    _warnings._logged.clear()
    job, cards = TaskTracker().job("k", secret_payload=is_secret)(takes_cards), dict[str, Card]({PIN: GiftCard(Code(PIN))})
    with pytest.raises(ValueError, match="would arrive as Card"):
        bind(job, cards)
    Job(job, cards)
    assert len(caplog.records) == 2 and (PIN in caplog.text) != is_secret
