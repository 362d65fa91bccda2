"""A temporary directory, the processes that a check starts in it, and the CLI."""

import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.request
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Mapping
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, Self

from python_kit import HOST, Process, ProcessExitedError, WaitTimeoutError, wait_until

from .failure import CheckFailedError, require

DAY = 86400
PYTHON_SDK = Path(__file__).resolve().parents[3] / "sdk/python/src"
#: The longest wait takes a minute, in which three nodes accept a jump of the clock.
TIMEOUT_SECONDS = 180
#: Most conditions start the CLI, so a shorter pause would take the CPU from the servers.
PAUSE_SECONDS = 0.2
#: This many listings keep two cores busy.
CONCURRENT_LISTINGS = 4


def address(*ports: int) -> str:
    return ",".join(f"{HOST}:{port}" for port in ports)


class Sandbox:
    """`folder` is the release's. Its `inputs` are copied into the directory, and `binary` provides the CLI and the built-in workers.

    The end of the `with` block kills all processes, and turns a failed check into a `BROKEN:` line and exit code 1.
    """

    def __init__(self, binary: str, folder: Path) -> None:
        self.binary = str(Path(binary).resolve())
        self.folder = folder
        self.processes: dict[str, Process] = {}
        self._temporary = tempfile.TemporaryDirectory()
        self.directory = Path(self._temporary.name)
        if (folder / "inputs").exists():
            shutil.copytree(folder / "inputs", self.directory, dirs_exist_ok=True, copy_function=shutil.copyfile)
        # The stored jobs find the CLI on the PATH or in BINARY.
        (self.directory / "bin").mkdir()
        (self.directory / "bin/raftsman").symlink_to(self.binary)
        self.env = {name: value for name, value in os.environ.items() if not name.startswith("RAFTSMAN_")}
        self.env |= {"PATH": f"{self.directory / 'bin'}:{os.environ['PATH']}", "BINARY": self.binary}
        self.env |= {"HOME": str(self.directory), "TMPDIR": str(self.directory), "PYTHON": sys.executable}

    def __enter__(self) -> Self:
        return self

    def __exit__(self, _: object, error: BaseException | None, __: object) -> None:
        self.stop(*self.processes, how=signal.SIGKILL)
        self._temporary.cleanup()
        if isinstance(error, CheckFailedError | ProcessExitedError | WaitTimeoutError):
            sys.exit("\n  ".join([f"BROKEN: {error}", *getattr(error, "__notes__", [])]))

    # -- Files and the clock

    def unpack(self, archive: str = "state.tar.xz") -> None:
        shutil.unpack_archive(self.folder / archive, self.directory, filter="data")

    def touch(self, *names: str) -> None:
        for name in names:
            (self.directory / name).touch()

    def lines(self, name: str) -> list[str]:
        file = self.directory / name
        return file.read_text().splitlines() if file.exists() else []

    def ledger(self) -> list[str]:
        """Returns one line for each side effect of a job."""
        return self.lines("ledger")

    def set_clock(self, seconds: float) -> None:
        """Processes that start from now on see a wall clock that reads this Unix time now. They must be dynamically linked."""
        library = self.directory / "clock.so"
        if not library.exists():
            subprocess.run(["cc", "-shared", "-fPIC", "-o", library, Path(__file__).with_name("clock.c")], check=True)
        self.env |= {"LD_PRELOAD": str(library), "FIXTURE_CLOCK_OFFSET": str(round(seconds - time.time()))}

    # -- The CLI and the API

    def run(self, command: str, *args: str, **env: str) -> subprocess.CompletedProcess[str]:
        """Runs the CLI, whatever its exit code. `command` is split into words, and `args` are passed as they are."""
        words = [self.binary, "--request-timeout", "60s", *command.split(), *args]
        return subprocess.run(
            words, cwd=self.directory, env=self.env | env, input="", capture_output=True, text=True, timeout=TIMEOUT_SECONDS
        )

    def output(self, command: str, *args: str, **env: str) -> str:
        """Runs the CLI, and requires exit code 0."""
        return self.require_exit(0, command, *args, **env)

    def require_exit(self, code: int, command: str, *args: str, **env: str) -> str:
        done = self.run(command, *args, **env)
        problem = f"exited with {done.returncode} instead of {code}: {done.stdout[-2000:]}{done.stderr.strip()}"
        require(done.returncode == code, f"`raftsman {' '.join([command, *args])}` {problem}")
        return done.stdout

    def rows(self, command: str, *args: str, **env: str) -> list[Any]:
        """Returns the JSON lines that the CLI prints."""
        return [json.loads(line) for line in self.output(f"-o jsonl {command}", *args, **env).splitlines()]

    def row(self, command: str, *args: str, **env: str) -> Any:
        return self.rows(command, *args, **env)[0]

    def listings(self, commands: Iterable[str]) -> dict[str, Any]:
        """Returns the rows of each command. The commands run concurrently."""
        commands = list(commands)
        with ThreadPoolExecutor(CONCURRENT_LISTINGS) as pool:
            return dict(zip(commands, pool.map(self.rows, commands), strict=True))

    def do(self, *commands: str) -> None:
        for command in commands:
            self.rows(command)

    def job(self, task_id: str) -> Any:
        """Returns the newest job with this task id, or an empty object."""
        found = self.rows("job list --top-level --task-id", task_id)
        return self.row("job get", found[-1]["job_id"]) if found else {}

    def is_purged(self, task_id: str) -> bool:
        return not self.rows("job list --task-id", task_id)

    def tripped_keys(self, gate: str) -> set[str]:
        return {key.get("key", "") for key in self.row("gate show", gate).get("tripped_keys", [])}

    def http(self, port: int, path: str, body: Any = None) -> str:
        """Sends a GET, or a POST if there is a body, and requires a success."""
        headers = {"content-type": "application/json"}
        if token := self.env.get("RAFTSMAN_TOKEN"):
            headers["authorization"] = f"Bearer {token}"
        content = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(f"http://{address(port)}{path}", content, headers)
        try:
            with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=TIMEOUT_SECONDS) as response:
                return str(response.read().decode())
        except urllib.error.HTTPError as error:
            raise CheckFailedError(f"{path} returned {error.code}: {error.read().decode()}") from None

    # -- Processes

    def spawn(self, name: str, *command: object, **env: str) -> None:
        """Starts a process that must run until it is stopped."""
        self.processes[name] = Process(self.directory / f"{name}.log", *command, cwd=self.directory, env=self.env | env)

    def start_tasktracker(self, identity: str, group: str, *flags: str, **env: str) -> None:
        self.spawn(identity, self.binary, "tasktracker", "run", "-g", group, "--identity", identity, "--runner=shell", *flags, **env)

    def start_celery(self, name: str, python_path: str, **env: str) -> None:
        """Starts a Celery worker for the application in shop.py."""
        worker = ["-m", "celery", "-A", "shop", "worker", "--pool", "solo", "--without-mingle", "--without-gossip"]
        self.spawn(name, sys.executable, *worker, PYTHONPATH=python_path, **env)

    def stop(self, *names: str, how: signal.Signals = signal.SIGTERM) -> None:
        """Unlike `Process.stop`, this fails if a process does not exit by itself."""
        for name in names:
            self.processes[name].send_signal(how)
        for name in names:
            self.processes[name].wait(TIMEOUT_SECONDS)
            del self.processes[name]

    # -- Waiting

    def wait_until[T](self, description: str, condition: Callable[[], T | None]) -> T:
        def check_running() -> None:
            for process in self.processes.values():
                process.check_running()

        return wait_until(condition, description, timeout_seconds=TIMEOUT_SECONDS, pause_seconds=PAUSE_SECONDS, check=check_running)

    def retry(self, command: str, *args: str) -> None:
        self.wait_until(f"`raftsman {' '.join([command, *args])}` succeeds", lambda: self.run(command, *args).returncode == 0)

    def wait_until_ready(self) -> None:
        self.retry("group list")

    def wait_for_state(self, task_id: str, state: str) -> Any:
        """Returns the job."""
        return self.wait_until(f"job {task_id} is {state}", lambda: job if (job := self.job(task_id)).get("state") == state else None)

    def require_ledger(self, lines: Collection[str], ignored: Collection[str] = ()) -> None:
        """Waits until the ledger has exactly these lines. Any other side effect fails at once, unless it is `ignored`."""
        expected = Counter(lines)

        def is_complete() -> bool:
            actual = Counter(line for line in self.ledger() if line not in ignored)
            require(actual <= expected, f"unexpected or repeated executions: {sorted(actual - expected)}")
            return actual == expected

        try:
            self.wait_until("the waiting work has executed", is_complete)
        except WaitTimeoutError as error:
            error.add_note(f"not executed: {sorted(expected - Counter(self.ledger()))}")
            raise

    def release(self, lines: list[str], commands: Mapping[str, list[str]], ignored: Collection[str] = ()) -> None:
        """Requires `lines`, and then runs each command and requires the lines of the work that it releases. It adds those to `lines`."""
        self.require_ledger(lines, ignored)
        for command, released in commands.items():
            self.do(command)
            lines += released
            self.require_ledger(lines, ignored)
