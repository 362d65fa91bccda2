"""Encodes Python values as JSON. Equal sets have the same bytes in every process, as schedules and idempotency keys require."""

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
import typing
import uuid
from typing import Any

from . import _annotations

_SETS = (set, frozenset, collections.abc.Set, collections.abc.MutableSet)


class SetItems(list[Any]):
    """The items of a set, whose order has no meaning."""


def to_json_value(value: Any) -> Any:
    """Converts a value that the `json` module does not support to one that it does. Its members may need converting too."""
    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        return {field.name: getattr(value, field.name) for field in dataclasses.fields(value)}
    if hasattr(value, "model_dump") or (hasattr(value, "__fields__") and hasattr(value, "json")):
        dumped = value.model_dump(mode="json") if hasattr(value, "model_dump") else json.loads(value.json())
        return _sort_dumped_sets(value, dumped) if _may_hold_sets(value.__class__) else dumped
    if isinstance(value, enum.Enum):
        return value.value
    if isinstance(value, (datetime.date, datetime.time)):
        return value.isoformat()
    if isinstance(value, datetime.timedelta):
        return value.total_seconds()
    if isinstance(value, (decimal.Decimal, uuid.UUID)):
        return str(value)
    if isinstance(value, (set, frozenset)):
        return _sorted(value)
    if isinstance(value, (bytes, bytearray)):
        return base64.b64encode(value).decode()
    if isinstance(value, collections.abc.Sequence):
        return list(value)
    if isinstance(value, collections.abc.Mapping):
        return dict(value)
    raise TypeError(f"{type(value).__name__} is not JSON serializable")


#: Returns a value as compact JSON text. Raises `TypeError`, `ValueError` or `RecursionError` if it has none.
encode = json.JSONEncoder(default=to_json_value, ensure_ascii=False, allow_nan=False, separators=(",", ":")).encode


def _sorted(items: collections.abc.Collection[Any]) -> SetItems:
    with contextlib.suppress(TypeError, ArithmeticError):
        ordered = sorted(items)
        if all(one < other for one, other in zip(ordered, ordered[1:])):  # Nested sets have only a partial order.
            return SetItems(ordered)
    return SetItems(sorted(items, key=encode))


@functools.lru_cache(maxsize=1024)
def _may_hold_sets(model: Any) -> bool:
    for found in _annotations.nested_types(model):
        kind = _annotations.class_of(found)
        if kind in (*_SETS, Any, object) or (kind in (list, tuple, dict) and not typing.get_args(found)):
            return True
    return False


def _sort_dumped_sets(value: Any, dumped: Any) -> Any:
    """pydantic writes a set in hash order. `dumped` is its output for `value`, which a custom serializer may have reshaped."""
    if not isinstance(dumped, (list, dict)):
        return dumped
    if getattr(value, "__pydantic_root_model__", False) or getattr(value, "__custom_root_type__", False):
        return _sort_dumped_sets(getattr(value, _annotations.field_names(type(value))[0]), dumped)
    has_same_length = isinstance(value, collections.abc.Collection) and len(value) == len(dumped)
    if isinstance(dumped, list):
        items = [_sort_dumped_sets(*pair) for pair in zip(value, dumped)] if has_same_length else dumped
        return _sorted(items) if isinstance(value, (set, frozenset)) else items
    if isinstance(value, collections.abc.Mapping) and has_same_length:
        pairs = zip(value.values(), dumped.items())
        return {key: _sort_dumped_sets(value.get(key, member), item) for member, (key, item) in pairs}
    names = {name: name for name in _annotations.field_names(type(value))}
    if getattr(value, "model_config", {}).get("serialize_by_alias"):
        names = {field.serialization_alias or name: name for name, field in type(value).model_fields.items()}
    return {
        key: _sort_dumped_sets(getattr(value, names[key], None), item) if key in names else item for key, item in dumped.items()
    }
