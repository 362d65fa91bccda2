"""Tests that generated task ids and idempotency keys are ordered by time."""

from __future__ import annotations

import subprocess
import sys
import time
import uuid

import pytest

from jobtracker import jobtracker
from raftsman import JobClient
from raftsman._support import _ids
from workers import SEARCH_PATH, TIMEOUT


def test_task_ids_and_keys_are_ascending_uuids_of_version_7() -> None:
    with (
        jobtracker(lambda _: {"job_id": "1.0", "outcome": "ACCEPTED", "revision": 1}) as server,
        JobClient(server.address) as client,
    ):
        client.submit("k").cancel()
        submit, cancel = server.next(), server.next()
    ids = [submit.body["task_id"], submit.headers["idempotency-key"], cancel.headers["idempotency-key"]]
    assert ids == sorted(ids)
    assert [(uuid.UUID(text).hex, uuid.UUID(text).version) for text in ids] == [(text, 7) for text in ids]


def test_ids_ascend_while_the_clock_stands_still_or_goes_back(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_ids, "_clock", _ids._Clock())
    ids = []
    for milliseconds in (0x0123456789AB, 7):
        monkeypatch.setattr(time, "time_ns", lambda milliseconds=milliseconds: milliseconds * 10**6)
        ids += [_ids.new_id() for _ in range(5000)]
    assert ids[0].startswith("0123456789ab7000")
    assert ids == sorted(set(ids))


def test_a_fork_has_its_own_ids_even_if_another_thread_was_generating_one() -> None:
    program = f"""
import os, signal, threading, time
from raftsman._support import _ids
time.time_ns = lambda: 10**18
holder = threading.Thread(target=_ids._clock._lock.acquire)
holder.start()
holder.join()
for _ in range(2):
    if os.fork() == 0:
        signal.alarm({TIMEOUT // 5})
        print(_ids.new_id(), flush=True)
        os._exit(0)
    os.wait()
"""
    output = subprocess.check_output(
        [sys.executable, "-Bc", program], env={"PYTHONPATH": SEARCH_PATH}, text=True, timeout=TIMEOUT
    )
    assert len(set(output.split())) == 2
