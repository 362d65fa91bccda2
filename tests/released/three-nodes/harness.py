"""Runs the JobTrackers of a cluster, its workers and the CLI for the scripts in this folder."""

import json
import os
import signal
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

HERE = Path(__file__).resolve().parent
# Client ports; each peer port is one higher. They are fixed because the data directories store them.
PORTS = {"n1": 27500, "n2": 27502, "n3": 27504, "n4": 27506}
VOTERS = ("n1", "n2", "n3")
# With these timeouts, a busy machine neither loses its leader nor reclaims a run, so each job must execute exactly once.
SETTINGS = (
    *("limits.disk_free_min_percent=0", "scheduler.stop_working_after=500s", "scheduler.reclaim_after=600s"),
    *("raft.election_timeout_min=2s", "raft.election_timeout_max=4s"),
)
TIMEOUT = 180


class CheckFailed(Exception):
    """The binary under test has lost or changed something."""


def require(condition: object, message: str) -> None:
    if not condition:
        raise CheckFailed(message)


def address(node: str) -> str:
    return f"127.0.0.1:{PORTS[node]}"


def peer_address(node: str) -> str:
    return f"127.0.0.1:{PORTS[node] + 1}"


class Sandbox:
    """A temporary directory and the processes started in it. `binary` provides the CLI and the shell workers."""

    def __init__(self, binary: str, directory: Path) -> None:
        self.binary = binary
        self.directory = directory
        self.env = {name: value for name, value in os.environ.items() if not name.startswith("RAFTSMAN_")}
        self.env |= {"RAFTSMAN_ADDR": ",".join(map(address, VOTERS)), "HOME": str(directory)}
        self.processes: dict[str, subprocess.Popen[bytes]] = {}

    def unpack(self) -> None:
        subprocess.run(["tar", "xJf", HERE / "state.tar.xz", "--no-same-owner"], cwd=self.directory, check=True)

    def run(self, *args: str) -> subprocess.CompletedProcess[str]:
        """Runs the CLI, whatever its exit code."""
        command = [self.binary, "--request-timeout", "30s", "-o", "jsonl", *args]
        return subprocess.run(command, cwd=self.directory, env=self.env, input="", capture_output=True, text=True, timeout=90)

    def rows(self, *args: str) -> list[Any]:
        """Runs the CLI, requires exit code 0, and returns the JSON lines it printed."""
        done = self.run(*args)
        require(done.returncode == 0, f"`raftsman {' '.join(args)}` exited {done.returncode}: {done.stderr.strip()}")
        return [json.loads(line) for line in done.stdout.splitlines()]

    def lines(self, name: str) -> list[str]:
        file = self.directory / name
        return file.read_text().splitlines() if file.exists() else []

    def spawn(self, name: str, *command: str, **env: str) -> None:
        with (self.directory / f"{name}.log").open("ab") as log:
            self.processes[name] = subprocess.Popen(
                command, cwd=self.directory, env=self.env | env, stdin=subprocess.DEVNULL, stdout=log, stderr=log
            )

    def start_nodes(self, binary: str, *nodes: str) -> None:
        for node in nodes:
            flags = ["--node-name", node, "--data-dir", node, "--join", ",".join(map(peer_address, VOTERS))]
            flags += ["--listen-client", address(node), "--listen-peer", peer_address(node)]
            self.spawn(node, binary, "jobtracker", *flags, *(f"--set={setting}" for setting in SETTINGS))

    def start_worker(self, group: str) -> None:
        runner = ["--runner", "shell", "--script-from-payload", "--grace", "60s", "--concurrency", "4"]
        self.spawn(group, self.binary, "tasktracker", "run", "-g", group, "--identity", group, *runner)

    def stop(self, *names: str, how: signal.Signals = signal.SIGTERM) -> None:
        stopping = [self.processes.pop(name) for name in names]
        for process in stopping:
            process.send_signal(how)
        for process in stopping:
            process.wait()

    def wait_until(self, what: str, condition: Callable[[], object]) -> None:
        deadline = time.monotonic() + TIMEOUT
        while not condition():
            for name, process in self.processes.items():
                log = (self.directory / f"{name}.log").read_text(errors="replace")
                require(process.poll() is None, f"{name} exited {process.returncode}: {log[-600:].strip()}")
            require(time.monotonic() < deadline, f"timed out waiting until {what}")
            time.sleep(0.2)

    def retry(self, *args: str) -> None:
        self.wait_until(f"`raftsman {' '.join(args)}` succeeds", lambda: self.run(*args).returncode == 0)

    def make_leader(self, node: str) -> None:
        self.wait_until(f"{node} leads", lambda: address(node) in self.run("cluster", "transfer-leader", "--to", node).stdout)

    def level(self) -> int:
        """The cluster's feature level, once its leader serves requests."""
        self.retry("group", "list")
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(f"http://{address('n1')}/v1/cluster", timeout=TIMEOUT) as response:
            return int(json.load(response)["feature_level"])

    def require_equal_digests(self, *nodes: str) -> None:
        def are_at_one_index() -> bool:
            replies = [self.run("--addr", address(node), "cluster", "digest") for node in nodes]
            digests = [json.loads(reply.stdout) for reply in replies if reply.returncode == 0]
            if len(digests) < len(nodes) or len({digest["index"] for digest in digests}) > 1:
                return False
            require(len({digest["digest"] for digest in digests}) == 1, f"the replicas have diverged: {digests}")
            return True

        self.wait_until(f"{nodes} are at the same index", are_at_one_index)

    def jobs(self, group: str) -> dict[str, Any]:
        """The task id, state and runs of each job, by its id."""
        return {job["job_id"]: self.describe(job) for job in self.rows("job", "list", "-g", group, "--all")}

    def describe(self, job: Any) -> dict[str, Any]:
        runs = {
            run["run_id"]: [run["state"], run.get("result"), [attempt["execution_id"] for attempt in run.get("attempts", [])]]
            for run in self.rows("job", "runs", job["job_id"])
        }
        return {"task_id": job["spec"]["task_id"], "state": job["state"], "runs": runs}


@contextmanager
def sandbox(binary: str) -> Iterator[Sandbox]:
    """Cleans up on exit, and turns a failed check into a `BROKEN:` line and exit code 1."""
    with tempfile.TemporaryDirectory() as directory:
        box = Sandbox(binary, Path(directory))
        try:
            yield box
        except CheckFailed as failure:
            sys.exit(f"BROKEN: {failure}")
        finally:
            box.stop(*box.processes, how=signal.SIGKILL)
