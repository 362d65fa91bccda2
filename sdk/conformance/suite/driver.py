"""The driver of an SDK as a process: lines go in, lines come out, and both are kept."""

from __future__ import annotations

import itertools
import json
import os
import signal
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any

from python_kit import Process

Json = dict[str, Any]
END_WITHIN = 10.0


@dataclass
class Sdk:
    """What `sdk/<language>/conformance.json` says."""

    name: str
    folder: Path
    run: list[str]
    build: list[str] | None = None
    lacks: list[str] = field(default_factory=list)
    speaks: str = "http"

    @staticmethod
    def at(folder: Path) -> Sdk:
        told = json.loads(os.path.expandvars((folder / "conformance.json").read_text()))
        return Sdk(folder=folder, **told)


class Driver:
    """One process of it. Its stderr goes to a file, which is shown when a story fails."""

    def __init__(self, sdk: Sdk, environment: dict[str, str], log: Path, alter: Callable[[Json], list[Json]]) -> None:
        self.heard: list[Json] = []
        self.news = threading.Condition()
        self.alter = alter
        self.log = log
        self.process = Process(log, *sdk.run, cwd=sdk.folder, env={**os.environ, **environment}, stdin=subprocess.PIPE,
                               stdout=subprocess.PIPE, start_new_session=True)
        threading.Thread(target=self.listen, daemon=True).start()

    def listen(self) -> None:
        assert self.process.stdout
        for line in self.process.stdout:
            try:
                told = self.alter(json.loads(line))
            except ValueError:
                told = [{"no json": line.decode(errors="replace")}]
            with self.news:
                self.heard += [{**each, "time": time.monotonic()} for each in told]
                self.news.notify_all()
        self.process.wait()
        with self.news:
            self.heard.append({"exits": self.process.returncode, "time": time.monotonic()})
            self.news.notify_all()

    def lines(self) -> Iterator[Json]:
        """All that it says, as it comes, until it has ended."""
        for at in itertools.count():
            with self.news:
                self.news.wait_for(partial(self.has, at))
                line = self.heard[at]
            yield line
            if "exits" in line:
                return

    def has(self, at: int) -> bool:
        return len(self.heard) > at

    def tell(self, line: Json) -> None:
        assert self.process.stdin
        self.process.stdin.write(json.dumps(line, ensure_ascii=False).encode() + b"\n")
        self.process.stdin.flush()

    def signal(self, name: str) -> None:
        """To all processes that it consists of."""
        if self.process.poll() is None:
            os.killpg(self.process.pid, signal.Signals[f"SIG{name}"])

    def end(self) -> None:
        """Closes its input, and kills it if that does not end it."""
        assert self.process.stdin
        try:
            self.process.stdin.close()
        except OSError:
            pass
        try:
            self.process.wait(END_WITHIN)
        finally:
            self.process.stop()
