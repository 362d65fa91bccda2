"""Reads log files that a process may still be writing."""

from pathlib import Path

#: This is enough for a traceback and the events before it.
TAIL_LINES = 40


def read_log(path: Path, offset: int = 0) -> str:
    return path.read_bytes()[offset:].decode(errors="replace")


def log_tail(path: Path, lines: int = TAIL_LINES) -> str:
    """Returns the last lines of a log under a heading, for a failure message."""
    return "\n".join([f"--- {path.parent.name}/{path.name}", *read_log(path).splitlines()[-lines:]])
