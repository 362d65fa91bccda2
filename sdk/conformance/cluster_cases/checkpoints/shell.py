"""Runs the scripts of `endings.py` as shell jobs on the built-in TaskTracker. Each job appends its trace to a file.

The scripts pause by reading from named pipes, because polling would start hundreds of processes each second.
"""

from __future__ import annotations

import os
from pathlib import Path
from shlex import quote

from python_kit import Process
from suite.driver import Json

from .endings import PAUSED, trigger_of
from .worker import SLOTS

# Only the main process handles SIGTERM. The others finish their work and try to continue.
IGNORE_STOP = "trap '' TERM"


class ShellHost:
    def __init__(self, raftsman: Path, environment: dict[str, str], log: Path) -> None:
        self.group, self._log, self._raftsman = log.stem, log, raftsman
        os.mkfifo(trigger_of(log))
        self._trigger = os.open(trigger_of(log), os.O_RDWR)
        self._process = Process(log, raftsman, "tasktracker", "run", "-g", self.group, "--identity", self.group, "--runner", "shell",
                                "--command", 'eval "$(cat)"', "--concurrency", str(SLOTS), "--drain-timeout", "1ms",
                                env={**os.environ, **environment}, cwd=log.parent)

    def job(self, task_id: str, calls: list[Json]) -> Json:
        self._file(task_id).touch()
        os.mkfifo(f"{self._file(task_id)}.pipe")
        # The main process has the only writing end, so descriptor 4 reaches its end when that process is stopped or exits.
        lines = [f"export TRACE={quote(str(self._file(task_id)))}", 'exec 3<> "$TRACE.pipe" 4< "$TRACE.pipe"',
                 """trap ': > "$TRACE.stop"; exec 3>&-' TERM""", f"(exec 3>&-; {self._script(calls)}) &", "wait; wait; exit 1"]
        return {"kind": "sh", "payload": "\n".join(lines)}

    def trace(self, task_id: str) -> list[str]:
        return self._file(task_id).read_text().splitlines()

    def drain(self) -> None:
        self._process.terminate()

    def close(self) -> None:
        self._process.stop()
        os.close(self._trigger)

    def _file(self, task_id: str) -> Path:
        return self._log.with_suffix(f".{task_id}")

    def _script(self, calls: list[Json]) -> str:
        return "; ".join([IGNORE_STOP, *map(self._command, calls)])

    def _command(self, call: Json) -> str:
        match call["op"]:
            case "once":
                work = f'{IGNORE_STOP}; echo effect {call["name"]} >> "$TRACE"; {self._script(call.get("calls", []))}'
                return f"{quote(str(self._raftsman))} checkpoint once {call['name']} -- sh -c {quote(work)}"
            case "key":
                return f'echo {PAUSED} >> "$TRACE"'
            case "until_ending":
                # A script cannot see when the TaskTracker learns of the exit of its main process, so it leaves a margin.
                return 'read -r _ <&4; [ -e "$TRACE.stop" ] || sleep 2'
            case "hold":
                return f"read -r _ < {quote(call['file'])}"
            case "parallel":
                *others, last = map(self._script, call["branches"])
                return "".join(f"({other}) & " for other in others) + f"{last}; wait"
            case "throw":
                return "exit 1"
            case unknown:
                raise ValueError(f"unknown operation {unknown}")
