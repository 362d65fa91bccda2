"""Runs a job without a cluster, and lets it bring a stop request upon itself at an exact point."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Any

from raftsman import TaskTracker
from raftsman._runtime._execution import Execution, StopCause
from raftsman.testing import JobRun, _Harness


class Stoppable:
    execution: Execution

    def run(self, function: Callable[..., Any], resume: JobRun | None = None) -> JobRun:
        tracker = TaskTracker()
        tracker.job("k")(function)
        harness = _Harness.of(tracker, "k", None, {"resume": resume} if resume else {})
        self.execution = harness.execution
        if harness.function.is_async:
            asyncio.run(self.execution.run_async(harness.finish))
        else:
            self.execution.run(harness.finish)
        return harness.report()

    def stop(self, cause: StopCause = StopCause.DRAINING) -> None:
        """The request has no grace period, so an async job is cancelled at its next `await`."""
        self.execution.request_stop(cause, cause.value, 0)
