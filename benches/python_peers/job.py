"""The job, which is the same in every system, and the shared memory in which it records its starts."""

import base64
import mmap
import random
import time
from pathlib import Path
from typing import Any

from .settings import PAYLOAD_BYTES

#: Far more than any system runs in the default time. The file is sparse.
JOBS_MAX = 2_000_000


class Ledger:
    """When each job first started, and how often it did. On Linux, all processes have the same monotonic clock."""

    def open(self, folder: Path) -> None:
        with (folder / "ledger").open("a+b") as file:
            file.truncate(JOBS_MAX * 9)
            memory = memoryview(mmap.mmap(file.fileno(), 0))
        self.started = memory[: JOBS_MAX * 8].cast("d")
        self.runs = memory[JOBS_MAX * 8 :]


#: The client and the worker each open it when they start.
ledger = Ledger()


def work(job: Any) -> Any:
    """Takes a job number, alone or with padding, and returns the next number. `Any` keeps the SDKs from converting either."""
    started = time.monotonic()
    number = job["n"] if isinstance(job, dict) else job
    if isinstance(job, dict) and len(job["pad"]) != PAYLOAD_BYTES:
        raise ValueError(f"job {number} has {len(job['pad'])} bytes of padding instead of {PAYLOAD_BYTES}")
    if not ledger.runs[number]:
        ledger.started[number] = started
    ledger.runs[number] = min(ledger.runs[number] + 1, 255)
    return number + 1


def payload(number: int) -> dict[str, Any]:
    return {"n": number, "pad": base64.b64encode(random.randbytes(PAYLOAD_BYTES * 3 // 4)).decode()}
