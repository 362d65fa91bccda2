"""Encodes and decodes job payloads and results.

Bytes are sent unchanged. A string payload is sent as UTF-8, and every other payload as JSON. Every result except bytes is
sent as JSON, so that it keeps its type. When decoding, the requested type determines how the JSON is converted.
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

from ..errors import UnreadableValue
from . import _pydantic_models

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
    """Encodes a payload, and returns its bytes and media type."""
    if value is None:
        return b"", BYTES
    if isinstance(value, str):
        return _utf8(value), TEXT
    if isinstance(value, (bytes, bytearray, memoryview)):
        return bytes(value), BYTES if value else _EMPTY_BYTES
    return write_json(value), JSON


def write_result(value: Any) -> bytes:
    """Encodes a job's return value."""
    if value is None:
        return b""
    return bytes(value) if isinstance(value, (bytes, bytearray, memoryview)) else write_json(value)


def write_json(value: Any) -> bytes:
    """Encodes a value as compact JSON."""
    try:
        return _utf8(json.dumps(value, default=_to_json_value, ensure_ascii=False, allow_nan=False, separators=(",", ":")))
    except (TypeError, ValueError, RecursionError) as error:
        raise UnreadableValue(f"cannot encode {type(value).__name__} as JSON: {error}") from None


def read(data: bytes, target: Any = Any, media_type: str = "") -> Any:
    """Decodes `data` as the `target` type. For `Any`, returns the parsed JSON if possible, then the text, then the bytes."""
    target = _unwrapped(target)
    if target is bytes or target is bytearray:
        return target(data)
    if target is Any or target is object:
        return _read_untyped(data, media_type)
    if target is None or target is type(None):
        return None
    try:
        if _pydantic_models.is_model(target):
            return _pydantic_models.read(data, target)
        if typing.get_origin(target) in _pydantic_models.UNIONS:
            return _read_union(data, [_unwrapped(kind) for kind in typing.get_args(target)], media_type)
        value = _read_untyped(data, media_type)
        if target is str and not isinstance(value, str):
            return data.decode()
        return convert(value, target, "")
    except ValueError as error:
        raise UnreadableValue(f"invalid {_name(target)}: {error}") from None


def is_absent(data: bytes, media_type: str) -> bool:
    """Whether there is no payload, as opposed to an empty string or empty bytes."""
    return not data and media_type not in (TEXT, _EMPTY_BYTES)


def _read_union(data: bytes, kinds: list[Any], media_type: str) -> Any:
    """At the top level, bytes and text are not JSON, so the media type selects the member."""
    value = _read_untyped(data, media_type)
    if is_absent(data, media_type):
        return _convert_union(None, tuple(kinds), "")
    # This media type is also the default of the command line, so other members still get a chance at JSON.
    if bytes in kinds and media_type.startswith(BYTES) and (not data or all(kind in (bytes, str, _NONE) for kind in kinds)):
        return data
    try:
        if value is None and bytes in kinds and media_type != JSON:
            return data
        return _convert_union(value, tuple(kind for kind in kinds if kind is not bytes), "")
    except ValueError:
        if bytes in kinds:
            return data
        if str in kinds:
            return data.decode()
        if not data and _NONE in kinds:
            return None
        raise


def _unwrapped(target: Any) -> Any:
    """Strips `Annotated` and `NewType` wrappers from a type."""
    if typing.get_origin(target) is typing.Annotated:
        return _unwrapped(typing.get_args(target)[0])
    return _unwrapped(target.__supertype__) if hasattr(target, "__supertype__") else target


def convert(value: Any, target: Any, path: str) -> Any:
    """Converts a parsed JSON value to the `target` type. `path` is the value's location, for error messages."""
    target = _unwrapped(target)
    origin = typing.get_origin(target)
    if target is Any or target is object or isinstance(target, typing.TypeVar):
        return value
    if origin in _pydantic_models.UNIONS:
        return _convert_union(value, typing.get_args(target), path)
    if origin is typing.Literal:
        return value if value in typing.get_args(target) else _raise_mismatch(value, target, path)
    if value is None:
        return None if target in (None, type(None)) else _raise_mismatch(value, target, path)
    if (origin or target) in _LISTS:
        return _convert_list(value, target, path)
    if (origin or target) in _DICTS:
        return _convert_dict(value, target, path)
    if hasattr(target, "__total__"):  # A TypedDict has this attribute.
        return _convert_typed_dict(value, target, path)
    return _convert_plain_type(value, target, path)


