"""Runs workers as separate processes."""

from __future__ import annotations

import contextlib
import os
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import raftsman
from jobtracker import Leader, jobtracker
from python_kit import Process, wait_until

TIMEOUT = 50
SEARCH_PATH = os.pathsep.join([str(Path(raftsman.__file__).parents[1]), str(Path(__file__).parent)])


class Worker:
    """A Python process that works for a mock leader."""

    def __init__(self, leader: Leader, process: Process, directory: Path) -> None:
        self.leader, self.process, self.directory = leader, process, directory
        self._executions = 0

    def output(self) -> str:
        return self.process.output()

    def push(self, kind: str, payload: Any = "", **fields: Any) -> int:
        self._executions += 1
        self.leader.push(self._executions, kind, payload, **fields)
        return self._executions

    def result(self, execution: int) -> dict[str, Any]:
        return wait_until(lambda: next((item for item in self.leader.results if item["execution"] == str(execution)), None))

    def run(self, kind: str, payload: Any = "", **fields: Any) -> dict[str, Any]:
        return self.result(self.push(kind, payload, **fields))

    def lines(self, execution: int) -> list[str]:
        return [line["text"] for line in self.leader.lines if line["execution"] == str(execution)]


@contextlib.contextmanager
def python(directory: Path, *arguments: str, is_unreachable: bool = False) -> Iterator[Worker]:
    """Runs Python in `directory`, and kills it after the block."""
    leader = Leader(stop_working_after="60s")
    leader.is_unreachable = is_unreachable
    with jobtracker(leader.respond) as server:
        server.server.handle_error = lambda *_: None  # type: ignore[method-assign]  # Killed workers reset their connections.
        environment = {**os.environ, "PYTHONPATH": SEARCH_PATH, "RAFTSMAN_ADDR": server.address}
        process = Process(directory / "worker.log", sys.executable, *arguments, cwd=directory, env=environment)
        worker = Worker(leader, process, directory)
        try:
            yield worker
        finally:
            process.stop()
            print(worker.output())


def worker_command(directory: Path, *arguments: str, is_unreachable: bool = False) -> contextlib.AbstractContextManager[Worker]:
    """Runs the worker command in `directory`."""
    return python(directory, "-m", "raftsman", "worker", *arguments, is_unreachable=is_unreachable)
