"""Controls a client: a program in clients/ that holds the producers and the worker of one system.

Its arguments are SYSTEM ADDRESS GROUP PRODUCERS CONCURRENCY BACKLOG PAD_BYTES LOG_LINES. It prints `ready` once its worker runs, and
then reads one command per line. Jobs are numbered from 0, and their payload is the JSON object `{"id": 0, "sent": 0, "pad": "..."}`. With
Raftsman, each job writes LOG_LINES lines to its log.

load    Starts the producers. Each submits one job per call, while fewer than BACKLOG jobs have yet to start.
count   Prints the number of job starts.
drain   Stops the producers and waits for their jobs. Prints the number of submits, the number of starts, and the sum of the started ids.
probe   Submits one job in the background, with the time in `sent`. When the job starts, it prints the milliseconds since then.
heap    Collects garbage and prints the bytes of the remaining objects, or 0 if the language has no such measure.

Only the TypeScript client has these commands:

queues N  Starts further workers until N queues have one each, submits a job to each queue, and prints the number of submits.
storage   Enters one AsyncLocalStorage.
awaits    Prints the CPU time of an `await` outside any job, in nanoseconds.
"""

import queue
import subprocess
import threading
from collections.abc import Sequence
from dataclasses import astuple, dataclass

from python_kit import Processes, log_tail

#: A client waits for each of its jobs, so a lost job ends in this timeout.
RESPONSE_TIMEOUT_SECONDS = 120


@dataclass(frozen=True)
class Load:
    """Changing a default makes new figures incomparable with published ones."""

    group: str = "bench"
    producers: int = 64
    concurrency: int = 64
    backlog: int = 1024
    pad_bytes: int = 2048 - len('{"id":12345,"sent":0,"pad":""}')
    log_lines: int = 0


class Client:
    def __init__(self, processes: Processes, command: Sequence[object], environment: dict[str, str], load: Load) -> None:
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
        self.process = processes.spawn(load.group, *command, *astuple(load), env=environment, start_new_session=True, **pipes)
        self._lines: queue.SimpleQueue[bytes] = queue.SimpleQueue()
        threading.Thread(target=self._read_lines, daemon=True).start()
        self.receive()

    def send(self, command: str) -> None:
        assert self.process.stdin
        self.process.stdin.write(f"{command}\n".encode())
        self.process.stdin.flush()

    def receive(self) -> str:
        try:
            line = self._lines.get(timeout=RESPONSE_TIMEOUT_SECONDS)
        except queue.Empty:
            raise RuntimeError(f"a job did not start within {RESPONSE_TIMEOUT_SECONDS} s\n{log_tail(self.process.log)}") from None
        if not line:
            raise RuntimeError(f"the client exited\n{log_tail(self.process.log)}")
        return line.decode()

    def ask(self, command: str) -> int:
        self.send(command)
        return int(self.receive())

    def drain(self) -> int:
        """Returns the number of jobs so far. It fails unless each of them started once."""
        self.send("drain")
        submitted, started, id_sum = map(int, self.receive().split())
        if (started, id_sum) != (submitted, sum(range(submitted))):
            raise RuntimeError(f"jobs were lost or repeated: {submitted} submits led to {started} starts")
        return submitted

    def _read_lines(self) -> None:
        assert self.process.stdout
        with self.process.stdout as output:
            for line in output:
                self._lines.put(line)
        self._lines.put(b"")
