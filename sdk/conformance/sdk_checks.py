"""Runs each SDK's check.sh, and proves that it depends on the server: after it has passed, it must fail with a broken one."""

import os
import re
import shlex
import subprocess
import threading
import time
from collections.abc import Sequence
from pathlib import Path
from tempfile import TemporaryDirectory

from python_kit import Process, log_tail

LINES_SHOWN = 60
# This only ends a check that hangs. The longest is the full one of Python, which takes 24 minutes on two busy cores.
CHECK_TIMEOUT = 2700.0
# A successful check shows only the slowest tests of pytest.
NOTEWORTHY = re.compile(r"[\d.]+s (setup|call|teardown) ")


class Checks(threading.Thread):
    """Runs the scripts in turn. They use the CPU time that the cases on real clusters leave idle."""

    def __init__(self, folders: list[Path], raftsman: Path, arguments: Sequence[str]) -> None:
        super().__init__(daemon=True)
        self.scripts = [folder / "check.sh" for folder in folders if (folder / "check.sh").exists()]
        self.raftsman, self.arguments = raftsman, arguments
        self.passed = 0
        self.is_stopped = False
        self.running: Process | None = None

    def run(self) -> None:
        for script in self.scripts:
            name, started_at = f"{script.parent.name}/{script.name}", time.monotonic()
            with TemporaryDirectory(prefix="raftsman-check-") as folder:
                try:
                    output = self.check(script, Path(folder))
                except (AssertionError, subprocess.TimeoutExpired) as error:
                    tail = log_tail(self.running.log, LINES_SHOWN) if self.running and not self.is_stopped else ""
                    print(f"FAILED {name}: {error}\n{tail}", flush=True)
                    continue
            self.passed += 1
            notes = "".join(f"\n  {line}" for line in output.splitlines() if NOTEWORTHY.match(line))
            print(f"{name}: passed, and detected a broken server, {time.monotonic() - started_at:.0f} s{notes}", flush=True)

    def check(self, script: Path, folder: Path) -> str:
        """Returns the output of the run with the working server, which also fills every cache."""
        working = self.run_script(script, folder / "working.log", f'exec {shlex.quote(str(self.raftsman))} "$@"')
        assert working.returncode == 0, f"it exited with status {working.returncode}"
        marker = folder / "started"
        broken = self.run_script(script, folder / "broken.log", f": > {shlex.quote(str(marker))}; exit 1")
        assert broken.returncode != 0, "it also passes with a broken server"
        assert marker.exists(), "its second run failed before it started the broken server"
        return working.output()

    def run_script(self, script: Path, log: Path, server_command: str) -> Process:
        """Both servers have the same path, as two builds would."""
        assert not self.is_stopped, "it was interrupted"
        server = log.with_name("raftsman")
        server.write_text(f"#!/bin/sh\n{server_command}\n")
        server.chmod(0o755)
        self.running = Process(log, script, *self.arguments, env={**os.environ, "RAFTSMAN_BINARY": str(server)}, start_new_session=True)
        with self.running:
            self.running.wait(CHECK_TIMEOUT)
        return self.running

    def stop(self) -> None:
        self.is_stopped = True
        if self.running:
            self.running.stop()
