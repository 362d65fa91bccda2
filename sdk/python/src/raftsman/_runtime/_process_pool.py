"""The parent's side of `pool="processes"`: it starts, recycles and kills children, and relays their messages.

Each child runs one execution at a time; `_child.py` describes the messages. Children are new interpreters, never forks,
because the parent has threads.

A child that takes too long to start is *stalled*. It keeps its place in the pool, but its slot is not offered to the cluster.
"""

import collections
import contextlib
import logging
import os
import re
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from multiprocessing import Pipe
from types import TracebackType
from typing import Any, NamedTuple

from .._api._access import Access
from .._encoding._time_format import now
from ..errors import WorkerSetupError
from ._execution import Execution, StopCause
from ._failure_hooks import HOOK_WAIT
from ._lifeline import ChildProcess
from ._shared_progress import SharedProgress, create_progress_file
from ._stacks import StackPipe, describe_stack
from ._target import Target

logger = logging.getLogger("raftsman")

#: How often, in seconds, a relay checks for progress, for a stop request and for the death of its child.
_TICK = 0.05
#: How long, in seconds, a child that was asked to exit may run its `atexit` handlers, without and with stop hooks.
_EXIT_TIMEOUT, _EXIT_TIMEOUT_WITH_HOOKS = 3.0, 10.0
#: How long, in seconds, a child that is about to be killed has to write its stack.
_STACK_WAIT = 1.0
#: The signals at which `faulthandler` writes the stacks.
_CRASH_SIGNALS = ("SIGSEGV", "SIGFPE", "SIGABRT", "SIGBUS", "SIGILL")
#: No interpreter is this small, so a smaller limit is a mistake in the unit.
_MEMORY_BYTES_MIN = 1 << 20
_SIZE = re.compile(r"(\d+)\s*(?:([KMG])(I?))?B?")


class ChildSetup(NamedTuple):
    """The first message to a child."""

    targets: list[Target]
    #: The kinds and the connection settings of each node group.
    groups: dict[str, tuple[list[str | None], Access]]
    has_stop_hooks: bool
    arguments: list[str]
    log_level: int
    #: The number of failure hooks of each node group.
    failure_hooks: dict[str, int]


class _Child(ChildProcess):
    """A child process and its connection. One thread at a time uses the connection."""

    def __init__(self, setup: ChildSetup, environment: dict[str, str]) -> None:
        self.connection, theirs = Pipe()
        self.stacks = StackPipe()
        with theirs, os.fdopen(self.stacks.child_end, "wb"), create_progress_file() as progress_file:
            self.progress = SharedProgress(progress_file.fileno())
            descriptors = (theirs.fileno(), self.stacks.child_end, progress_file.fileno())
            program = f"from raftsman._runtime._child import main; main{descriptors}"
            super().__init__(program, [], environment, pass_fds=descriptors, stdin=subprocess.DEVNULL)
        self.jobs = self.memory_bytes = 0
        self.is_ready = self.is_stalled = False
        self._target, self._has_stop_hooks = ", ".join(map(str, setup.targets)), setup.has_stop_hooks
        #: What the child is doing until it is ready, and why it has failed to start.
        self.step = f"the import of {self._target}"
        self.failure: WorkerSetupError | None = None
        self._exit_by = float("inf")
        self.send(setup)

    def send(self, message: Any) -> None:
        """Sends a message. If the child has died, `receive` reports that."""
        with contextlib.suppress(OSError):
            self.connection.send(message)

    def receive(self) -> tuple[Any, ...]:
        """Returns the next message, `("idle",)` if none arrives within a tick, or `("exited", status)`."""
        with contextlib.suppress(EOFError, OSError):
            # A process that the job has forked may keep the connection open, so the end of the stream is not enough.
            has_exited = self.process.poll() is not None
            if self.connection.poll(0 if has_exited else _TICK):
                message: tuple[Any, ...] = self.connection.recv()
                return message
            if not has_exited:
                return ("idle",)
        return ("exited", self.finish(_EXIT_TIMEOUT))

    def continue_start(self) -> None:
        """Handles the next message of a child that is starting, which may set `is_ready` or `failure`."""
        name, *values = self.receive()
        if name in ("failed", "exited"):
            cause = values[0] if name == "failed" else f"it {_describe_exit(values[0])}{describe_stack(self.crash_stack())}"
            self.failure = WorkerSetupError(f"a child process cannot load {self._target}: {cause}")
        elif name == "ready":
            self.is_ready = True
        elif name == "step":
            self.step = values[0]
        elif name == "record":
            _log_record(*values)

    def crash_stack(self) -> TracebackType | None:
        """Returns where the child has crashed, if it has."""
        has_crashed = any(self.process.returncode == -getattr(signal, name) for name in _CRASH_SIGNALS)
        return self.stacks.stack(of_crash=True) if has_crashed else None

    def request_exit(self) -> None:
        """Closes the connection, which makes an idle child run its stop hooks and exit."""
        self.connection.close()
        timeout = _EXIT_TIMEOUT_WITH_HOOKS if self._has_stop_hooks else _EXIT_TIMEOUT if self.is_ready else 0
        self._exit_by = min(self._exit_by, time.monotonic() + timeout)

    def close(self) -> None:
        """Ends the child and the programs that it has started."""
        self.request_exit()
        self.finish(max(self._exit_by - time.monotonic(), 0))
        self.stacks.close()
        self.progress.close()


