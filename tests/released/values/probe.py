"""Decodes values with any release of the Python SDK; compare.py describes the input and output."""

import contextlib
import enum
import logging
import sys
from collections import OrderedDict, defaultdict, deque
from collections.abc import Collection, Set
from dataclasses import dataclass
from datetime import date, datetime, timedelta
from decimal import Decimal
from typing import Any, Literal, TypedDict

from raftsman import TaskTracker
from raftsman.testing import run_job


class Level(enum.Enum):
    LOW = 0
    HIGH = 1


@dataclass
class Record:
    value: float | datetime | None = None


class Members(TypedDict):
    value: int


TYPES: dict[str, list[Any]] = {
    "scalar": [Any, str, int, float, bool, Decimal, date, datetime, timedelta, Level, Literal[0, 1], int | None, int | str],
    "list": [Any, list[int], list[float], list[str | None], tuple[int, Any], deque[int], Collection[str], Set[int]],
    "object": [Any, Record, Members, dict[str, Decimal], OrderedDict[str, int], defaultdict[str, str]],
}
tracker = TaskTracker()


@tracker.job("echo")
def echo(payload: bytes) -> bytes:
    return payload


def name_of(target: Any) -> str:
    return target.__name__ if isinstance(target, type) else str(target)


def register(target: Any) -> None:
    def describe(payload: Any) -> str:
        return ascii(payload)

    describe.__annotations__["payload"] = target
    tracker.job(kind_of(target))(describe)


def kind_of(target: Any) -> str:
    return name_of(target).replace(" ", "")


def decode(data: bytes, content_type: str, target: Any) -> str:
    if content_type:
        return run_job(tracker, kind_of(target), data, content_type=content_type).result(str)
    return ascii(run_job(tracker, echo, data).result(target))


def main() -> None:
    logging.disable()
    for target in {target for targets in TYPES.values() for target in targets}:
        register(target)
    for index, line in enumerate(sys.stdin.buffer.read().splitlines()):
        shape, content_type, data = line.split(b"\t")
        for target in TYPES[shape.decode()]:
            with contextlib.suppress(Exception):
                print(index, name_of(target), decode(data, content_type.decode(), target), sep="\t")


if __name__ == "__main__":
    main()
