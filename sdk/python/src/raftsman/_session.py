"""A TaskTracker's session by polls: what it takes, what it has, and when it stops.

`docs/guides/tasktracker-over-http.md` has the rules.
"""

from __future__ import annotations

import asyncio
import collections
import functools
import itertools
import logging
import os
import random
import threading
import time
from collections.abc import Mapping
from typing import Any

from ._complaints import Complaints
from ._execution import Cause, Execution
from ._function import Function
from ._kept import Kept
from ._link import NEWS_WITHIN, GivenUp, Link, path
from ._spans import seconds
from ._teller import Teller
from ._workers import Workers
from .errors import Conflict, NotAllowed, TooManyBlockedJobs

logger = logging.getLogger("raftsman")

_TICK = 0.1
#: What is cut off has to be over before the cluster runs it elsewhere, so it gets little time.
_LITTLE_TIME = 1.0
#: A process that was killed may count as alive for so long; its successor has its identity.
_PREDECESSOR = 15.0
#: Executions that have ended and may come again, since an answer was under way.
_ENDED_MAX = 16_384
#: The cluster ends a run as DEAD three grace periods after its timeout and sends other work, so the slot is freed before that.
_GRACES_UNTIL_FREE = 2
#: A new leader does not watch earlier timeouts, so the run is also failed from here. Normally it is already DEAD by then.
_GRACES_UNTIL_FAILED = 4


