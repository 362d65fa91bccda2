"""Feedback: how the runs of jobs ended, told to the group of JobClients that asked for it."""

from __future__ import annotations

import asyncio
import collections
import functools
import inspect
import logging
import random
import threading
import time
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, Callable

from . import _django, _values
from ._complaints import Complaints
from ._link import NEWS_WITHIN, GivenUp, Link, path
from ._signals import on_shutdown_signal
from ._spans import read_instant
from ._workers import Workers
from .errors import NotAllowed, RaftsmanError

logger = logging.getLogger("raftsman")

#: Feedback that was handled and may come again, since its answer was lost.
_HANDLED_MAX = 16_384
_ERROR_CHARS_MAX = 1_000
#: Calls at a time: a call may be held for a second, and answers shall not wait for it.
_ASKERS = 3
_TOKEN_PAUSE = 1.0
#: Without anything to tell it goes after this, also if nobody hears its good bye.
_GOOD_BYE = 4.0


@dataclass(frozen=True)
class Feedback:
    """How one run ended. `result` is what the job returned, `attempt` counts how often this is told."""

    run_id: str
    job_id: str
    task_id: str
    node_group: str
    kind: str
    params: dict[str, str]
    state: str
    success: bool
    result_bytes: bytes = field(repr=False)
    error: str
    planned_time: datetime | None
    end_time: datetime | None
    executions: int
    fencing_token: int
    attempt: int

    @property
    def result(self) -> Any:
        """As `JobHandle.result` gives it."""
        return _values.read(self.result_bytes)

    @staticmethod
    def of(told: dict[str, Any]) -> Feedback:
        """As `POST /v1/hear` tells it."""
        return Feedback(
            run_id=told["run_id"],
            job_id=told.get("job_id", ""),
            task_id=told.get("task_id", ""),
            node_group=told.get("node_group", ""),
            kind=told.get("kind", ""),
            params=told.get("params", {}),
            state=told.get("state", ""),
            success=told.get("success", False),
            result_bytes=_values.exact(told, "result"),
            error=told.get("error", ""),
            planned_time=read_instant(told.get("planned_time")),
            end_time=read_instant(told.get("end_time")),
            executions=told.get("executions", 0),
            fencing_token=int(told.get("execution", 0)),
            attempt=told.get("attempt", 1),
        )


