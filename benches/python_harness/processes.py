"""Starts child processes, waits until they are ready, and stops them."""

import contextlib
import signal
import socket
import subprocess
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

from .ports import HOST

#: Servers start in a few seconds; the rest is a margin for a busy host.
START_TIMEOUT_SECONDS = 30
#: Enough for an idle server to shut down. Its data is thrown away, so it is then killed.
STOP_TIMEOUT_SECONDS = 3
#: Enough of a log to show why its process exited.
LOG_TAIL_CHARACTERS = 1_000


def output(*command: object, timeout_seconds: float | None = 60, **options: Any) -> str:
    """Runs a command to its end and returns its standard output. `options` are those of `subprocess.run`."""
    words = [str(word) for word in command]
    ended = subprocess.run(words, capture_output=True, text=True, timeout=timeout_seconds, check=False, **options)
    if ended.returncode:
        raise RuntimeError(f"{words[0]} exited with {ended.returncode}: {ended.stderr.strip() or ended.stdout.strip()}")
    return str(ended.stdout).strip()


class Processes:
    """Child processes that are stopped together. Each one runs in `folder` and has a log file there."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self._logs: dict[subprocess.Popen[bytes], Path] = {}

    @property
    def pids(self) -> list[int]:
        return [process.pid for process in self._logs]

    def spawn(self, name: str, *command: object, **options: Any) -> subprocess.Popen[bytes]:
        """Starts a process that logs to `name`.log. `options` are those of `subprocess.Popen`."""
        path = self.folder / f"{name}.log"
        with path.open("ab") as log:
            words = [str(word) for word in command]
            process = subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=log, stderr=log, cwd=self.folder, **options)
        self._logs[process] = path
        return process

    def retry(self, attempt: Callable[[], object]) -> None:
        """Repeats `attempt` until it succeeds. It fails at once if one of the processes has exited."""
        deadline = time.monotonic() + START_TIMEOUT_SECONDS
        while True:
            self.check_running()
            try:
                attempt()
                return
            except (OSError, RuntimeError):
                if time.monotonic() > deadline:
                    raise
                time.sleep(0.1)

    def wait_for_port(self, port: int) -> None:
        self.retry(lambda: socket.create_connection((HOST, port), 1).close())

    def check_running(self) -> None:
        for process, log in self._logs.items():
            if process.poll() is not None:
                tail = log.read_text("utf-8", "replace")[-LOG_TAIL_CHARACTERS:].strip()
                raise RuntimeError(f"{log.stem} exited with {process.returncode}: {tail}")

    def stop(self, first_signal: signal.Signals) -> None:
        """Sends the signal, and kills the processes that do not exit in time."""
        for process in self._logs:
            process.send_signal(first_signal)
        deadline = time.monotonic() + STOP_TIMEOUT_SECONDS
        for process in self._logs:
            with contextlib.suppress(subprocess.TimeoutExpired):
                process.wait(max(deadline - time.monotonic(), 0))
            process.kill()
            process.wait()
        self._logs.clear()
