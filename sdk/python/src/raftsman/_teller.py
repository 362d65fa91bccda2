"""Tells the cluster what became of executions: their lines and progress, their results, and what is given back.

One thread tells it all, and what came together goes in one call. Each call is repeated until it is answered.
"""

from __future__ import annotations

import logging
import threading
from collections.abc import Iterator
from typing import Any, TypeVar

from ._complaints import Complaints
from ._journal import Journal, excerpt
from ._kept import Kept
from ._link import GivenUp, Link, path
from .errors import NotAllowed, RaftsmanError

logger = logging.getLogger("raftsman")


T = TypeVar("T")

#: Lines wait so long for others, unless their execution has ended.
_LINES_PAUSE = 0.1
#: A call may have 4 MiB, and JSON makes texts longer.
_CALL_CHARS_MAX = 1 << 20
_CALL_EXECUTIONS_MAX = 1_000
#: Before a token that does not count any more is tried again: somebody may have renewed its file.
_TOKEN_PAUSE = 1.0


class Teller:
    """What is to be told. `changed` guards it, as it does what the session has."""

    def __init__(self, link: Link, who: dict[str, Any], kept: Kept | None, changed: threading.Condition) -> None:
        self._link, self._who, self._kept, self._changed = link, who, kept, changed
        #: Results that are not acknowledged, by execution.
        self.owed: dict[str, dict[str, Any]] = {}
        #: What is given back and was not answered yet, with the reason.
        self.returning: dict[str, str] = {}
        self._unsent: list[str] = []
        self._journals: dict[str, Journal] = {}
        self._written: set[str] = set()
        self._refusal = ""
        self._complaints = Complaints()
        self._gone = threading.Event()

    def open(self, execution: str, bytes_max: int) -> Journal:
        """The journal of an execution that begins."""
        journal = self._journals[execution] = Journal(lambda: self._wrote(execution), bytes_max)
        return journal

    def owe(self, result: dict[str, Any], lines: list[dict[str, Any]] | None = None) -> None:
        """A result is to be told; its journal is closed. `lines` are those of an earlier process."""
        execution = result["execution"]
        if lines is not None:
            self._journals[execution] = Journal.of_lines(lines)
        elif self._kept:
            self._kept.keep(result, self._journals[execution].unsaid()[0])
        with self._changed:
            self.owed[execution] = result
            self._unsent.append(execution)
            self._changed.notify_all()

    def give_back(self, execution: str, reason: str) -> None:
        """It becomes ready again. `changed` is held."""
        self.returning[execution] = reason
        self._changed.notify_all()

    def end(self) -> None:
        """Whatever is not told by now is not told by this process."""
        self._gone.set()
        with self._changed:
            self._changed.notify_all()

    def run(self) -> None:
        """Tells until the end."""
        try:
            while not self._gone.is_set():
                self._tell()
        except GivenUp:
            pass

    def _wrote(self, execution: str) -> None:
        with self._changed:
            if not self._written:
                self._changed.notify_all()
            self._written.add(execution)

    def _is_urgent(self) -> bool:
        """Whether there is more than lines and progress."""
        return bool(self._unsent or self.returning or self._gone.is_set())

    def _tell(self) -> None:
        with self._changed:
            self._changed.wait_for(lambda: self._written or self._is_urgent())
            self._changed.wait_for(self._is_urgent, _LINES_PAUSE)
            unsent, self._unsent = self._unsent, []
            written = self._written.union(unsent)
            self._written = set()
            journals = {execution: self._journals[execution] for execution in written if execution in self._journals}
            returning = dict(self.returning)
            results = [self.owed[execution] for execution in unsent]
        self._report(journals)
        self._return(returning)
        for some in _parts(results):
            self._complete(some)

    def _report(self, journals: dict[str, Journal]) -> None:
        """Tells all that they have to say. Lines that are not acknowledged are said again."""
        while True:
            said = {execution: journal.unsaid() for execution, journal in journals.items()}
            lines = [(execution, of) for execution, (of, _) in said.items() if of]
            progress = [{"execution": one, "done": so[0], "total": so[1]} for one, (_, so) in said.items() if so]
            if not lines and not progress:
                return
            some = next(_parts(lines), [])
            logs = [{"execution": execution, "lines": of} for execution, of in some]
            answer = self._insist("report", logs=logs, progress=progress) or {}
            told = {one["execution"]: int(one["up_to"]) for one in answer.get("logs", [])}
            # What is not named was refused, and would be again.
            up_to = {execution: told.get(execution, of[-1]["number"]) for execution, of in some}
            for execution, number in up_to.items():
                journals[execution].acknowledged(number)
            if some and all(up_to[execution] < of[0]["number"] for execution, of in some):
                self._gone.wait(_LINES_PAUSE)

    def _return(self, returning: dict[str, str]) -> None:
        for reason in sorted(set(returning.values())):
            executions = [execution for execution, its in returning.items() if its == reason]
            self._insist("return", executions=executions, reason=reason)
        with self._changed:
            for execution in returning:
                del self.returning[execution]
                self._journals.pop(execution, None)
            self._changed.notify_all()

    def _complete(self, results: list[dict[str, Any]]) -> None:
        answer = self._insist("complete", results=results)
        if answer is None and len(results) > 1:  # One of them is refused, and the others shall not suffer for it.
            for result in results:
                self._complete([result])
            return
        if answer is None:
            told = {name: value for name, value in results[0].items() if not name.startswith(("result", "retry_after"))}
            self._insist("complete", results=[{**told, "action": "EXECUTE_EXCEPTION", "error": self._refusal}])
        for one in (answer or {}).get("answers", []):
            if one["outcome"] == "STALE":
                logger.warning("the result of execution %s came too late: another one took over", one["execution"])
        with self._changed:
            for result in results:
                del self.owed[result["execution"]]
                self._journals.pop(result["execution"], None)
            self._changed.notify_all()
        if self._kept:
            for result in results:
                self._kept.forget(result["execution"])

    def _insist(self, call: str, **say: Any) -> dict[str, Any] | None:
        """The answer; `None` if it is a no that stays one."""
        while True:
            try:
                answer: dict[str, Any] = self._link.call(
                    "POST", path(call), {**self._who, **say}, patience=None, given_up=self._gone
                ).value
                return answer
            except NotAllowed as error:
                self._complaints.warn("nothing can be told to the cluster: %s", error)
                if self._gone.wait(_TOKEN_PAUSE):
                    raise GivenUp from None
            except RaftsmanError as error:
                logger.error("the cluster refuses a %s: %s", call, error)
                self._refusal = excerpt(f"the cluster refused the result: {error}", 4096)
                return None


def _parts(all_of_them: list[T]) -> Iterator[list[T]]:
    """As many at a time as fit into one call; one always does."""
    some: list[T] = []
    chars = 0
    for one in all_of_them:
        size = len(repr(one))
        if some and (chars + size > _CALL_CHARS_MAX or len(some) == _CALL_EXECUTIONS_MAX):
            yield some
            some, chars = [], 0
        some.append(one)
        chars += size
    if some:
        yield some
