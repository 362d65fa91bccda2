"""The child's side of `pool="processes"`. It loads the tracker and runs one execution at a time in its main thread.

The parent sends a `ChildSetup`, and then `run` and `stop` messages; it closes the connection to end the child. The child
sends `ready` or `failed` once, `line` and `progress` for the job log, `record` for the application's log, and `done`.
Items, returned steps and inputs go directly to the cluster.
"""

from __future__ import annotations

import asyncio
import contextlib
import faulthandler
import functools
import logging
import os
import queue
import resource
import signal
import sys
import threading
import traceback
from collections.abc import Mapping
from multiprocessing.connection import Connection
from pathlib import Path
from typing import Any

from .._api._transport import Transport
from ..errors import WorkerSetupError
from ._execution import Execution
from ._job_function import JobFunction
from ._job_log import LINE_BYTES_MAX, JobLogBuffer, JobLogHandler, truncate_middle
from ._lifeline import die_with_parent
from ._process_pool import ChildSetup
from ._step_channel import StepChannel
from ._target import load_tracker


def main(descriptor: int) -> None:
    """Serves the parent at the other end of a connection until it closes."""
    die_with_parent()
    _ignore_shutdown_signals()
    faulthandler.enable()
    os.set_inheritable(descriptor, False)
    parent = _Parent(Connection(descriptor))
    setup: ChildSetup = parent.connection.recv()
    sys.argv = setup.arguments
    try:
        functions, transport = _load_functions(setup), Transport(setup.access)
    except BaseException as error:
        parent.send("failed", str(error) if isinstance(error, WorkerSetupError) else traceback.format_exc().strip())
        parent.connection.poll(None)  # The parent ends this process once it has read the error.
        return
    root = logging.getLogger()
    root.setLevel(setup.log_level)
    if not root.handlers:
        root.addHandler(_ForwardingHandler(parent))
    root.addHandler(JobLogHandler())
    executions: queue.SimpleQueue[Execution | None] = queue.SimpleQueue()
    threading.Thread(
        target=_receive, args=(parent, functions, transport, executions), name="raftsman-parent", daemon=True
    ).start()
    parent.send("ready")
    # The loop outlives each job, so that async jobs can share connection pools.
    with contextlib.closing(asyncio.new_event_loop()) as loop:
        while execution := executions.get():
            if execution._job_function.is_async:
                loop.run_until_complete(execution.run_async(parent.report_outcome))
            else:
                execution.run(parent.report_outcome)


class _Parent:
    """A thread-safe sender. A full connection blocks the job, which bounds the messages in flight."""

    def __init__(self, connection: Connection) -> None:
        self.connection, self._lock, self._pid = connection, threading.RLock(), os.getpid()

    def send(self, *message: Any) -> None:
        if os.getpid() == self._pid:  # The messages of a process that the job has forked would interleave with these.
            with self._lock, contextlib.suppress(OSError):
                self.connection.send(message)

    def report_outcome(self, execution: Execution, result: dict[str, Any]) -> None:
        execution.log_buffer.close()
        for stream in (sys.stdout, sys.stderr):  # A later kill would lose buffered output.
            with contextlib.suppress(Exception):
                stream.flush()
        self.send("done", result, execution.job._stop_observed, _resident_bytes())


class _ForwardingLog(JobLogBuffer):
    """Sends each line at once, so that the lines before a crash are not lost. The parent applies the size limit."""

    def __init__(self, parent: _Parent) -> None:
        super().__init__(lambda: None)
        self._parent = parent

    def add_line(self, level: str, text: str) -> None:
        if not self._closed:
            self._parent.send("line", str(level), truncate_middle(text, LINE_BYTES_MAX))

    def progress(self, done: int, total: int) -> None:
        if not self._closed:
            self._parent.send("progress", done, total)


class _ForwardingHandler(logging.Handler):
    """Passes records to the parent's handlers, for an application that configures logging only in its main program."""

    def __init__(self, parent: _Parent) -> None:
        super().__init__()
        self._parent = parent

    def emit(self, record: logging.LogRecord) -> None:
        try:
            self.format(record)  # Fills `message` and `exc_text`.
            fields = {name: value for name, value in vars(record).items() if type(value) in (str, int, float, bool)}
            # Handlers that were configured at import time exist in both processes, and have already seen the record here.
            source = logging.getLogger(record.name)
            while source.parent and not source.handlers:
                source = source.parent
            self._parent.send("record", "" if source.parent else record.name, {**fields, "msg": record.message, "args": None})
        except Exception:
            self.handleError(record)


def _load_functions(setup: ChildSetup) -> Mapping[str | None, JobFunction]:
    functions = load_tracker(setup.target)._functions
    if missing := [kind or "(all other kinds)" for kind in setup.kinds if kind not in functions]:
        raise WorkerSetupError(f"importing it does not register {', '.join(missing)}; import all job modules in that module")
    return functions


def _receive(
    parent: _Parent,
    functions: Mapping[str | None, JobFunction],
    transport: Transport,
    executions: queue.SimpleQueue[Execution | None],
) -> None:
    """Handles the parent's messages in order, so a late `stop` never reaches the next execution."""
    execution = None
    try:
        while True:
            name, *values = parent.connection.recv()
            if name == "run":
                push, limits, fields = values
                function = functions.get(push["kind"]) or functions[None]
                open_channel = functools.partial(StepChannel, transport, fields)
                execution = Execution(push, function, _ForwardingLog(parent), limits, open_channel)
                executions.put(execution)
            elif execution:
                execution.request_stop(*values)
    except (EOFError, OSError):
        pass
    finally:
        executions.put(None)


def _ignore_shutdown_signals() -> None:
    """A supervisor may signal every process of a service, but only the parent decides when a job stops.

    SIG_IGN would be inherited by the programs that a job starts, so these are handlers that do nothing.
    """

    def ignore(*_: object) -> None:
        pass

    def restore_in_fork() -> None:
        for number in (signal.SIGTERM, signal.SIGINT):
            if signal.getsignal(number) is ignore:
                signal.signal(number, signal.SIG_DFL)

    for number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(number, ignore)
    os.register_at_fork(after_in_child=restore_in_fork)


def _resident_bytes() -> int:
    """Returns the resident set size or, where there is no /proc, its peak."""
    try:
        return int(Path("/proc/self/statm").read_bytes().split()[1]) * resource.getpagesize()
    except OSError:
        return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss * (1 if sys.platform == "darwin" else 1024)