def decode_field(message: dict[str, Any], field: str) -> bytes:
    """Returns the exact bytes of the `payload` or `result` field of an API message."""
    encoded = message.get(f"{field}_base64")
    if encoded is not None:
        return base64.b64decode(encoded)
    value = message.get(field, "")
    if isinstance(value, str):
        return value.encode()
    text = _encode_parsed(value)
    return (_TOKEN.sub(_normalize_number, text) if _EXPONENT.search(text) else text).encode()


def encode_field(field: str, data: bytes) -> dict[str, str]:
    """Returns the API fields for `payload` or `result`. Data that is not UTF-8 is sent as base64."""
    try:
        return {field: data.decode()}
    except UnicodeDecodeError:
        return {f"{field}_base64": base64.b64encode(data).decode()}


#: The end of a number with an exponent. Searching for it is much faster than visiting every token.
_EXPONENT = re.compile(r"e[+-]\d+(?:[,\]}]|$)")
_TOKEN = re.compile(r'"[^"\\]*(?:\\.[^"\\]*)*"|-?[\d.]+e[+-]\d+')
_encode_parsed = json.JSONEncoder(ensure_ascii=False, check_circular=False, separators=(",", ":")).encode


def _normalize_number(match: re.Match[str]) -> str:
    """Rewrites a number from Python's format to the server's: `1e-07` becomes `1e-7`, and `1e-05` becomes `0.00001`."""
    token = match[0]
    if token[0] == '"':
        return token
    digits, _, exponent = token.partition("e")
    return format(decimal.Decimal(token), "f") if exponent == "-05" else f"{digits}e{int(exponent)}"


def _utf8(text: str) -> bytes:
    try:
        return text.encode()
    except UnicodeEncodeError:
        raise UnreadableValue("cannot encode the string as UTF-8 because it contains a lone surrogate; pass bytes") from None


def _to_json_value(value: Any) -> Any:
    """Converts a value that the `json` module does not support to one that it does."""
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
    if isinstance(value, (set, frozenset)):
        with contextlib.suppress(TypeError):
            return sorted(value)  # A schedule's payload must be identical in every process.
    if isinstance(value, (set, frozenset, collections.abc.Sequence)) and not isinstance(value, (bytes, bytearray)):
        return list(value)
    if isinstance(value, collections.abc.Mapping):
        return dict(value)
    if isinstance(value, (bytes, bytearray)):
        return base64.b64encode(value).decode()
    raise TypeError(f"{type(value).__name__} is not JSON serializable")


def _read_untyped(data: bytes, media_type: str) -> Any:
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


def _convert_union(value: Any, kinds: tuple[Any, ...], path: str) -> Any:
    if value is None and type(None) in kinds:
        return None
    problems = []
    # An exact type match is tried first, so that "7" stays a string in `int | str`.
    for kind in sorted(kinds, key=lambda kind: not (isinstance(kind, type) and type(value) is kind)):
        try:
            return convert(value, kind, path)
        except ValueError as error:
            problems.append(str(error))
    raise ValueError("; ".join(problems))


def _convert_list(value: Any, target: Any, path: str) -> Any:
    if not isinstance(value, list):
        return _raise_mismatch(value, target, path)
    origin, kinds = typing.get_origin(target) or target, typing.get_args(target) or (Any,)
    if origin is tuple and len(kinds) > 0 and kinds[-1] is not Ellipsis and typing.get_args(target):
        if len(kinds) != len(value):
            raise ValueError(f"{path or 'the value'} has {len(value)} items; expected {len(kinds)}")
        return tuple(convert(item, kind, f"{path}[{n}]") for n, (item, kind) in enumerate(zip(value, kinds)))
    return _LISTS[origin](convert(item, kinds[0], f"{path}[{n}]") for n, item in enumerate(value))


