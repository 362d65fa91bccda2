"""Generates the cases for the statistics that a worker reports."""

from __future__ import annotations

from collections.abc import Iterator

from .case import Case, Part
from .driver import Json
from .steps import READY, delivered, run_job, send, start_job, start_worker

DRAIN: Json = {"cluster": {"drain": "t1"}}
LEFT: Json = {"expect": {"event": "left", "error": None}}


def sample_cases() -> Iterator[Case]:
    accepts_samples: Json = {"cluster": {"limits": {"samples_per_poll_max": 100}}}
    actions = ["SUCCESS", "SUCCESS", "FAILED", "LATER", "EXCEPTION", "EXCEPTION", "EXCEPTION"]
    jobs = [step for number, action in enumerate(actions) for step in end_with(f"job{number}", f"EXECUTE_{action}")]
    counted: Json = {"expect_samples": {"exe_success": 2, "exe_failed": 1, "exe_later": 1, "exe_exception": 3}, "slots": 4}
    yield Case("samples count each outcome", [Part("", [*jobs, DRAIN, LEFT, counted])], [accepts_samples, start_worker(), READY])
    # The mock rejects samples as an older JobTracker does, so the final poll would fail.
    has_left = delivered("poll", leave=True, samples=None)
    yield Case("samples are not sent to an older cluster", [Part("", [*run_job("older"), DRAIN, has_left, LEFT])], [start_worker(), READY],
               only="http")


def end_with(task_id: str, action: str) -> list[Json]:
    execution = f"${task_id}"
    return [*start_job(task_id, execution), send("end", execution=execution, action=action, error="no"),
            delivered("completed", execution=execution, action=action)]
