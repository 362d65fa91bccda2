"""Bytes, spans and errors as the HTTP API writes and reads them; docs/reference/http-api.md has the rules."""

from __future__ import annotations

import base64
import json
import re
from typing import Any

Json = dict[str, Any]

# Up to here JavaScript and jq hold every whole number.
EXACT_MAX = 2**53
BYTES = ("payload", "result")
UNITS = {"ms": 1, "s": 1000, "m": 60_000, "min": 60_000, "h": 3_600_000, "d": 86_400_000}

_decoder = json.JSONDecoder()
_blanks = re.compile(r"[ \t\r\n]*")


class Refused(Exception):
    """The answer to a call that was refused, or that cannot be taken now."""

    def __init__(self, status: int, reason: str, message: str, **more: Any) -> None:
        super().__init__(message)
        self.status, self.reason, self.message = status, reason, message
        self.retryable: bool = status in (429, 503, 504)
        self.retry_after: int | None = more.get("retry_after")
        self.fields: list[str] = more.get("fields", [])
        # Without that nobody knows whether the call was or will be done.
        self.not_applied: bool = more.get("not_applied", True)


def encoded(given: bytes) -> str:
    return base64.b64encode(given).decode()


def read(text: str) -> Any:
    """JSON whose payloads and results have become `payload_base64` and `result_base64`."""
    value, _ = _value(text, _skip(text, 0))
    return value


def _skip(text: str, at: int) -> int:
    found = _blanks.match(text, at)
    return found.end() if found else at


def _value(text: str, at: int) -> tuple[Any, int]:
    if text[at] == "{":
        return _object(text, at)
    if text[at] == "[":
        return _list(text, at)
    return _decoder.raw_decode(text, at)


def _object(text: str, at: int) -> tuple[Json, int]:
    members: Json = {}
    at = _skip(text, at + 1)
    while text[at] != "}":
        name, at = _decoder.raw_decode(text, at)
        at = _skip(text, _skip(text, at) + 1)
        if name in BYTES:
            value, end = _decoder.raw_decode(text, at)
            # A text is its UTF-8, anything else its JSON as it was sent; base64 beside it wins.
            sent = value if isinstance(value, str) else text[at:end]
            members.setdefault(f"{name}_base64", encoded(sent.encode()))
        else:
            members[name], end = _value(text, at)
        at = _comma(text, end)
    return members, at + 1


def _list(text: str, at: int) -> tuple[list[Any], int]:
    items = []
    at = _skip(text, at + 1)
    while text[at] != "]":
        item, end = _value(text, at)
        items.append(item)
        at = _comma(text, end)
    return items, at + 1


def _comma(text: str, at: int) -> int:
    at = _skip(text, at)
    return _skip(text, at + 1) if text[at] == "," else at


def shown(given: bytes, name: str) -> Json:
    """As it stands in an answer: with base64 beside it where a usual reader would not get the same bytes back."""
    if not given:
        return {}
    exact = {f"{name}_base64": encoded(given)}
    try:
        text = given.decode()
    except UnicodeDecodeError:
        return {name: {"binary_bytes": len(given)}, **exact}
    large: list[str] = []
    try:
        value = json.loads(text, parse_constant=_no_json, parse_int=lambda digits: _whole(digits, large))
    except ValueError:
        return {name: text}
    reads_back = not large and not isinstance(value, str) and written(value) == text
    return {name: value, **({} if reads_back else exact)}


def _no_json(word: str) -> Any:
    raise ValueError(word)


def _whole(digits: str, large: list[str]) -> int:
    if abs(int(digits)) > EXACT_MAX:
        large.append(digits)
    return int(digits)


def written(value: Any) -> str:
    return json.dumps(value, separators=(",", ":"), ensure_ascii=False)


def milliseconds(span: str) -> int:
    """Of `250ms`, `90s`, `1h30m`, `5 min`."""
    parts = re.findall(r"([0-9.]+)\s*([a-z]+)", span)
    return round(sum(float(count) * UNITS[unit] for count, unit in parts))


def span(text: str) -> str:
    """The same span always in the same words, as the API writes them."""
    ms = milliseconds(text)
    return f"{ms // 1000}s" if ms % 1000 == 0 else f"{ms}ms"
