"""Values and their bytes: what jobs are given and what they return.

Bytes stay as they are, a payload that is a text is its UTF-8, and all else is JSON. Results are JSON but for bytes, so that
they come back as what they were. The type that a reader asks for decides what is made of JSON.
"""

from __future__ import annotations

import base64
import collections.abc
import contextlib
import dataclasses
import datetime
import decimal
import enum
import functools
import json
import re
import typing
import uuid
from typing import Any, Callable

from . import _models
from .errors import UnreadableValue

JSON, TEXT, BYTES = "application/json", "text/plain", "application/octet-stream"
#: Distinguishes `b""` from `None`, which is also sent as no bytes.
_EMPTY_BYTES = f"{BYTES}; length=0"

_NONE = type(None)
_LISTS = {
    list: list,
    tuple: tuple,
    set: set,
    frozenset: frozenset,
    collections.abc.Sequence: list,
    collections.abc.Iterable: list,
}
_DICTS = (dict, collections.abc.Mapping, collections.abc.MutableMapping)


def write_payload(value: Any) -> tuple[bytes, str]:
    """The bytes of a payload, and their media type."""
    if value is None:
        return b"", BYTES
    if isinstance(value, str):
        return _utf8(value), TEXT
    if isinstance(value, (bytes, bytearray, memoryview)):
        return bytes(value), BYTES if value else _EMPTY_BYTES
    return write_json(value), JSON


def write_result(value: Any) -> bytes:
    """The bytes of what a job returned."""
    if value is None:
        return b""
    return bytes(value) if isinstance(value, (bytes, bytearray, memoryview)) else write_json(value)


def write_json(value: Any) -> bytes:
    """JSON without blanks."""
    try:
        return _utf8(json.dumps(value, default=_plain, ensure_ascii=False, allow_nan=False, separators=(",", ":")))
    except (TypeError, ValueError, RecursionError) as error:
        raise UnreadableValue(f"a {type(value).__name__} cannot be written as JSON: {error}") from None


def read(data: bytes, wanted: Any = Any, media_type: str = "") -> Any:
    """A value of the `wanted` type. `Any` gives what JSON has, else the text, else the bytes."""
    wanted = _unwrapped(wanted)
    if wanted is bytes or wanted is bytearray:
        return wanted(data)
    if wanted is Any or wanted is object:
        return _as_it_is(data, media_type)
    if wanted is None or wanted is type(None):
        return None
    try:
        if _models.is_model(wanted):
            return _models.read(data, wanted)
        if typing.get_origin(wanted) in _models.UNIONS:
            return _read_union(data, [_unwrapped(kind) for kind in typing.get_args(wanted)], media_type)
        value = _as_it_is(data, media_type)
        if wanted is str and not isinstance(value, str):
            return data.decode()
        return convert(value, wanted, "")
    except ValueError as error:
        raise UnreadableValue(f"it is no {_name(wanted)}: {error}") from None


def is_absent(data: bytes, media_type: str) -> bool:
    """Whether there is no payload, as opposed to an empty string or empty bytes."""
    return not data and media_type not in (TEXT, _EMPTY_BYTES)


def _read_union(data: bytes, kinds: list[Any], media_type: str) -> Any:
    """At the top level, bytes and text are not JSON, so the media type selects the member."""
    value = _as_it_is(data, media_type)
    if is_absent(data, media_type):
        return _one_of(None, tuple(kinds), "")
    # This media type is also the default of the command line, so other members still get a chance at JSON.
    if bytes in kinds and media_type.startswith(BYTES) and (not data or all(kind in (bytes, str, _NONE) for kind in kinds)):
        return data
    try:
        if value is None and bytes in kinds and media_type != JSON:
            return data
        return _one_of(value, tuple(kind for kind in kinds if kind is not bytes), "")
    except ValueError:
        if bytes in kinds:
            return data
        if str in kinds:
            return data.decode()
        if not data and _NONE in kinds:
            return None
        raise


def _unwrapped(wanted: Any) -> Any:
    """The type behind `Annotated` and `NewType`."""
    if typing.get_origin(wanted) is typing.Annotated:
        return _unwrapped(typing.get_args(wanted)[0])
    return _unwrapped(wanted.__supertype__) if hasattr(wanted, "__supertype__") else wanted


