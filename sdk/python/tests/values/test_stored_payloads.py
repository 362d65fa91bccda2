"""Tests which stored payloads a schedule keeps."""

from typing import Any

import pydantic
import pytest

from raftsman import Job, Step, Steps
from raftsman._api._submit import encode_job, resolve_job
from raftsman._encoding._stored_payloads import keep_stored_payloads, same_value


class Audience(pydantic.BaseModel):
    regions: set[str]
    order: list[int]


@pytest.mark.parametrize(
    ("value", "same", "different"),
    [
        ({"a": {1, 2}, "b": [1, 2]}, b'{"b":[1,2],"a":[2,1]}', b'{"a":[1,2],"b":[2,1]}'),
        ({frozenset([1.5, 2]), (3, 4)}, b"[[3,4],[2,1.5]]", b"[[4,3],[2,1.5]]"),
        ({1, 2}, b"[2,1]", b"[1,1]"),
        ({7: True}, b'{"7": true}', b'{"7":1}'),
        (
            Audience(regions={"a", "b"}, order=[1, 2]),
            b'{"regions":["b","a"],"order":[1,2]}',
            b'{"regions":["a","b"],"order":[2,1]}',
        ),
        ("a", b"a", b'"a"'),
        ([], b"[]", b"\xff"),
    ],
)
def test_only_the_order_of_sets_and_keys_may_differ(value: Any, same: bytes, different: bytes) -> None:
    assert same_value(value, same)
    assert not same_value(value, different)


def test_a_workflow_keeps_the_stored_payloads_of_its_nested_steps() -> None:
    def workflow(payload: Any) -> Job:
        return resolve_job(Job(Steps(Step("a"), Step(Steps(Step("b", payload)), name="inner")), payload), "g", "t")

    stored, same, changed = encode_job(workflow([2, 1])), workflow({1, 2}), workflow({1, 3})
    for job in (same, changed):
        keep_stored_payloads(job, stored)
    assert encode_job(same) == stored
    assert encode_job(changed) == encode_job(workflow({1, 3}))
