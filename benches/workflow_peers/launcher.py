"""Runs the client of one system in isolation and within a time limit, and ends every process that it started."""

import contextlib
import json
import os
import signal
import subprocess
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path

from . import installation, isolation
from .report import Result
from .settings import RESULTS_FILE, Options, Settings

#: The time for an interrupted client to stop its servers before they are killed.
INTERRUPT_SECONDS = 2


def run_system(
    system: str, options: Options, time_limit_seconds: float, module: str = "workflow_peers.client", arguments: Sequence[str] = ()
) -> Result:
    """`module` is the client's program. Unless the system is skipped, the result's `folder` has its data and logs."""
    unshare = isolation.UNSHARE if isolation.can_unshare() else ()
    if reason := installation.reason_to_skip(system):
        return {"skipped": reason}
    if system == "restate" and not unshare:
        return {"skipped": isolation.RESTATE_NEEDS_NAMESPACE}
    folder = Path(tempfile.mkdtemp(prefix=f"run-{system}-", dir=installation.FOLDER))
    # PostgreSQL may run as another user.
    folder.chmod(0o755)
    settings = Settings(system, str(folder), isolation.current_namespaces(), options)
    command = [*unshare, str(installation.PYTHON), "-m", module, settings.to_json(), *arguments]
    result: Result = {"folder": str(folder)}
    with (folder / "client.log").open("w") as log:
        environment = isolation.environment(settings)
        client = subprocess.Popen(command, env=environment, cwd=folder, stdout=log, stderr=log, start_new_session=True)
    try:
        if client.wait(time_limit_seconds):
            result["error"] = f"the client exited with {client.returncode}"
    except subprocess.TimeoutExpired:
        result["error"] = f"it was stopped at its time limit of {time_limit_seconds:.0f} s; raise --budget"
    finally:
        end_process_group(client)
    with contextlib.suppress(FileNotFoundError):
        for line in (folder / RESULTS_FILE).read_text().splitlines():
            result |= json.loads(line)
    return result


def end_process_group(leader: subprocess.Popen[bytes]) -> None:
    with contextlib.suppress(ProcessLookupError):
        if leader.poll() is None:
            os.killpg(leader.pid, signal.SIGINT)
            time.sleep(INTERRUPT_SECONDS)
        os.killpg(leader.pid, signal.SIGKILL)
    leader.wait()