class Listener:
    """One member of a group that hears feedback, from `JobClient.listen`. It listens at once, until `stop`."""

    def __init__(self, link: Link, group: str, identity: str, handler: Callable[[Feedback], Any], concurrency: int) -> None:
        self._link, self._handler, self._concurrency = link, handler, concurrency
        self._who = {"node_group": group, "identity": identity, "start_number": random.randrange(1, 2**53)}  # noqa: S311
        self._changed = threading.Condition()
        #: Runs whose feedback was taken and whose answer is not known to have arrived.
        self._handling: set[str] = set()
        self._heard: list[str] = []
        self._failed: list[dict[str, Any]] = []
        #: By run the last attempt that was handled, and its error if it failed.
        self._handled: collections.OrderedDict[str, tuple[int, str | None]] = collections.OrderedDict()
        self._workers = Workers(f"raftsman-{group}")
        self._asking, self._stopping, self._over = 0, False, False
        self._gone, self._was_heard = threading.Event(), False
        self._complaints = Complaints()
        self._refused: RaftsmanError | None = None
        names = [f"raftsman-listen-{group}-{number}" for number in range(_ASKERS)]
        self._threads = [threading.Thread(target=self._listen, name=name, daemon=True) for name in names]
        for thread in self._threads:
            thread.start()

    def run(self) -> None:
        """Listens until SIGTERM or SIGINT, then stops as `stop` does."""
        told = threading.Event()
        with on_shutdown_signal(lambda _: told.set()):
            while not self._over and not told.wait(0.2):
                pass
            self.stop()

    def stop(self, timeout: float = 25.0) -> None:
        """Takes nothing new, lets the handlers end and tells how. What takes longer is heard by another member."""
        until = time.monotonic() + timeout
        with self._changed:
            self._stopping = True
            self._changed.notify_all()
            self._changed.wait_for(lambda: self._over or not self._handling, timeout)
        until = min(until, time.monotonic() + _GOOD_BYE)
        for thread in self._threads:
            thread.join(max(until - time.monotonic(), 0))
        self._gone.set()
        if self._refused:
            raise self._refused

    def __enter__(self) -> Listener:
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def _listen(self) -> None:
        try:
            while self._hear():
                pass
        except GivenUp:
            pass
        except RaftsmanError as error:
            logger.error("no feedback is heard any more: %s", error)
            self._refused = error
            self._end()

    def _hear(self) -> bool:
        """Tells what was handled and takes what is new; whether to go on.

        One call always waits for news, others bring answers.
        """
        with self._changed:
            while not self._over and not self._is_wanted():
                self._changed.wait()
            if self._over:
                return False
            heard, failed = self._heard, self._failed
            self._heard, self._failed = [], []
            answered = {*heard, *(failure["run_id"] for failure in failed)}
            handling = sorted(self._handling - answered)
            # Whoever still waits would begin to listen anew.
            last = self._stopping and not handling and self._asking == 0
            # While it stops there is no room for more.
            window = max(len(handling), 1) if self._stopping else self._concurrency
            self._asking += 1
        body = {**self._who, "window": window, "handling": handling, "heard": heard, "failed": failed, "leave": last}
        told = self._ask(body)
        with self._changed:
            self._asking -= 1
            self._handling -= answered
            self._changed.notify_all()
            taken = [] if self._stopping else [one for one in map(Feedback.of, told.get("feedback", [])) if self._takes(one)]
        for feedback in taken:
            self._workers.begin(functools.partial(self._handle, feedback))
        if last:
            self._end()
        return not last

    def _ask(self, body: dict[str, Any]) -> dict[str, Any]:
        """A token that counted once may be renewed."""
        while True:
            try:
                how: Any = {"patience": None, "answer_within": NEWS_WITHIN, "given_up": self._gone}
                told: dict[str, Any] = self._link.call("POST", path("hear"), body, **how).value
                self._was_heard = True
                return told
            except NotAllowed as error:
                if not self._was_heard:
                    raise
                self._complaints.warn("no feedback is heard: %s", error)
                if self._gone.wait(_TOKEN_PAUSE):
                    raise GivenUp from None

    def _is_wanted(self) -> bool:
        """Whether a call has something to say, or nobody waits for news."""
        return self._asking == 0 or bool(self._heard or self._failed)

    def _end(self) -> None:
        with self._changed:
            self._over = True
            self._changed.notify_all()
        self._workers.end()

    def _takes(self, feedback: Feedback) -> bool:
        """Whether it is new. What was handled before is answered as it was: that answer was lost."""
        run_id = feedback.run_id
        if run_id in self._handling:
            return False
        self._handling.add(run_id)
        before, error = self._handled.get(run_id, (0, None))
        if before and error is None:
            self._heard.append(run_id)
        elif before >= feedback.attempt:
            self._failed.append({"run_id": run_id, "attempt": before, "error": error})
        else:
            return True
        return False

    def _handle(self, feedback: Feedback) -> None:
        error: str | None = None
        _django.close_stale_connections()
        try:
            answer = self._handler(feedback)
            if inspect.isawaitable(answer):
                asyncio.run(_awaited(answer))
        except BaseException as failure:
            logger.warning("the handler of %s failed", feedback.run_id, exc_info=True)
            error = f"{type(failure).__name__}: {failure}"[:_ERROR_CHARS_MAX].encode("utf-8", "replace").decode()
        _django.close_stale_connections()
        run_id, attempt = feedback.run_id, feedback.attempt
        with self._changed:
            self._handled[run_id] = (attempt, error)
            self._handled.move_to_end(run_id)
            if len(self._handled) > _HANDLED_MAX:
                self._handled.popitem(last=False)
            if error is None:
                self._heard.append(run_id)
            else:
                self._failed.append({"run_id": run_id, "attempt": attempt, "error": error})
            self._changed.notify_all()


async def _awaited(answer: Any) -> Any:
    async with _django.around_async_job():
        return await answer
