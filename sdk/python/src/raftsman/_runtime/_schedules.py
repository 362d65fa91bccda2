"""Schedules that are declared in code, and their registration at each start of a TaskTracker."""

from __future__ import annotations

import logging
import threading
import time
from collections.abc import Mapping
from typing import Callable

from .._support._throttled_log import ThrottledLog
from ..client import JobClient
from ..errors import Conflict, NotAllowed, NotApplied, NotFound, OutcomeUnknown, RaftsmanError, Rejected
from ..options import Job

logger = logging.getLogger("raftsman")

#: The timeout of one attempt, in seconds. It bounds how long an attempt can outlast its TaskTracker.
REQUEST_TIMEOUT = 5.0
_RETRY_DELAY = 1.0


class ScheduleRegistration:
    """Submits schedules in a background thread, so that an unreachable cluster only delays them."""

    def __init__(self, client: JobClient, schedules: Mapping[str, Job], on_failure: Callable[[Exception], None]) -> None:
        self._client, self._schedules, self._on_failure = client, dict(schedules), on_failure
        self._stopped, self._throttled_log = threading.Event(), ThrottledLog()
        self._thread = threading.Thread(target=self._run, name="raftsman-schedules", daemon=True)
        self._thread.start()

    def wait(self, timeout: float) -> None:
        """Waits up to `timeout` seconds until every schedule is registered or rejected."""
        self._thread.join(timeout)

    def stop(self) -> None:
        """Ends the retries."""
        self._stopped.set()

    def _run(self) -> None:
        failures = []
        with self._client:
            for name, job in self._schedules.items():
                try:
                    self._register(name, job)
                except Exception as error:
                    failures.append(_rejection(name, error))
                    logger.error("%s", failures[-1], exc_info=not isinstance(error, RaftsmanError))
        if failures:
            self._on_failure(failures[0])

    def _register(self, name: str, job: Job) -> None:
        end_time = job.options.get("end_time")
        if end_time and end_time.timestamp() <= time.time():
            logger.info("schedule %r is not registered because its end_time has passed", name)
            return
        while not self._stopped.is_set():
            try:
                handle = self._client.submit(job.kind, job.payload, **job.options)
            except (NotApplied, OutcomeUnknown) as error:
                self._throttled_log.warn("cannot register the schedules yet, retrying: %s", error)
                self._stopped.wait(_RETRY_DELAY)
            else:
                logger.info("schedule %r is job %s (%s)", name, handle.id, "unchanged" if handle.unchanged else handle.outcome)
                return


def _rejection(name: str, cause: Exception) -> Rejected:
    fix = "correct the schedule or the token, or start this worker with register_schedules=False"
    kind = type(cause) if isinstance(cause, (NotAllowed, NotFound, Conflict)) else Rejected
    error = kind(f"cannot register schedule {name!r}: {cause}; {fix}", fields=getattr(cause, "fields", None))
    error.reason, error.__cause__ = getattr(cause, "reason", "INVALID_ARGUMENT"), cause
    return error