def _convert_dict(value: Any, target: Any, path: str) -> Any:
    if not isinstance(value, dict):
        return _raise_mismatch(value, target, path)
    key, kind = typing.get_args(target) or (Any, Any)
    # JSON object keys are always strings.
    keys: Callable[[str], Any] = (int) if key is int else (lambda name: convert(name, key, path))
    return {keys(name): convert(item, kind, f"{path}.{name}".lstrip(".")) for name, item in value.items()}


def _convert_typed_dict(value: Any, target: Any, path: str) -> Any:
    """Restores members such as bytes and times. As in Python itself, a member of another type is not an error."""
    if not isinstance(value, dict):
        return _raise_mismatch(value, target, path)
    members = dict(value)
    for name, kind in _pydantic_models.type_hints(target).items():
        if name in value:
            with contextlib.suppress(ValueError):
                members[name] = convert(value[name], kind, path)
    return members


def _convert_plain_type(value: Any, target: Any, path: str) -> Any:
    if not isinstance(target, type):
        return value
    if dataclasses.is_dataclass(target):
        return _convert_dataclass(value, target, path)
    if _pydantic_models.is_model(target):
        return _pydantic_models.read(json.dumps(value).encode(), target)
    if target is float and isinstance(value, int) and not isinstance(value, bool):
        return float(value)
    if isinstance(value, target) and (target is bool or not isinstance(value, bool)):
        return value
    read = _READERS.get(target, target if issubclass(target, enum.Enum) else None)
    if read is None:
        return _raise_mismatch(value, target, path)
    try:
        return read(value)
    except (ValueError, TypeError, ArithmeticError):
        return _raise_mismatch(value, target, path)


def _time_parser(kind: Any) -> Callable[[str], Any]:
    # Before Python 3.11, `fromisoformat` does not accept the `Z` suffix.
    return lambda text: kind.fromisoformat(text[:-1] + "+00:00" if text.endswith("Z") else text)


_READERS: dict[type, Callable[[Any], Any]] = {
    datetime.datetime: _time_parser(datetime.datetime),
    datetime.date: datetime.date.fromisoformat,
    datetime.time: _time_parser(datetime.time),
    datetime.timedelta: lambda seconds: datetime.timedelta(seconds=seconds),
    decimal.Decimal: lambda number: decimal.Decimal(str(number)),
    uuid.UUID: uuid.UUID,
    bytes: lambda text: base64.b64decode(text, validate=True),
    bytearray: lambda text: bytearray(base64.b64decode(text, validate=True)),
}


def _convert_dataclass(value: Any, target: Any, path: str) -> Any:
    """Builds a dataclass. Unknown fields are ignored, because the submitter may use a newer version of the type."""
    if not isinstance(value, dict):
        return _raise_mismatch(value, target, path)
    arguments = {}
    for name, kind, is_required in _fields(target):
        field_path = f"{path}.{name}".lstrip(".")
        if name in value:
            arguments[name] = convert(value[name], kind, field_path)
        elif is_required:
            raise ValueError(f"{field_path} is missing")
    return target(**_pydantic_models.rename_keys(arguments, target))


@functools.lru_cache(maxsize=1024)
def _fields(target: Any) -> list[tuple[str, Any, bool]]:
    try:
        kinds = typing.get_type_hints(target, include_extras=True)
    except Exception as error:
        raise ValueError(f"cannot resolve the field types of {target.__name__}: {error}") from None
    fields = [field for field in dataclasses.fields(target) if field.init]
    missing = dataclasses.MISSING
    return [(field.name, kinds[field.name], field.default is missing and field.default_factory is missing) for field in fields]


def _raise_mismatch(value: Any, target: Any, path: str) -> Any:
    text = json.dumps(value, ensure_ascii=False, default=repr)
    raise ValueError(f"{path or 'the value'} is {text if len(text) < 80 else text[:80] + '...'}; expected {_name(target)}")


def _name(target: Any) -> str:
    return getattr(target, "__name__", None) or str(target)
