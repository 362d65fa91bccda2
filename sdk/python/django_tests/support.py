"""Helpers for the tests."""

from __future__ import annotations

import contextlib
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Callable, TypeVar

T = TypeVar("T")

TIMEOUT = 120
PROJECT = Path(__file__).parent / "project"


def wait_for(condition: Callable[[], T]) -> T:
    deadline = time.monotonic() + TIMEOUT
    while not (value := condition()):
        assert time.monotonic() < deadline, f"the condition was not met within {TIMEOUT} s"
        time.sleep(0.05)
    return value


@contextlib.contextmanager
def manage(*arguments: str, project: Path = PROJECT, env: dict[str, str] | None = None) -> Iterator[subprocess.Popen[bytes]]:
    """Runs a management command during the block, and checks that SIGTERM ends it cleanly."""
    with subprocess.Popen([sys.executable, "manage.py", *arguments], cwd=project, env=env) as process:
        try:
            yield process
            process.terminate()
            assert process.wait(TIMEOUT) == 0
        finally:
            process.kill()
