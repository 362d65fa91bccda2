"""Reads pydantic models (versions 1 and 2) without importing pydantic.

A model is written with its field names, but pydantic validates by alias and silently ignores other keys. Keys are therefore
renamed before validation. Renaming on the reading side keeps the wire format, and also repairs jobs that are already queued.
"""

from __future__ import annotations

import collections.abc
import dataclasses
import functools
import json
import operator
import types
import typing
from typing import Any, NamedTuple

UNIONS = (typing.Union, getattr(types, "UnionType", typing.Union))


class _Field(NamedTuple):
    annotation: Any
    #: The keys under which the field may have been written.
    written: tuple[str, ...]
    #: The paths at which validation looks for it.
    accepted: tuple[tuple[str | int, ...], ...]


def is_model(kind: Any) -> bool:
    """Whether a type is a pydantic model."""
    return hasattr(kind, "model_validate_json") or hasattr(kind, "parse_raw")


def read(data: bytes, model: Any) -> Any:
    """Validates JSON as a model. Raises `ValueError` if it does not fit."""
    validate = getattr(model, "model_validate_json", None) or model.parse_raw
    try:
        value = json.loads(data)
    except ValueError:
        return validate(data)  # pydantic has the better message.
    renamed = _with_aliases(value, model)
    return validate(data if renamed == value else json.dumps(renamed))


def rename_keys(value: dict[str, Any], kind: Any) -> dict[str, Any]:
    """Moves the values of one object to the keys that `kind` accepts. An object that already uses aliases is left alone."""
    fields = _fields(kind)
    accepted = {path[0] for field in fields for path in field.accepted}
    written = {key for field in fields for key in field.written}
    if written.intersection(value) <= accepted:
        return value
    renamed = dict(value)
    moves = []
    for field in fields:
        key = next((key for key in field.written if key in value), None)
        has_alias = any(path[0] in value and path[0] not in written for path in field.accepted)
        if key is not None and (key,) not in field.accepted and not has_alias:
            moves.append((field.accepted[0], renamed.pop(key, value[key])))
    # All values are removed first, because one field's alias may be another field's name.
    for path, moved in moves:
        renamed = _put(renamed, path, moved)
    return renamed


def _with_aliases(value: Any, kind: Any) -> Any:
    """Renames the keys of every model inside a JSON value."""
    if not isinstance(value, (dict, list)):
        return value
    origin, args = typing.get_origin(kind), typing.get_args(kind)
    if origin is typing.Annotated:
        return _with_aliases(value, args[0])
    if origin in UNIONS:
        return _with_aliases(value, max(args, key=lambda member: _fit(value, member)))
    if getattr(kind, "__pydantic_root_model__", False) or getattr(kind, "__custom_root_type__", False):
        return _with_aliases(value, _fields(kind)[0].annotation)
    if isinstance(value, list):
        if origin is tuple and len(args) == len(value) and Ellipsis not in args:
            return [_with_aliases(item, member) for item, member in zip(value, args)]
        return [_with_aliases(item, args[0]) for item in value] if args else value
    if _is_mapping(origin) and args:
        return {key: _with_aliases(item, args[-1]) for key, item in value.items()}
    value = rename_keys(value, kind)
    for field in _fields(kind):
        for path in field.accepted:
            if (member := _container_at(value, path)) is not None:
                value = _put(value, path, _with_aliases(member, field.annotation))
                break
    is_closed = getattr(kind, "model_config", {}).get("extra") == "forbid"
    computed = getattr(kind, "model_computed_fields", ()) if is_closed else ()
    return {key: item for key, item in value.items() if key not in computed}


def _fit(value: Any, kind: Any) -> float:
    """Ranks the members of a union by how likely each is to have written the value."""
    origin = typing.get_origin(kind)
    if origin is typing.Annotated:
        return _fit(value, typing.get_args(kind)[0])
    if origin in UNIONS:
        return max(_fit(value, member) for member in typing.get_args(kind))
    if isinstance(value, list):
        return 1 if origin is not None and not _is_mapping(origin) else 0
    fields = _fields(kind)
    if not fields:
        return 0.5 if _is_mapping(origin or kind) else 0
    matches = 0
    for field in fields:
        key = next((key for key in (*field.written, *(path[0] for path in field.accepted)) if key in value), None)
        is_tag = typing.get_origin(field.annotation) is typing.Literal
        if key is not None and is_tag and value[key] not in typing.get_args(field.annotation):
            return 0
        matches += key is not None
    return matches / max(len(fields), len(value))


def _is_mapping(kind: Any) -> bool:
    return isinstance(kind, type) and issubclass(kind, collections.abc.Mapping)


def _container_at(value: Any, path: tuple[str | int, ...]) -> Any:
    """The object or array at a path, if there is one."""
    try:
        member = functools.reduce(operator.getitem, path, value)
    except (LookupError, TypeError):
        return None
    return member if isinstance(member, (dict, list)) else None


def _put(container: Any, path: tuple[str | int, ...], value: Any) -> Any:
    """A copy of the container with the value at a path of keys and indexes, as in pydantic's `AliasPath`."""
    if not path:
        return value
    step = path[0]
    if isinstance(step, str):
        members = container if isinstance(container, dict) else {}
        return {**members, step: _put(members.get(step), path[1:], value)}
    items = list(container) if isinstance(container, list) else []
    items += [None] * (max(step + 1, -step) - len(items))
    items[step] = _put(items[step], path[1:], value)
    return items


def _fields(kind: Any) -> list[_Field]:
    return _class_fields(kind) if isinstance(kind, type) and typing.get_origin(kind) is None else []


@functools.lru_cache(maxsize=1024)
def _class_fields(kind: Any) -> list[_Field]:
    if getattr(kind, "__pydantic_complete__", True) is False and hasattr(kind, "model_rebuild"):
        kind.model_rebuild(raise_errors=False)  # Resolves forward references, as the first validation would.
    fields = getattr(kind, "__pydantic_fields__", None) or getattr(kind, "model_fields", None)
    if fields is not None:
        config = getattr(kind, "model_config", None) or getattr(kind, "__pydantic_config__", {})
        return [_version_2_field(name, field, config) for name, field in fields.items()]
    if hasattr(kind, "parse_raw") and hasattr(kind, "__fields__"):
        by_name = kind.__config__.allow_population_by_field_name
        return [
            _Field(field.outer_type_, (name,), ((field.alias,), (name,)) if by_name else ((field.alias,),))
            for name, field in kind.__fields__.items()
        ]
    if dataclasses.is_dataclass(kind) or hasattr(kind, "__total__"):
        return [_Field(annotation, (name,), ((name,),)) for name, annotation in type_hints(kind).items()]
    return []


def _version_2_field(name: str, field: Any, config: Any) -> _Field:
    alias = field.validation_alias or field.alias
    choices = [] if alias is None or config.get("validate_by_alias") is False else getattr(alias, "choices", [alias])
    accepted = [(choice,) if isinstance(choice, str) else tuple(choice.path) for choice in choices]
    if not accepted or config.get("populate_by_name") or config.get("validate_by_name"):
        accepted.append((name,))
    by_alias = config.get("serialize_by_alias") and field.serialization_alias
    return _Field(field.annotation, (field.serialization_alias, name) if by_alias else (name,), tuple(accepted))


@functools.lru_cache(maxsize=1024)
def type_hints(kind: Any) -> dict[str, Any]:
    """The annotations of a class, or none if they name types that do not exist at run time."""
    try:
        return typing.get_type_hints(kind)
    except (NameError, TypeError):
        return {}
