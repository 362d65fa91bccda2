"""Runs mypy on a correct and on an incorrect use of the typed API."""

from __future__ import annotations

import os
import re
import subprocess
import sys
from pathlib import Path

import raftsman

JOBS = """
from dataclasses import dataclass
from typing import Any
from typing_extensions import assert_type
from raftsman import AsyncJobClient, JobClient, JobContext, JobHandle, Steps, TaskTracker, bind

@dataclass
class Order:
    order_id: int
@dataclass
class Label:
    code: str

tracker, client, untyped = TaskTracker(), JobClient(typed_results=True), JobClient()
awaitable = AsyncJobClient(typed_results=True)

@tracker.job("a", max_retries=3)
def ship(order: Order) -> Label: return Label("")
@tracker.job("b")
async def context_first(ctx: JobContext, order: Order) -> list[Label]: return []
@tracker.job("c")
def context_last(order: Order, ctx: JobContext) -> int: return 1
@tracker.job("d")
async def nothing() -> None: ...
@tracker.job("e")
def plan(ctx: JobContext) -> Steps: return Steps()
@tracker.job("f")
async def plan_async(size: int) -> Steps: return Steps()
@tracker.job("h", retry_on=[OSError, KeyError])
def remind(ctx: JobContext, user_id: int, *, priority: str = "low") -> Label: return Label("")
@tracker.job("i")
async def add(one: int, other: int) -> int: return 1
"""
GOOD = """
assert_type(client.submit(bind(remind, 7, priority="high"), priority=5).result(), Label)
assert_type(client.submit(bind(add, 1, other=2)).result(), int)
assert_type(client.submit(bind(plan)).result(), Any)
tracker.cron(bind(add, 1, 2), "@daily")
Steps().then(bind(remind, user_id=7))
assert_type(ship(Order(1)), Label)
assert_type(client.submit(ship, Order(1), request_id="r", delay=5).result(), Label)
assert_type(client.submit(context_first, Order(1)).result(5), list[Label])
assert_type(client.submit(context_last, Order(1)).result(), int)
assert_type(client.submit(nothing).result(), None)
assert_type(client.submit(plan).result(), Any)
assert_type(client.submit(plan_async, 1).result(), Any)
assert_type(client.submit("a", 7).result(returns=Label), Label)
assert_type(untyped.submit(context_last, Order(1)).result(), int)
assert_type(untyped.submit(ship, Order(1)).result(), Any)
assert_type(untyped.submit("a").result(), Any)
assert_type(untyped.job("1.0").result(), Any)
any_client: JobClient = client
any_handle: JobHandle = client.submit(ship, Order(1))
assert_type(client.submit(ship, Order(1), transaction=object(), delay=5), None)
assert_type(client.submit(context_first, Order(1), transaction=object()), None)
assert_type(client.submit(bind(add, 1, 2), transaction=object()), None)
assert_type(client.submit_many([], transaction=object()), None)
async def insert(transaction: list[str], row: str) -> None: ...
async def main() -> None:
    assert_type(await AsyncJobClient(outbox=insert).submit("a", transaction=[]), None)
    assert_type(await (await awaitable.submit(ship, Order(1))).result(), Label)
"""
BAD = """
bind(remind, "7")  # error
bind(remind, 7, priority=5)  # error
bind(add, 1)  # error
bind(add, 1, 2, delay=5)  # error
client.submit(bind(add, 1, 2), 3)  # error
client.submit(ship, "order 1")  # error
client.submit(ship)  # error
client.submit(context_first, 1)  # error
untyped.submit(context_last, Label(""))  # error
client.submit(nothing, Order(1))  # error
client.submit(ship, Order(1), max_retries="3")  # error
number: int = client.submit(ship, Order(1)).result()  # error
client.submit(ship, Order(1), transaction=object()).result()  # error
client.submit(ship, "order 1", transaction=object())  # error
client.submit(ship, Order(1), transaction=object(), request_id="r")  # error
tracker.job("g", run_timeut=5)  # error
async def main() -> None:
    await awaitable.submit(ship, 1)  # error
"""


def test_mypy_checks_payloads_and_knows_results(tmp_path: Path) -> None:
    (tmp_path / "good.py").write_text(JOBS + GOOD, encoding="utf-8")
    (tmp_path / "bad.py").write_text(JOBS + BAD, encoding="utf-8")
    environment = {**os.environ, "MYPYPATH": str(Path(raftsman.__file__).parents[1])}
    command = [
        sys.executable,
        "-m",
        "mypy",
        "--strict",
        "--follow-imports=silent",
        "--cache-dir",
        os.devnull,
        "good.py",
        "bad.py",
    ]
    ran = subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, text=True, check=False)
    expected = {f"bad.py:{number}" for number, line in enumerate((JOBS + BAD).splitlines(), 1) if line.endswith("# error")}
    errors = re.findall(r"^(\S+:\d+): error: (.{0,200})", ran.stdout, re.MULTILINE)
    assert {place for place, _ in errors} == expected, (errors, ran.stderr)
