"""Spans and times, as Python has them and as the API writes them."""

from __future__ import annotations

import re
import time
from datetime import datetime, timedelta, timezone
from typing import Union

#: Seconds, a `timedelta`, or a text such as `"90s"` or `"5 min"`.
Span = Union[float, timedelta, str]

_SPAN = re.compile(r"(\d+(?:\.\d+)?)(ms|s)")


def span(given: Span) -> str:
    """As the API reads it; a text is for the cluster to judge."""
    if isinstance(given, str):
        return given
    seconds = given.total_seconds() if isinstance(given, timedelta) else given
    try:
        return f"{round(seconds * 1000)}ms"
    except (TypeError, ValueError, OverflowError) as error:
        raise type(error)(f'{given!r} is not a duration; use seconds, a timedelta or a string such as "5 min"') from None


def seconds(told: str | None, default: float = 0.0) -> float:
    """Reads a span as the API writes it: `250ms` or `90s`."""
    found = _SPAN.fullmatch(told or "")
    return default if not found else float(found[1]) / (1000 if found[2] == "ms" else 1)


def instant(at: datetime) -> str:
    """A time; one without a zone is of this machine's."""
    return at.astimezone(timezone.utc).isoformat(timespec="milliseconds").replace("+00:00", "Z")


def read_instant(told: str | None) -> datetime | None:
    """Reads a time as the API writes it."""
    return datetime.fromisoformat(told.replace("Z", "+00:00")) if told else None


def now() -> str:
    """This moment, for the cluster."""
    whole, nanoseconds = divmod(time.time_ns(), 10**9)
    return time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(whole)) + f".{nanoseconds // 10**6:03}Z"