class ProcessPool:
    """Keeps `size` children running. It grows if an operator raises the concurrency."""

    def __init__(self, setup: ChildSetup, size: int, jobs_max: int | None, memory_bytes_max: int | None) -> None:
        if sys.platform == "win32":
            raise WorkerSetupError('pool="processes" is not available on Windows; use pool="threads" and start several workers')
        self._setup, self._size, self._jobs_max, self._memory_bytes_max = setup, size, jobs_max, memory_bytes_max
        self._environment = dict(os.environ)
        #: After how many seconds a child that is starting counts as stalled. The sessions set it to their lease.
        self.stalled_after = float("inf")
        self._changed = threading.Condition()
        self._starting: list[_Child] = []
        #: The children that are ready or have failed to start.
        self._idle: collections.deque[_Child] = collections.deque()
        self._busy: set[_Child] = set()
        #: The threads that wait for children to start or to exit.
        self._threads: list[threading.Thread] = []
        #: The number of executions that wait for a child.
        self._waiting = 0
        self._is_closed = False

    def launch(self) -> None:
        """Starts the children."""
        with self._changed:
            for _ in range(self._size):
                self._add_child()

    def wait_until_started(self, should_stop: Callable[[], bool]) -> None:
        """Waits for the children, so that a worker that cannot load its jobs never accepts one."""
        while not should_stop():
            with self._changed:
                for child in self._idle:
                    if child.failure:
                        raise child.failure
                if not self._starting:
                    return
                self._changed.wait(_TICK)

    @property
    def pending_step(self) -> str | None:
        """What the oldest child that is starting has yet to finish, such as a start hook."""
        with self._changed:
            return next((f"{child.step} in child process {child.process.pid}" for child in self._starting), None)

    @property
    def usable_slots(self) -> int:
        """The size of the pool without the stalled children."""
        with self._changed:
            size = max(len(self._starting) + len(self._idle) + len(self._busy), self._size)
            return min(size - sum(child.is_stalled for child in self._starting), self._size)

    def acquire(self, should_stop: Callable[[], bool]) -> _Child | None:
        """Waits for an idle child. Returns `None` at `should_stop`, or if only stalled children are left to wait for."""
        with self._changed:
            self._waiting += 1
            try:
                while not (child := self._take_idle()):
                    if self._is_closed:
                        raise WorkerSetupError("the process pool is closed")
                    if len(self._starting) < self._waiting:
                        self._add_child()
                    if should_stop() or all(other.is_stalled for other in self._starting):
                        return None
                    self._changed.wait(_TICK)
                self._busy.add(child)
                return child
            finally:
                self._waiting -= 1

    def release(self, child: _Child, *, is_reusable: bool) -> None:
        """Makes a child available again, or replaces it if it is not reusable or has reached a limit."""
        limit = self._reached_limit(child) if is_reusable else None
        if limit:
            logger.info("replacing child process %d: %s", child.process.pid, limit)
        with self._changed:
            self._busy.discard(child)
            if is_reusable and not limit and not self._is_closed:
                self._idle.append(child)
                self._changed.notify_all()
                return
            if not self._is_closed and child.is_ready:
                with contextlib.suppress(OSError):  # `acquire` tries again, and reports the error.
                    self._add_child()
            self._run_in_thread(child.close)

    def close(self) -> None:
        """Kills the busy children, and waits for the others to run their exit handlers."""
        with self._changed:
            self._is_closed = True
            idle, busy, threads = list(self._idle), list(self._busy), self._threads
            self._idle.clear()
        for child in busy:
            child.kill()
        for child in idle:
            child.request_exit()
        for child in idle:
            child.close()
        for thread in threads:
            thread.join()

    def _take_idle(self) -> _Child | None:
        while self._idle and self._idle[0].is_ready and self._idle[0].process.poll() is not None:
            dead = self._idle.popleft()
            cause = _describe_exit(dead.process.returncode) + describe_stack(dead.crash_stack())
            logger.warning("idle child process %d %s", dead.process.pid, cause)
            dead.close()
        return self._idle.popleft() if self._idle else None

    def _add_child(self) -> None:
        child = _Child(self._setup, self._environment)
        self._starting.append(child)
        self._run_in_thread(lambda: self._watch_start(child))

    def _run_in_thread(self, wait: Callable[[], None]) -> None:
        thread = threading.Thread(target=wait, name="raftsman-child", daemon=True)
        thread.start()
        self._threads = [*filter(threading.Thread.is_alive, self._threads), thread]

    def _watch_start(self, child: _Child) -> None:
        started_at, logged_step = time.monotonic(), None
        while not (child.is_ready or child.failure or self._is_closed):
            child.is_stalled |= time.monotonic() >= started_at + self.stalled_after
            if child.is_stalled and child.step != logged_step:
                logged_step = child.step
                text = "child process %d has not started within %g s, so its slot takes no jobs; waiting for %s"
                logger.warning(text, child.process.pid, self.stalled_after, child.step)
            child.continue_start()
        with self._changed:
            self._starting.remove(child)
            if not self._is_closed:
                self._idle.append(child)
                self._changed.notify_all()
                return
        child.close()

    def _reached_limit(self, child: _Child) -> str | None:
        if self._jobs_max and child.jobs >= self._jobs_max:
            return f"it has run {child.jobs} jobs (max_jobs_per_child)"
        if self._memory_bytes_max and child.memory_bytes > self._memory_bytes_max:
            return f"it uses {child.memory_bytes} bytes (max_memory_per_child = {self._memory_bytes_max})"
        return None


