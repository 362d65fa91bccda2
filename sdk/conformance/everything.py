#!/usr/bin/env python3
"""Runs every check of the SDKs: `everything.py RAFTSMAN FOLDER...`. `scripts/test/test-sdk.sh` builds the drivers first.

The checks are the cases on the mock cluster, the cases on real clusters, and each SDK's own check.sh.
"""

from __future__ import annotations

import contextlib
import os
import re
import subprocess
import sys
import threading
import time
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path
from tempfile import TemporaryDirectory

import example_trackers
import job_fields
import kit_path  # noqa: F401
import real_cluster
import run
from job_examples.submitters import BUILT_IN
from python_kit import Process, exit_on_signals, log_tail
from suite.driver import Sdk

LINES_SHOWN = 60
# Each SDK runs up to 14 drivers at once. With more load on two cores, the mock cluster misses the SDKs' own timeouts.
SDKS_AT_A_TIME = 3
# A check takes a few minutes if it has to download its dependencies.
CHECK_TIMEOUT = 900.0
# The lines that are shown from a successful check: skipped parts, and the slowest tests of pytest.
NOTEWORTHY = re.compile(r"SKIPPED|[\d.]+s (setup|call|teardown) ")


class Checks(threading.Thread):
    """Runs each SDK's check.sh in turn. They use the CPU time that the cases on real clusters leave idle."""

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
        name, started_at = f"{script.parent.name}/{script.name}", time.monotonic()
        self.running = Process(log, script, env=self.environment, start_new_session=True)
        with self.running, contextlib.suppress(subprocess.TimeoutExpired):
            self.running.wait(CHECK_TIMEOUT)
        seconds = time.monotonic() - started_at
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
    raftsman, *folders = (Path(argument).resolve() for argument in sys.argv[1:])
    sdks = [Sdk.at(folder) for folder in folders]
    # Separate processes keep the mock clusters from waiting for one interpreter lock.
    with ProcessPoolExecutor(SDKS_AT_A_TIME) as pool:
        running = [*(pool.submit(run.check, sdk) for sdk in sdks), pool.submit(example_trackers.check)]
    results = [check.result() for check in running]
    checks = Checks(folders, raftsman)
    checks.start()
    try:
        results.append(job_fields.check(raftsman, [*(sdk for sdk in sdks if not sdk.limits), *BUILT_IN]))
        results += [real_cluster.run_part(part, sdks, raftsman) for part in real_cluster.PARTS]
        checks.join()
    finally:
        checks.stop()
    passed, total = sum(results) + checks.passed, len(results) + len(checks.scripts)
    print(f"sdk: {passed} passed, {total - passed} failed", flush=True)
    return 0 if passed == total else 1


if __name__ == "__main__":
    sys.exit(main())
