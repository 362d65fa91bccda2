"""Converts durations and timestamps between Python values and the API's text formats."""

import functools
import re
import time
from datetime import UTC, datetime, timedelta

#: A number of seconds, a `timedelta`, or a string such as `"90s"` or `"5 min"`.
Duration = float | timedelta | str

_DURATION = re.compile(r"(\d+(?:\.\d+)?)(ms|s)")
#: The cluster's units and their lengths in milliseconds. Each may appear once, in this order.
_UNITS = {
    "w|weeks?": 604_800_000,
    "d|days?": 86_400_000,
    "h|hrs?|hours?": 3_600_000,
    "m|mins?|minutes?": 60_000,
    "s|secs?|seconds?": 1000,
    "ms|millis|milliseconds": 1,
}
_WRITTEN_DURATION = re.compile("".join(rf"(?: *([0-9]+)(?:\.([0-9]{{1,12}}))? *(?:{unit}))?" for unit in _UNITS))


def format_duration(duration: Duration) -> str:
    """Formats a duration for the API. A string is passed through, and the cluster validates it."""
    if isinstance(duration, str):
        return duration
    seconds = duration.total_seconds() if isinstance(duration, timedelta) else duration
    try:
        return f"{round(seconds * 1000)}ms"
    except (TypeError, ValueError, OverflowError) as error:
        raise type(error)(f'{duration!r} is not a duration; use seconds, a timedelta or a string such as "5 min"') from None


def parse_duration(text: str | None, default: float = 0.0) -> float:
    """Converts an API duration, such as `250ms` or `90s`, to seconds."""
    match = _DURATION.fullmatch(text or "")
    return default if not match else float(match[1]) / (1000 if match[2] == "ms" else 1)


def duration_ms(text: object) -> int | None:
    """Reads a duration such as `1h30m` or `1.5 s` as the cluster does. Returns `None` for anything else."""
    if not isinstance(text, str) or not text or not (match := _WRITTEN_DURATION.fullmatch(text)):
        return None
    parts = zip(match.groups("0")[::2], match.groups("0")[1::2], _UNITS.values(), strict=True)
    return sum(int(whole + fraction) * unit // int(10 ** len(fraction)) for whole, fraction, unit in parts)


def format_timestamp(at: datetime) -> str:
    """Formats a timestamp for the API. A naive `datetime` is interpreted as local time."""
    try:
        in_utc = at.astimezone(UTC)
    except AttributeError:
        raise TypeError(f"{at!r} is not a point in time; use a datetime") from None
    return in_utc.isoformat(timespec="milliseconds").replace("+00:00", "Z")


def parse_timestamp(text: str | None) -> datetime | None:
    """Parses an API timestamp."""
    return datetime.fromisoformat(text.replace("Z", "+00:00")) if text else None


def now() -> str:
    """Returns the current time as an API timestamp."""
    seconds, nanoseconds = divmod(time.time_ns(), 10**9)
    return f"{_format_second(seconds)}.{nanoseconds // 10**6:03}Z"


@functools.lru_cache(maxsize=1)
def _format_second(seconds: int) -> str:
    return time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(seconds))