def convert(value: Any, wanted: Any, at: str) -> Any:
    """Makes of what JSON has what a type says; `at` is where that stands."""
    wanted = _unwrapped(wanted)
    origin = typing.get_origin(wanted)
    if wanted is Any or wanted is object or isinstance(wanted, typing.TypeVar):
        return value
    if origin in _models.UNIONS:
        return _one_of(value, typing.get_args(wanted), at)
    if origin is typing.Literal:
        return value if value in typing.get_args(wanted) else _no(value, wanted, at)
    if value is None:
        return None if wanted in (None, type(None)) else _no(value, wanted, at)
    if (origin or wanted) in _LISTS:
        return _list(value, wanted, at)
    if (origin or wanted) in _DICTS:
        return _dict(value, wanted, at)
    if hasattr(wanted, "__total__"):  # which a TypedDict has
        return _typed_dict(value, wanted, at)
    return _single(value, wanted, at)


def exact(told: dict[str, Any], field: str) -> bytes:
    """The bytes of `payload` or `result` as the API shows them."""
    encoded = told.get(f"{field}_base64")
    if encoded is not None:
        return base64.b64decode(encoded)
    value = told.get(field, "")
    if isinstance(value, str):
        return value.encode()
    text = json.dumps(value, ensure_ascii=False, separators=(",", ":"))
    return (_TOKEN.sub(_usual, text) if "e" in text else text).encode()


def show(field: str, data: bytes) -> dict[str, str]:
    """The same the other way round."""
    try:
        return {field: data.decode()}
    except UnicodeDecodeError:
        return {f"{field}_base64": base64.b64encode(data).decode()}


_TOKEN = re.compile(r'"(?:[^"\\]|\\.)*"|-?[\d.]+e[+-]\d+')


def _usual(found: re.Match[str]) -> str:
    """A number as everybody but Python writes it: 1e-7, and no exponent for 0.00001."""
    token = found[0]
    if token[0] == '"':
        return token
    digits, _, exponent = token.partition("e")
    return format(decimal.Decimal(token), "f") if exponent == "-05" else f"{digits}e{int(exponent)}"


def _utf8(text: str) -> bytes:
    try:
        return text.encode()
    except UnicodeEncodeError:
        raise UnreadableValue("the text has half a character (a lone surrogate); give bytes") from None


def _plain(value: Any) -> Any:
    """What JSON has for a value that it does not know."""
    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        return {field.name: getattr(value, field.name) for field in dataclasses.fields(value)}
    if hasattr(value, "model_dump"):
        return value.model_dump(mode="json")
    if hasattr(value, "__fields__") and hasattr(value, "json"):
        return json.loads(value.json())
    if isinstance(value, enum.Enum):
        return value.value
    if isinstance(value, (datetime.date, datetime.time)):
        return value.isoformat()
    if isinstance(value, datetime.timedelta):
        return value.total_seconds()
    if isinstance(value, (decimal.Decimal, uuid.UUID)):
        return str(value)
    if isinstance(value, (set, frozenset, collections.abc.Sequence)) and not isinstance(value, (bytes, bytearray)):
        return list(value)
    if isinstance(value, collections.abc.Mapping):
        return dict(value)
    if isinstance(value, (bytes, bytearray)):
        return base64.b64encode(value).decode()
    raise TypeError(f"there is no JSON for {type(value).__name__}")


def _as_it_is(data: bytes, media_type: str) -> Any:
    if media_type == _EMPTY_BYTES:
        return data
    try:
        text = data.decode()
    except UnicodeDecodeError:
        return data
    if media_type.startswith("text/"):
        return text
    try:
        return json.loads(text) if text else None
    except ValueError:
        return text


def _one_of(value: Any, kinds: tuple[Any, ...], at: str) -> Any:
    if value is None and type(None) in kinds:
        return None
    problems = []
    # What fits as it is goes first: of `int | str` a "7" is a text.
    for kind in sorted(kinds, key=lambda kind: not (isinstance(kind, type) and type(value) is kind)):
        try:
            return convert(value, kind, at)
        except ValueError as error:
            problems.append(str(error))
    raise ValueError("; ".join(problems))


