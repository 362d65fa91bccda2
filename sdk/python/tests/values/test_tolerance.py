"""Payloads that do not fit their type exactly, and that released SDKs accepted."""

from collections import OrderedDict

import pytest

from raftsman import TaskTracker
from raftsman.testing import run_job


def total(counts: OrderedDict[str, int]) -> float:
    return sum(counts.values())


def test_item_of_another_type_warns_once_unless_it_is_rejected(caplog: pytest.LogCaptureFixture) -> None:
    tracker, strict = TaskTracker(), TaskTracker(reject_missing_fields=True)
    for worker in (tracker, strict):
        worker.job("total")(total)
    assert run_job(tracker, "total", {"counts": {"pears": 2}}).result() == 2
    assert [run_job(tracker, "total", {"apples": 1.5}).result() for _ in range(2)] == [1.5, 1.5]
    assert caplog.text.count("apples is 1.5") == 1
    assert "apples is 1.5" in run_job(strict, "total", {"apples": 1.5}).error
    assert run_job(tracker, "total", "apples").outcome == "EXECUTE_FAILED"


def test_text_reaches_an_integer_only_if_it_is_one() -> None:
    tracker = TaskTracker()

    @tracker.job("double")
    def double(number: int) -> int:
        return 2 * number

    assert run_job(tracker, "double", "42").result() == 84
    assert [run_job(tracker, "double", text).outcome for text in ("4.2", "many", "")] == ["EXECUTE_FAILED"] * 3
