"""Tests how a worker divides its statistics into minutes. The conformance suite tests how polls carry them."""

from __future__ import annotations

from typing import Any

from raftsman._runtime._samples import Samples

ACCEPTS_SAMPLES = {"limits": {"samples_per_poll_max": 100}}


class Worker:
    def __init__(self) -> None:
        self.now = 1_800_000_030.0
        self.samples = Samples(lambda: {"slots": 4}, lambda: self.now)
        self.samples.apply_response(ACCEPTS_SAMPLES)

    def sent(self, field: str, *, is_last: bool = False) -> list[Any]:
        return [sample.get(field, 0) for sample in self.samples.for_poll(is_last=is_last)]


def test_execution_is_counted_in_the_minute_in_which_it_ended() -> None:
    worker = Worker()
    worker.samples.count("EXECUTE_SUCCESS", 0.25)
    worker.samples.count("EXECUTE_SUCCESS", 0.5)
    assert worker.sent("number") == []
    worker.now += 60
    worker.samples.count("EXECUTE_SUCCESS", 1)
    assert worker.sent("minute") == ["2027-01-15T08:00:00.000Z"]
    assert worker.sent("exe_success", is_last=True) == [2, 1]
    assert worker.sent("running_time", is_last=True) == ["750ms", "1000ms"]


def test_newest_500_samples_are_repeated_until_they_are_acknowledged() -> None:
    worker = Worker()
    for _ in range(620):
        worker.now += 60
        worker.samples.count("EXECUTE_LATER", 0)
    assert worker.sent("number") == list(range(121, 221))
    worker.samples.apply_response({**ACCEPTS_SAMPLES, "samples_acknowledged": 618})
    assert worker.sent("number") == [619, 620]
