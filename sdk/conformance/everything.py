#!/usr/bin/env python3
"""All that an SDK has to pass: `everything.py RAFTSMAN FOLDER...`; `scripts/test/test-sdk.sh` builds them first.

The rules, rules that are broken on the way, the whole on a real cluster, and the check.sh that an SDK brings for its package.
"""

from __future__ import annotations

import contextlib
import os
import re
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from tempfile import TemporaryDirectory

import job_fields
import kit_path  # noqa: F401
from job_examples.submitters import BUILT_IN
from python_kit import Process, exit_on_signals, log_tail
from run import DURATIONS, rules
from suite import whole
from suite.driver import Sdk

LINES_SHOWN = 60
SDKS_AT_A_TIME = 2
# A check takes a few minutes if it has to download its dependencies.
CHECK_TIMEOUT = 900.0
# The lines that are shown from a successful check: skipped parts, and the slowest tests of pytest.
NOTEWORTHY = re.compile(r"SKIPPED|[\d.]+s (setup|call|teardown) ")


class Checks(threading.Thread):
    """The packages of the SDKs, one after the other, beside the stories: these wait more than they work."""

    def __init__(self, folders: list[Path], raftsman: Path) -> None:
        super().__init__(daemon=True)
        self.scripts = [folder / "check.sh" for folder in folders if (folder / "check.sh").exists()]
        self.environment = {**os.environ, "RAFTSMAN_BINARY": str(raftsman)}
        self.passed = 0
        self.is_stopped = False
        self.running: Process | None = None

    def run(self) -> None:
        with TemporaryDirectory(prefix="raftsman-checks-") as logs:
            for script in self.scripts:
                if not self.is_stopped:
                    self.passed += self.check(script, Path(logs) / f"{script.parent.name}.log")

    def check(self, script: Path, log: Path) -> bool:
        name, began = f"{script.parent.name}/{script.name}", time.monotonic()
        self.running = Process(log, script, env=self.environment, start_new_session=True)
        with self.running, contextlib.suppress(subprocess.TimeoutExpired):
            self.running.wait(CHECK_TIMEOUT)
        seconds = time.monotonic() - began
        if self.running.returncode:
            print(f"FAILED {name} after {seconds:.0f} of {CHECK_TIMEOUT:.0f} s:\n{log_tail(log, LINES_SHOWN)}", flush=True)
            return False
        notes = [f"\n  {line}" for line in self.running.output().splitlines() if NOTEWORTHY.match(line)]
        print(f"{name}: passed, {seconds:.0f} s{''.join(notes)}", flush=True)
        return True

    def stop(self) -> None:
        self.is_stopped = True
        if self.running:
            self.running.stop()


def main() -> int:
    exit_on_signals()
    raftsman, *folders = (Path(word).resolve() for word in sys.argv[1:])
    sdks = [Sdk.at(folder) for folder in folders]
    checks = Checks(folders, raftsman)
    checks.start()
    try:
        with ThreadPoolExecutor(SDKS_AT_A_TIME) as pool:
            failed = list(pool.map(lambda each: rules(*each), [(sdk, broken) for sdk in sdks for broken in (False, True)]))
        failed.append(not job_fields.check(raftsman, [*sdks, *BUILT_IN]))
        with TemporaryDirectory(prefix="raftsman-whole-") as folder:
            failed.append(whole.judged(sdks, raftsman, Path(folder)) > 0)
        checks.join()
    finally:
        checks.stop()
    print(DURATIONS.report())
    wrong = sum(failed) + len(checks.scripts) - checks.passed
    print(f"sdk: {len(failed) + len(checks.scripts) - wrong} passed, {wrong} failed", flush=True)
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main())
