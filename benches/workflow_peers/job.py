"""The job, which is the same in every system, and the shared memory in which it records its starts."""

import enum
import mmap
import signal
from pathlib import Path
from typing import Any

#: Far more than any system runs in the default time. The file is sparse.
JOBS_MAX = 2_000_000


class KillPoint(enum.IntEnum):
    NONE = 0
    BEFORE_EFFECT = 1
    AFTER_EFFECT = 2


class Ledger:
    """How often each job started, and the `KillPoint` at which its next start kills the worker."""

    def open(self, folder: Path) -> None:
        with (folder / "ledger").open("a+b") as file:
            file.truncate(2 * JOBS_MAX)
            memory = memoryview(mmap.mmap(file.fileno(), 0))
        self.runs, self.kill_points = memory[:JOBS_MAX], memory[JOBS_MAX:]


#: The client and the worker each open it when they start.
ledger = Ledger()


def work(number: Any) -> Any:
    """Takes a job number, and returns the next one. `Any` keeps the SDKs from converting either."""
    die_at(KillPoint.BEFORE_EFFECT, number)
    ledger.runs[number] = min(ledger.runs[number] + 1, 255)
    die_at(KillPoint.AFTER_EFFECT, number)
    return number + 1


def die_at(point: KillPoint, number: int) -> None:
    if ledger.kill_points[number] == point:
        ledger.kill_points[number] = KillPoint.NONE
        signal.raise_signal(signal.SIGKILL)
