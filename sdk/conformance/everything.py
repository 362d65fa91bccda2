#!/usr/bin/env python3
"""All that an SDK has to pass: `everything.py RAFTSMAN FOLDER...`; `scripts/test/test-sdk.sh` builds them first.

The rules, rules that are broken on the way, the whole on a real cluster, and the check.sh that an SDK brings for its package.
"""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from tempfile import TemporaryDirectory

import job_fields
from job_examples.submitters import BUILT_IN
from run import rules
from suite import whole
from suite.driver import Sdk

LINES_SHOWN = 60
SDKS_AT_A_TIME = 2


class Checks(threading.Thread):
    """The packages of the SDKs, one after the other, beside the stories: these wait more than they work."""

    def __init__(self, folders: list[Path], raftsman: Path) -> None:
        super().__init__(daemon=True)
        self.scripts = [folder / "check.sh" for folder in folders if (folder / "check.sh").exists()]
        self.environment = {**os.environ, "RAFTSMAN_BINARY": str(raftsman)}
        self.failed = 0
        self.running: subprocess.Popen[str] | None = None

    def run(self) -> None:
        for script in self.scripts:
            began = time.monotonic()
            self.running = subprocess.Popen([script], env=self.environment, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                                            stderr=subprocess.STDOUT, text=True, start_new_session=True)
            said, _ = self.running.communicate()
            name = f"{script.parent.name}/{script.name}"
            if self.running.returncode:
                self.failed += 1
                print(f"FAILED {name}:\n" + "\n".join(said.splitlines()[-LINES_SHOWN:]), flush=True)
            else:
                skipped = [f"\n  {line}" for line in said.splitlines() if line.startswith("SKIPPED")]
                print(f"{name}: passed, {time.monotonic() - began:.0f} s{''.join(skipped)}", flush=True)

    def stop(self) -> None:
        if self.running and self.running.poll() is None:
            os.killpg(self.running.pid, signal.SIGKILL)


def main() -> int:
    # `timeout` ends this by SIGTERM, and what was started has to end with it.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("FAILED: it took too long"))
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
    wrong = sum(failed) + checks.failed
    print(f"sdk: {len(failed) + len(checks.scripts) - wrong} passed, {wrong} failed", flush=True)
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main())
