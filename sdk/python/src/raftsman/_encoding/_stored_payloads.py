"""Keeps a schedule's stored payloads if they differ only in the order of sets and keys, so that it does not run again."""

from __future__ import annotations

import copy
import decimal
import json
from typing import TYPE_CHECKING, Any

from . import _encoder, _serialization

if TYPE_CHECKING:
    from ..options import Job
    from ..steps import Steps


def keep_stored_payloads(job: Job, stored_spec: dict[str, Any]) -> None:
    """Replaces the payloads of a resolved job and of its steps with the stored bytes, wherever those mean the same value."""
    content_type = job.options.get("content_type") or _serialization.JSON
    stored = _serialization.decode_field(stored_spec, "payload")
    if stored_spec.get("content_type") == content_type and _is_json(job.payload) and same_value(job.payload, stored):
        job.payload, job.options["content_type"] = stored, content_type
    if "steps" in job.options:
        job.options["steps"] = _with_stored_payloads(job.options["steps"], stored_spec)


def same_value(value: Any, data: bytes) -> bool:
    """Whether `data` is the payload of `value`, apart from the order of keys and of the items of sets."""
    try:
        if _serialization.write_payload(value)[0] == data:
            return True
        return _is_json(value) and _matches(value, json.loads(data, parse_float=decimal.Decimal))
    except ValueError:
        return False


def _is_json(value: Any) -> bool:
    return value is not None and not isinstance(value, (str, bytes, bytearray, memoryview))


def _with_stored_payloads(steps: Steps, stored_parent: dict[str, Any]) -> Steps:
    stored_steps = {step.get("name"): step for step in stored_parent.get("steps", [])}
    kept = copy.copy(steps)
    kept._steps = tuple(map(copy.copy, steps._steps))
    for step in kept._steps:
        stored_step = stored_steps.get(step.name, {})
        stored = _serialization.decode_field(stored_step, "payload")
        # A step is encoded when it is created, and the application may have changed the value since.
        encoded = _serialization.decode_field(step._fields, "payload")
        if _is_json(step._payload) and same_value(step._payload, stored) and same_value(step._payload, encoded):
            step._fields = {**step._fields, **_serialization.encode_field("payload", stored)}
        if step._nested is not None:
            step._fields = {**step._fields, **_with_stored_payloads(step._nested, stored_step)._encode()}
    return kept


def _matches(value: Any, stored: Any) -> bool:
    if value is None or isinstance(value, (str, int, float)):
        written = json.loads(_encoder.encode(value), parse_float=decimal.Decimal)
        return type(written) is type(stored) and bool(written == stored)
    if isinstance(value, dict):
        keys = json.loads(_encoder.encode(dict.fromkeys(value)))
        has_same_keys = isinstance(stored, dict) and len(keys) == len(value) and keys.keys() == stored.keys()
        return has_same_keys and all(_matches(item, stored[key]) for key, item in zip(keys, value.values()))
    if not isinstance(value, (list, tuple)):
        return _matches(_encoder.to_json_value(value), stored)
    if not isinstance(stored, list) or len(stored) != len(value):
        return False
    if not isinstance(value, _encoder.SetItems):
        return all(map(_matches, value, stored))
    # Equal items have the same characters in some order. Grouping by those avoids comparing every pair.
    unmatched: dict[str, list[Any]] = {}
    for item in stored:
        unmatched.setdefault(_characters(json.dumps(item, default=float, ensure_ascii=False, separators=(",", ":"))), []).append(
            item
        )
    for item in value:
        candidates = unmatched.get(_characters(_encoder.encode(item)), [])
        index = next((index for index, candidate in enumerate(candidates) if _matches(item, candidate)), None)
        if index is None:
            return False
        del candidates[index]
    return True


def _characters(text: str) -> str:
    return "".join(sorted(text))
