"""Detects union members that JSON cannot distinguish, because it does not carry the name of a class."""

from __future__ import annotations

import collections
import contextlib
import dataclasses
import itertools
import typing
from collections.abc import Iterator, Mapping
from typing import Any

from ..errors import UnreadableValue
from . import _serialization
from ._annotations import NONE, UNIONS, class_of, field_names, fields_of, is_record, nested_types, unwrap

FIX = "give each class a Literal field with its own value"


def union_classes(annotation: Any) -> set[Any]:
    """Returns the classes in an annotation that compete with another member of a union."""
    members = (found for union in _unions(annotation) for member in union for found in nested_types(member))
    return {class_of(member) for member in members if is_record(class_of(member))}


def identical_classes(annotation: Any) -> Iterator[tuple[str, str]]:
    """Yields the names of each two dataclasses in a union that have the same fields."""
    for members in _unions(annotation):
        for pair in itertools.combinations([member for member in members if dataclasses.is_dataclass(class_of(member))], 2):
            with contextlib.suppress(ValueError):  # The decoder reports unresolved types.
                first, second = ({field.name: field.annotation for field in fields_of(member)} for member in pair)
                if first == second:
                    yield class_of(pair[0]).__name__, class_of(pair[1]).__name__


def check_round_trip(value: Any, annotation: Any, classes: set[Any], name: str) -> None:
    """Raises `UnreadableValue` if an instance of one of the `union_classes` would be decoded as another class."""
    try:
        pending = [(name, value, _serialization.read(_serialization.write_json(value), annotation, _serialization.JSON))]
    except (ValueError, TypeError):
        return  # Middleware may yet correct the value. Otherwise the submit or the job reports it.
    while pending:
        path, sent, received = pending.pop()
        if type(sent) in classes and type(sent) is not type(received) and is_record(type(received)):
            text = f"{path} has the class {type(sent).__name__}, but would arrive as {type(received).__name__}; {FIX}"
            raise UnreadableValue(text, reason="INVALID_ARGUMENT")
        if is_record(type(sent)):
            pending += [
                (f"{path}.{key}", getattr(sent, key, None), getattr(received, key, None)) for key in field_names(type(sent))
            ]
        elif isinstance(sent, Mapping) and isinstance(received, Mapping):
            pending += [(f"{path}.{key}", item, received.get(key)) for key, item in sent.items()]
        elif isinstance(sent, (set, frozenset)) and isinstance(received, (set, frozenset)):
            by_json = {_serialization.write_json(item): item for item in received}
            pending += [(f"an item of {path}", item, by_json.get(_serialization.write_json(item))) for item in sent]
        elif all(isinstance(each, (list, tuple, collections.deque)) for each in (sent, received)):
            pending += [(f"{path}[{index}]", *pair) for index, pair in enumerate(zip(sent, received))]


def _unions(annotation: Any) -> Iterator[list[Any]]:
    for found in nested_types(annotation):
        if class_of(found) in UNIONS:
            members = [unwrap(member) for member in typing.get_args(found) if member is not NONE]
            if len(members) > 1:
                yield members