class ProcessExecution(Execution):
    """An execution whose function runs in a child. `run` relays the child's messages in a thread of the parent."""

    #: The child is killed instead.
    outlasts_drain = False

    def __init__(self, pool: ProcessPool, on_broken_pool: Callable[[Exception], None], *arguments: Any) -> None:
        super().__init__(*arguments)
        self._pool, self._on_broken_pool = pool, on_broken_pool
        #: The child, only while it belongs to this execution, so that a late `kill` cannot hit another job.
        self._child: _Child | None = None
        #: Until this monotonic time, a kill waits for the stack of a job that has timed out.
        self._stack_deadline: float | None = None
        #: Until this one, it waits for the failure hooks in the child.
        self._hook_deadline = 0.0

    def run(self, on_finished: Callable[[Execution, dict[str, Any]], None]) -> None:
        """Runs the job in a child, and blocks until it has ended."""
        child, outcome, is_reusable = None, None, False
        # The cluster counts the wait toward the run timeout, so the job must go back before that expires.
        return_at = (time.monotonic() + self.timeout_at) / 2
        try:
            child = self._pool.acquire(lambda: self.cause is not None or time.monotonic() >= return_at)
            if child is None:
                self.stop(StopCause.NO_CHILD, "", 0)
            elif child.failure:
                raise child.failure
            else:
                outcome = self._run_in(child)
                is_reusable = not self._interrupted and child.process.poll() is None
        except (WorkerSetupError, OSError) as error:
            # The job has not started, so it goes back to the cluster without using up an attempt.
            self.stop(StopCause.DRAINING, "", 0)
            # Unlike an import error, a lack of memory or a supervisor's signal says nothing about the next child.
            if child and child.process.returncode in (-signal.SIGKILL, -signal.SIGTERM, -signal.SIGINT):
                logger.warning("%s", error)
            else:
                self._on_broken_pool(error)
        if child:
            self._pool.release(child, is_reusable=is_reusable)
        outcome = outcome or self.unstarted_outcome()
        self.wait_for_hooks()
        self.end_with(outcome, on_finished)

    def kill(self) -> None:
        """Kills the child, unless the job was registered with `interrupt=False`."""
        if self._job_function.interrupt and (time.monotonic() < self._hook_deadline or self._awaits_stack()):
            return  # The session calls again at its next tick.
        self.kill_at = float("inf")
        if self._job_function.interrupt:
            self._kill_child()

    def abandon(self) -> None:
        """Kills the child in any case, because the cluster no longer counts the execution."""
        super().abandon()
        self._kill_child()

    def _awaits_stack(self) -> bool:
        with self._lock:
            if self.cause is not StopCause.TIMED_OUT or not self._child or self._child.process.returncode is not None:
                return False
            if self._stack_deadline is None:
                self._stack_deadline = time.monotonic() + _STACK_WAIT
                self._interrupted = self.job._stop_observed = True
                self._child.stacks.request(self._child.process.pid)
            return time.monotonic() < self._stack_deadline

    def _kill_child(self) -> None:
        with self._lock:
            if self._child:
                self._interrupted = self.job._stop_observed = True
                self._child.kill()

    def _run_in(self, child: _Child) -> dict[str, Any] | None:
        """Returns the outcome, or `None` if the execution was stopped before it began."""
        with self._lock:
            if self.cause is not None:
                return None
            self._child, self._start_time, self._has_started = child, now(), True
        try:
            child.progress.clear()
            child.send(("run", self.job._push, self._limits, self._channel.execution_fields, self.grace))
            return self._relay(child)
        finally:
            with self._lock:
                self._child = None

    def _relay(self, child: _Child) -> dict[str, Any]:
        has_sent_stop = is_draining = False
        while True:
            if self.job.draining != is_draining:
                is_draining = not is_draining
                child.send(("draining", is_draining))
            if self.cause is not None and not has_sent_stop:
                has_sent_stop = True
                child.send(("stop", self.cause, self.job._reason, self.grace))
            name, *values = child.receive()
            if progress := child.progress.take():
                self.log_buffer.progress(*progress)
            if name in ("hooks", "done") and self._stack_deadline is not None:
                # The job may have caught the signal, which can have cut its work short.
                return self._outcome_of_exit(child, child.finish(0))
            if name == "line":
                self.log_buffer.add_line(*values)
            elif name == "record":
                _log_record(*values)
            elif name == "marked":
                self.job._is_marked = True
            elif name == "hooks":
                self._has_called_hooks, self._hook_deadline = True, time.monotonic() + HOOK_WAIT + _STACK_WAIT
            elif name == "exited":
                return self._outcome_of_exit(child, values[0])
            elif name == "done":
                self.job._stop_observed, self._channel.has_emitted, child.memory_bytes, has_left_work = values[1:]
                child.jobs += 1
                if has_left_work or (has_sent_stop and self._job_function.interrupt):
                    # The job's threads and programs may still run. They must end before the result allows a retry.
                    cause = "failed and left tasks or threads running" if has_left_work else "was stopped"
                    logger.info("replacing child process %d: its job %s", child.process.pid, cause)
                    child.close()
                return dict(values[0])

    def _outcome_of_exit(self, child: _Child, status: int) -> dict[str, Any]:
        pid = child.process.pid
        error: OSError
        if self._interrupted:
            text = f"{self.job._reason}; child process {pid} was killed because the job did not stop within the grace period"
            error = TimeoutError(text).with_traceback(child.stacks.stack(of_crash=False) if self._stack_deadline else None)
        else:
            text = f"child process {pid} {_describe_exit(status)} while it ran the job"
            if status == -signal.SIGKILL:
                text += "; the usual cause is the out-of-memory killer, so check the memory limit and the concurrency"
            error = ChildProcessError(text).with_traceback(child.crash_stack())
        outcome = self._outcome_with_stack("EXECUTE_EXCEPTION", error)
        self._log_failure(text, error if error.__traceback__ else None)
        if not self.is_abandoned:
            self._call_hooks(outcome, error, "error" if self._interrupted else "crash")
        return outcome


def parse_memory_limit(size: int | str) -> int:
    """Converts bytes, or a size such as `512MiB`, to bytes."""
    match = _SIZE.fullmatch(str(size).strip().upper())
    value = int(match[1]) * (1024 if match[3] else 1000) ** " KMG".index(match[2] or " ") if match else 0
    if value < _MEMORY_BYTES_MIN:
        raise ValueError(f"invalid max_memory_per_child {size!r}; use bytes or a size such as '512MiB', and at least 1 MiB")
    return int(value)


def _describe_exit(status: int) -> str:
    if status >= 0:
        return f"exited with status {status}"
    return f"was killed by {next((item.name for item in signal.Signals if item == -status), f'signal {-status}')}"


def _log_record(logger_name: str, fields: dict[str, Any]) -> None:
    logging.getLogger(logger_name).handle(logging.makeLogRecord(fields))