def _list(value: Any, wanted: Any, at: str) -> Any:
    if not isinstance(value, list):
        return _no(value, wanted, at)
    origin, kinds = typing.get_origin(wanted) or wanted, typing.get_args(wanted) or (Any,)
    if origin is tuple and len(kinds) > 0 and kinds[-1] is not Ellipsis and typing.get_args(wanted):
        if len(kinds) != len(value):
            raise ValueError(f"{at or 'it'} has {len(value)} parts, not {len(kinds)}")
        return tuple(convert(one, kind, f"{at}[{n}]") for n, (one, kind) in enumerate(zip(value, kinds)))
    return _LISTS[origin](convert(one, kinds[0], f"{at}[{n}]") for n, one in enumerate(value))


def _dict(value: Any, wanted: Any, at: str) -> Any:
    if not isinstance(value, dict):
        return _no(value, wanted, at)
    key, kind = typing.get_args(wanted) or (Any, Any)
    # JSON has texts as keys alone.
    keys: Callable[[str], Any] = (int) if key is int else (lambda name: convert(name, key, at))
    return {keys(name): convert(one, kind, f"{at}.{name}".lstrip(".")) for name, one in value.items()}


def _typed_dict(value: Any, wanted: Any, at: str) -> Any:
    """Restores members such as bytes and times. As in Python itself, a member of another type is not an error."""
    if not isinstance(value, dict):
        return _no(value, wanted, at)
    members = dict(value)
    for name, kind in _models.type_hints(wanted).items():
        if name in value:
            with contextlib.suppress(ValueError):
                members[name] = convert(value[name], kind, at)
    return members


def _single(value: Any, wanted: Any, at: str) -> Any:
    if not isinstance(wanted, type):
        return value
    if dataclasses.is_dataclass(wanted):
        return _dataclass(value, wanted, at)
    if _models.is_model(wanted):
        return _models.read(json.dumps(value).encode(), wanted)
    if wanted is float and isinstance(value, int) and not isinstance(value, bool):
        return float(value)
    if isinstance(value, wanted) and (wanted is bool or not isinstance(value, bool)):
        return value
    read = _READERS.get(wanted, wanted if issubclass(wanted, enum.Enum) else None)
    if read is None:
        return _no(value, wanted, at)
    try:
        return read(value)
    except (ValueError, TypeError, ArithmeticError):
        return _no(value, wanted, at)


def _text_to_time(kind: Any) -> Callable[[str], Any]:
    # Before Python 3.11 no `Z` is read.
    return lambda text: kind.fromisoformat(text[:-1] + "+00:00" if text.endswith("Z") else text)


_READERS: dict[type, Callable[[Any], Any]] = {
    datetime.datetime: _text_to_time(datetime.datetime),
    datetime.date: datetime.date.fromisoformat,
    datetime.time: _text_to_time(datetime.time),
    datetime.timedelta: lambda seconds: datetime.timedelta(seconds=seconds),
    decimal.Decimal: lambda number: decimal.Decimal(str(number)),
    uuid.UUID: uuid.UUID,
    bytes: lambda text: base64.b64decode(text, validate=True),
    bytearray: lambda text: bytearray(base64.b64decode(text, validate=True)),
}


def _dataclass(value: Any, wanted: Any, at: str) -> Any:
    """Members that it does not know are left out: whoever submits may be newer."""
    if not isinstance(value, dict):
        return _no(value, wanted, at)
    given = {}
    for name, kind, needed in _fields(wanted):
        place = f"{at}.{name}".lstrip(".")
        if name in value:
            given[name] = convert(value[name], kind, place)
        elif needed:
            raise ValueError(f"{place} is missing")
    return wanted(**_models.rename_keys(given, wanted))


@functools.lru_cache(maxsize=1024)
def _fields(wanted: Any) -> list[tuple[str, Any, bool]]:
    try:
        kinds = typing.get_type_hints(wanted, include_extras=True)
    except Exception as error:
        raise ValueError(f"the types of {wanted.__name__} cannot be read: {error}") from None
    fields = [field for field in dataclasses.fields(wanted) if field.init]
    missing = dataclasses.MISSING
    return [(one.name, kinds[one.name], one.default is missing and one.default_factory is missing) for one in fields]


def _no(value: Any, wanted: Any, at: str) -> Any:
    shown = json.dumps(value, ensure_ascii=False, default=repr)
    raise ValueError(f"{at or 'it'} is {shown if len(shown) < 80 else shown[:80] + '...'}, which is no {_name(wanted)}")


def _name(wanted: Any) -> str:
    return getattr(wanted, "__name__", None) or str(wanted)
