"""The job, which is the same in every system, and the shared memory in which it records its starts."""

import mmap
from pathlib import Path
from typing import Any

#: Far more than any system runs in the default time. The file is sparse.
JOBS_MAX = 2_000_000


class Ledger:
    """How often each job started."""

    def open(self, folder: Path) -> None:
        with (folder / "ledger").open("a+b") as file:
            file.truncate(JOBS_MAX)
            self.runs = memoryview(mmap.mmap(file.fileno(), 0))


#: The client and the worker each open it when they start.
ledger = Ledger()


def work(number: Any) -> Any:
    """Takes a job number, and returns the next one. `Any` keeps the SDKs from converting either."""
    ledger.runs[number] = min(ledger.runs[number] + 1, 255)
    return number + 1
