"""Reads the types that JSON lacks from strings and numbers."""

from __future__ import annotations

import base64
import datetime
import decimal
import re
import sys
import uuid
from typing import Any, Callable

_FRACTION = re.compile(r"(?<=:\d\d)[.,](\d+)")


def _iso_format(text: str) -> str:
    """Before Python 3.11, `fromisoformat` accepts no `Z` suffix, and only fractions with three or six digits."""
    if sys.version_info < (3, 11):
        text = _FRACTION.sub(lambda match: "." + match[1][:6].ljust(6, "0"), text)
    return text[:-1] + "+00:00" if text.endswith("Z") else text


#: A reader raises one of `READER_ERRORS` if the JSON value does not fit.
READERS: dict[type, Callable[[Any], Any]] = {
    datetime.datetime: lambda text: datetime.datetime.fromisoformat(_iso_format(text)),
    datetime.date: datetime.date.fromisoformat,
    datetime.time: lambda text: datetime.time.fromisoformat(_iso_format(text)),
    datetime.timedelta: lambda seconds: datetime.timedelta(seconds=seconds),
    decimal.Decimal: lambda number: decimal.Decimal(str(number)),
    uuid.UUID: uuid.UUID,
    bytes: lambda text: base64.b64decode(text, validate=True),
    bytearray: lambda text: bytearray(base64.b64decode(text, validate=True)),
}
READER_ERRORS = (ValueError, TypeError, AttributeError, ArithmeticError)
#: A character that the written form of a type always has, although its reader does not need it.
_SEPARATORS = {datetime.datetime: ":", datetime.date: "-", datetime.time: ":", uuid.UUID: "-"}


def is_other_notation(value: Any, kind: type) -> bool:
    """Whether another type has probably written the value: "20200101" can be read as a date, and "12.50" as a time."""
    return kind in _SEPARATORS and _SEPARATORS[kind] not in value
