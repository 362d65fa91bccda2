"""Relates the checkpoints of one execution to Django's transactions, so that no later execution skips work that was rolled back.

A cursor that follows uncommitted writes is stored after their commit. The result of a `once` is stored immediately, because its
function may have other effects that must not repeat. The run therefore fails if those writes are lost. Until the commit,
the cursor `UNCOMMITTED` lists such results, so that the next execution also detects a crash.

That is the mode `auto`. The mode `store` ignores transactions, and `reject` allows no result or cursor inside one.
"""

from __future__ import annotations

import contextlib
import re
from collections.abc import Iterator
from typing import Any, Callable, Literal, get_args

from . import _django

#: The keyword may follow comments or a WITH clause. A plain SELECT, a row lock and the function REPLACE are not writes.
_WRITE = re.compile(
    r"(?![\s(]*SELECT\b).*?\b(INSERT|(?<!FOR )(?<!KEY )UPDATE|DELETE|MERGE|REPLACE(?!\s*\()|CALL|TRUNCATE)\b",
    re.IGNORECASE | re.DOTALL,
)
UNCOMMITTED = "raftsman.uncommitted"

TransactionMode = Literal["auto", "store", "reject"]
TRANSACTION_MODES = get_args(TransactionMode)


class Transactions:
    """It has no effect unless the application uses Django's databases."""

    def __init__(self, mode: TransactionMode, warn: Callable[[str], None]) -> None:
        self._mode, self._warn = mode, warn
        self._results: list[tuple[str, _Commit]] = []
        self._cursors: dict[str, list[tuple[dict[str, str], _Commit]]] = {}
        self._has_observed = False

    def rejection(self, name: str) -> str | None:
        """Returns the error of a `once` or `save` that the mode does not allow here."""
        if self._mode != "reject" or not (aliases := _django.open_transactions()):
            return None
        return (
            f"checkpoint {name!r} is inside a transaction of database {aliases[0]!r}, and checkpoints_in_transaction is "
            "'reject'; put the transaction inside `once`, and call `save` after the commit"
        )

    @contextlib.contextmanager
    def around_once(self, name: str, store_uncommitted: Callable[[], None]) -> Iterator[None]:
        """Records whether the function leaves writes or commit hooks in an enclosing transaction."""

        def on_commit() -> None:
            if self._results[-1][1].has_happened:
                store_uncommitted()

        before = [(log, log.position()) for log in self._open_transactions()]
        yield
        for log, position in before:
            if log.position() != position:
                if not self._results:
                    self._warn(f"checkpoint {name!r} is stored before its transaction commits; put the transaction inside `once`")
                self._results.append((name, _Commit(log.connection, on_commit)))
                store_uncommitted()

    def defer_cursor(self, name: str, value: dict[str, str], store: Callable[[], None]) -> bool:
        """Returns whether `store` will be called after a commit."""
        for log in self._open_transactions():
            if log.has_uncommitted_writes():
                self._cursors.setdefault(name, []).append((value, _Commit(log.connection, store)))
                return True
        self._cursors.pop(name, None)
        return False

    def deferred_cursor(self, name: str) -> dict[str, str] | None:
        """Returns the last value that still waits for its commit."""
        if not self._open_transactions():
            return None
        return next((value for value, commit in reversed(self._cursors.get(name, [])) if commit.is_pending()), None)

    def wait_problem(self) -> str | None:
        """Returns the error of a wait that follows or causes a rollback of checkpointed work."""
        cursors = [(name, saves[-1][1]) for name, saves in list(self._cursors.items()) if saves]
        return self.retry_problem() or _problem([name for name, commit in cursors if commit.is_pending()])

    def retry_problem(self) -> str | None:
        """Returns the error of a failed execution whose retry would skip work that was rolled back."""
        return _problem(self.uncommitted_results())

    def uncommitted_results(self) -> list[str]:
        return [name for name, commit in self._results if not commit.has_happened]

    def _open_transactions(self) -> list[_WriteLog]:
        """Also begins to observe this thread's other connections."""
        logs = []
        for connection in _django.committing_connections() if self._mode == "auto" else ():
            known = next((each for each in connection.execute_wrappers if isinstance(each, _WriteLog)), None)
            log = known or _WriteLog(connection)
            if connection.in_atomic_block:
                logs.append(log)
                if self._has_observed and not known:
                    log.note_write()  # The job has moved to another thread, whose statements so far are unknown.
        self._has_observed = True
        return logs


class _Commit:
    """A commit hook. Django has no rollback hook, but it discards the commit hooks of whatever it rolls back."""

    def __init__(self, connection: Any, action: Callable[[], None]) -> None:
        self._connection, self._action, self.has_happened = connection, action, False
        connection.on_commit(self)
        # A hook that raises skips the later ones although the rows are committed, so this precedes the application's hooks.
        connection.run_on_commit.sort(key=lambda hook: not isinstance(hook[1], _Commit))

    def __call__(self) -> None:
        self.has_happened = True
        self._action()

    def is_pending(self) -> bool:
        return any(hook[1] is self for hook in self._connection.run_on_commit)


class _WriteLog:
    """An execute wrapper that counts the writes inside transactions. The first checkpoint call installs it for good."""

    def __init__(self, connection: Any) -> None:
        self.connection, self._count = connection, 0
        self._commit: _Commit | None = None
        connection.execute_wrappers.insert(0, self)  # Django removes temporary wrappers from the end.

    def __call__(self, execute: Callable[..., Any], sql: object, *arguments: Any) -> Any:
        if self.connection.in_atomic_block and _WRITE.match(str(sql)):
            self.note_write()
        return execute(sql, *arguments)

    def note_write(self) -> None:
        self._count += 1
        if not self.has_uncommitted_writes():
            self._commit = _Commit(self.connection, lambda: None)

    def position(self) -> tuple[int, int]:
        return self._count, len(self.connection.run_on_commit)

    def has_uncommitted_writes(self) -> bool:
        return self._commit is not None and self._commit.is_pending()


def crash_problem(names: list[str]) -> str:
    """The worker can also have died just after the commit, so only an operator can decide."""
    return (
        f"an earlier execution did not confirm the commit around checkpoint {', '.join(map(repr, names))}; "
        "if its rows are missing, retry with `--rerun NAME` or `--from-start`, and otherwise without them"
    )


def _problem(names: list[str]) -> str | None:
    if not names:
        return None
    return (
        f"the transaction around checkpoint {', '.join(map(repr, names))} did not commit; put transactions inside `once`, "
        "wait outside them, and retry with `--rerun NAME` or `--from-start`"
    )