class Session:
    """Runs jobs until it is drained."""

    def __init__(
        self,
        link: Link,
        who: dict[str, Any],
        functions: Mapping[str | None, Function],
        ready: threading.Event,
        *,
        slots: int,
        blocked_max: int,
        kept: Kept | None,
        drain_timeout: float,
        loop: asyncio.AbstractEventLoop | None,
    ) -> None:
        self._link, self._functions, self._slots = link, functions, slots
        self._blocked_max = blocked_max
        #: Set when too many jobs are blocked. The session then drains, and `run` raises it.
        self.failure: TooManyBlockedJobs | None = None
        self._drain_timeout, self._loop, self._has_own_loop = drain_timeout, loop, loop is None
        self._who = {**who, "start_number": random.randrange(1, 2**53)}  # noqa: S311
        self._changed = threading.Condition()
        self._teller = Teller(link, self._who, kept, self._changed)
        self._running: dict[str, Execution] = {}
        #: Executions that still run although the cluster no longer counts them.
        self._abandoned: list[Execution] = []
        #: With the reason for which it was given back, if it was.
        self._ended: collections.OrderedDict[str, str | None] = collections.OrderedDict()
        self._workers = Workers(f"raftsman-{who['node_group']}")
        self._complaints = Complaints()
        self._gone = threading.Event()
        self._draining = False
        self._drain_until = self._work_until = self._idle_since = float("inf")
        self._grace, self._result_max, self._error_max, self._lines_max = 10.0, 64 << 10, 8 << 10, 64 << 10
        #: Set as soon as the cluster knows it.
        self._ready = ready
        for one in (kept.load() if kept else {}).values():
            self._teller.owe({**one["result"], "resent": True}, one["lines"])

    def run(self) -> None:
        """Polls until it has left. Raises what the cluster has against it."""
        threads = [
            threading.Thread(target=work, name=f"raftsman-{name}", daemon=True)
            for name, work in (("teller", self._teller.run), ("watch", self._watch))
        ]
        for thread in threads:
            thread.start()
        try:
            for number in itertools.count(1):
                if self._poll(number):
                    break
                if self._gone.is_set():
                    raise GivenUp
        except GivenUp:
            logger.error("it ends although the cluster was not told everything: no JobTracker took it in time")
        finally:
            self._gone.set()
            self._teller.end()
            self._stop_the_rest()
            for thread in threads:
                thread.join(_LITTLE_TIME)
            self._workers.end()
            if self._loop and self._has_own_loop:
                self._loop.call_soon_threadsafe(self._loop.stop)
        if self.failure:
            raise self.failure

    @property
    def is_healthy(self) -> bool:
        """Whether it is connected to the cluster and has not failed."""
        is_connected = self._ready.is_set() and time.monotonic() < self._work_until
        return is_connected and self.failure is None and not self._gone.is_set()

    def drain(self, timeout: float | None = None) -> None:
        """Takes nothing new, and leaves when all has ended. May be called by a signal's handler, so it takes no lock."""
        timeout = self._drain_timeout if timeout is None else timeout
        self._drain_until = min(self._drain_until, time.monotonic() + timeout)
        self._draining = True

    def _poll(self, number: int) -> bool:
        """One heartbeat. Whether it was the last."""
        with self._changed:
            running = [*self._running, *self._teller.returning]
            owed = list(self._teller.owed)
        draining = self._draining
        leave = draining and not running and not owed
        kinds = [] if None in self._functions else sorted(kind for kind in self._functions if kind)
        body = {**self._who, "poll_number": number, "kinds": kinds, "capacity": self._slots, "running": running}
        body.update(owed=owed, draining=draining, leave=leave)
        told, sent = self._insist(body)
        if leave:
            return True
        self._work_until = sent + seconds(told.get("stop_working_after"), 7.0)
        self._hear_limits(told.get("limits", {}))
        if told.get("drain", {}).get("leave") and not self._draining:
            logger.info("an operator lets it leave")
            self.drain(float("inf"))
        with self._changed:
            for job in told.get("jobs", []) if time.monotonic() < self._work_until else []:
                self._take(job, int(told.get("slots") or self._slots))
            for order in told.get("stop", []):
                execution = self._running.get(order["execution"])
                if execution:
                    grace = seconds(order.get("grace"), self._grace)
                    execution.stop(Cause.TERMINATED, order.get("reason", ""), grace)
        self._ready.set()
        return False

    def _insist(self, body: dict[str, Any]) -> Any:
        """An answered poll. It is repeated as it is; a TaskTracker that had its identity before has some time to vanish."""
        refused_until = time.monotonic() + _PREDECESSOR
        while True:
            try:
                how: Any = {"patience": None, "answer_within": NEWS_WITHIN, "given_up": self._gone}
                return self._link.call("POST", path("poll"), body, **how)
            except Conflict as error:
                if time.monotonic() > refused_until:
                    raise
                self._complaints.warn("%s; trying again", error)
            except NotAllowed as error:
                if not self._ready.is_set():
                    raise
                self._complaints.warn("%s; trying again", error)
            if self._gone.wait(_LITTLE_TIME):
                raise GivenUp

    def _hear_limits(self, limits: dict[str, Any]) -> None:
        self._grace = seconds(limits.get("terminate_grace"), self._grace)
        self._result_max = limits.get("result_bytes_max") or self._result_max
        self._error_max = limits.get("error_bytes_max") or self._error_max
        self._lines_max = limits.get("biz_log_bytes_max") or self._lines_max

    def _take(self, told: dict[str, Any], slots: int) -> None:
        """Begins an execution once, or gives it back."""
        execution = told["execution"]
        if execution in self._running or execution in self._teller.owed or execution in self._teller.returning:
            return
        if execution in self._ended:
            reason = self._ended[execution]
            if reason:
                self._teller.give_back(execution, reason)
            return
        function = self._functions.get(told["kind"]) or self._functions.get(None)
        if function is None:
            self._give_back(execution, "UNKNOWN_KIND")
        elif self._draining:
            self._give_back(execution, "DRAINING")
        elif len(self._running) >= slots and sum(not one.is_blocked for one in self._running.values()) >= slots:
            self._give_back(execution, "NO_SLOT")
        else:
            self._begin(told, function)

    def _begin(self, told: dict[str, Any], function: Function) -> None:
        journal = self._teller.open(told["execution"], self._lines_max)
        execution = Execution(told, function, journal, (self._result_max, self._error_max))
        if told.get("run_timeout"):
            execution.timeout_at = time.monotonic() + seconds(told["run_timeout"], float("inf"))
        self._running[execution.id] = execution
        if function.is_async:
            asyncio.run_coroutine_threadsafe(execution.run_async(self._has_ended), self._own_loop())
        else:
            self._workers.begin(functools.partial(execution.run, self._has_ended))

    def _has_ended(self, execution: Execution, said: dict[str, Any]) -> None:
        """Called where the function ran."""
        execution.journal.close()
        interrupted = execution.was_interrupted and said["action"] == "EXECUTE_EXCEPTION"
        with self._changed:
            execution.has_ended = True
            if execution.is_abandoned:
                return
        if not interrupted:
            self._teller.owe(said)
        with self._changed:
            del self._running[execution.id]
            if interrupted:
                self._give_back(execution.id, "INTERRUPTED")
            else:
                self._remember(execution.id, None)

    def _give_back(self, execution: str, reason: str) -> None:
        self._remember(execution, reason)
        self._teller.give_back(execution, reason)

    def _remember(self, execution: str, returned: str | None) -> None:
        self._ended[execution] = returned
        if len(self._ended) > _ENDED_MAX:
            self._ended.popitem(last=False)

    def _watch(self) -> None:
        """Stops what has to stop: polls may hang, and time goes on."""
        while not self._gone.wait(_TICK):
            now = time.monotonic()
            with self._changed:
                running = list(self._running.values())
            for execution in running:
                if now >= self._work_until:
                    execution.stop(Cause.CUT_OFF, "", min(self._grace, _LITTLE_TIME))
                elif now >= self._drain_until:
                    execution.stop(Cause.DRAINING, "", min(self._grace, _LITTLE_TIME))
                elif now >= execution.timeout_at:
                    execution.stop(Cause.TIMED_OUT, "", self._grace)
                if now >= execution.kill_at:
                    execution.kill()
            self._replace_blocked(running, now)
            if now >= self._drain_until + 2 * _LITTLE_TIME:
                self._abandon(running)
            if now >= self._goes_at(now):
                self._gone.set()
                self._teller.end()

    def _replace_blocked(self, running: list[Execution], now: float) -> None:
        """Frees the slots of jobs that ignore their timeout, and fails the session if there are too many."""
        for execution in running:
            overdue = now - execution.timeout_at
            execution.is_blocked |= overdue >= _GRACES_UNTIL_FREE * self._grace
            if overdue >= _GRACES_UNTIL_FAILED * self._grace + _LITTLE_TIME:
                self._fail_blocked(execution)
        with self._changed:
            blocked = self._abandoned = [execution for execution in self._abandoned if not execution.has_ended]
        for execution in blocked:
            if now >= execution.kill_at:
                execution.kill()
        if len(blocked) > self._blocked_max and not self._draining:
            self.failure = TooManyBlockedJobs(
                f"{len(blocked)} jobs are blocked past their run timeout (blocked_max = {self._blocked_max});"
                " restart the process, and give blocking calls a timeout",
                reason="TOO_MANY_BLOCKED_JOBS",
            )
            logger.error("the TaskTracker is shutting down: %s", self.failure)
            self.drain()

    def _fail_blocked(self, execution: Execution) -> None:
        with self._changed:
            if execution.has_ended or execution.is_abandoned:
                return
            execution.is_abandoned = True
            self._abandoned.append(execution)
        logger.error("%s did not stop after its run timeout; its thread is abandoned and its slot is replaced", execution.job)
        execution.journal.close()
        self._teller.owe(execution.blocked_result())
        with self._changed:
            del self._running[execution.id]
            self._remember(execution.id, None)

    def _goes_at(self, now: float) -> float:
        """When it ends although the cluster does not answer: soon if there is nothing to tell but good bye."""
        is_idle = self._draining and not (self._running or self._teller.owed or self._teller.returning)
        self._idle_since = min(self._idle_since, now) if is_idle else float("inf")
        return min(self._idle_since, self._drain_until) + 4 * _LITTLE_TIME

    def _stop_the_rest(self) -> None:
        """Nothing runs beyond the session, since others will run it."""
        with self._changed:
            running = [*self._running.values(), *self._abandoned]
        for execution in running:
            execution.stop(Cause.CUT_OFF, "", _LITTLE_TIME)
            if not execution.was_killed:
                execution.kill()
        if running:
            threading.Thread(target=_kill_until_ended, args=(running,), name="raftsman-kill", daemon=True).start()

    def _abandon(self, running: list[Execution]) -> None:
        """What does not stop ends with the process, which is about to."""
        with self._changed:
            for execution in running:
                if not execution.has_ended and not execution.is_abandoned:
                    logger.error("%s does not stop; it is given back and ends with this process", execution.job)
                    execution.is_abandoned = True
                    self._abandoned.append(execution)
                    del self._running[execution.id]
                    self._give_back(execution.id, "INTERRUPTED")

    def _own_loop(self) -> asyncio.AbstractEventLoop:
        """For async functions of a program that has no loop."""
        if self._loop is None:
            self._loop = asyncio.new_event_loop()
            threading.Thread(target=self._loop.run_forever, name="raftsman-async", daemon=True).start()
        return self._loop


def _kill_until_ended(executions: list[Execution]) -> None:
    """Continues to escalate after the session, because a host application may keep the process alive."""
    while executions := [execution for execution in executions if execution.is_in_thread]:
        time.sleep(_TICK)
        for execution in executions:
            if time.monotonic() >= execution.kill_at:
                execution.kill()


def fresh_identity(host: str) -> str:
    """A name for a TaskTracker that has none."""
    return f"{host[:40]}-{os.getpid()}-{random.randrange(16**4):04x}"  # noqa: S311
