"""Tests that each released name and its standard replacement both work, without a warning. mypy also checks this file."""

from __future__ import annotations

import pytest

import raftsman
from jobtracker import HANG_UP, jobtracker
from raftsman import AsyncJobClient, Feedback, JobClient, TaskTracker, client, dev, errors, options

pytestmark = pytest.mark.filterwarnings("error::DeprecationWarning", "error::UserWarning")


def test_request_timeout_and_patience_limit_retries() -> None:
    with jobtracker(lambda _: HANG_UP) as server:
        assigned = JobClient(server.address)
        assigned.patience = 0.1
        for caller in (JobClient(server.address, request_timeout=0.1), JobClient(server.address, patience=0.1), assigned):
            assert caller.request_timeout == caller.patience == 0.1
            earlier = server.requests.qsize()
            with caller, pytest.raises(raftsman.OutcomeUnknown):
                caller.submit("k")
            assert server.requests.qsize() - earlier < 15, "the default timeout of 30 s was used"
    assert AsyncJobClient(patience=2).client.request_timeout == AsyncJobClient(request_timeout=2).client.patience == 2


def test_concurrency_and_slots_are_the_same_setting() -> None:
    assigned = TaskTracker()
    assigned.slots = 7
    for tracker in (TaskTracker(concurrency=7), TaskTracker(slots=7), assigned):
        assert tracker.concurrency == tracker.slots == 7


def test_expected_revision_and_revision_send_the_same_request() -> None:
    with jobtracker(lambda _: {"outcome": "UPDATED"}) as server, JobClient(server.address) as caller:
        caller.job("42.0").update(expected_revision=3, priority=5)
        caller.job("42.0").update(revision=3, priority=5)
        assert server.next().body == server.next().body == {"job": {"priority": 5}, "expected_revision": 3}


def test_passing_both_names_is_an_error() -> None:
    with pytest.raises(TypeError, match="pass only request_timeout"):
        JobClient(request_timeout=1, patience=2)


def test_renamed_classes_and_functions_keep_their_released_names() -> None:
    assert raftsman.Refused is errors.Refused is raftsman.Rejected
    assert raftsman.NotDone is errors.NotDone is raftsman.NotApplied
    assert raftsman.Ended is client.Ended is raftsman.JobResult
    assert dev.NoBinary is dev.BinaryNotFound
    assert (errors.refusal, errors.refusal_in_batch) == (errors.rejection, errors.batch_rejection)
    assert (options.named, options.spec) == (options.resolve_kind, options.encode_options)
    assert Feedback.of(told={"run_id": "1.0/0"}) == Feedback.of(data={"run_id": "1.0/0"})
