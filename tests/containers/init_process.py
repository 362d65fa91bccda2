"""Usage: init_process.py RAFTSMAN

Checks that the binary works as process 1 of a container: it reaps orphans, forwards signals and reports the exit status.
Creating the PID namespace needs root.
"""

import os
import signal
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from python_kit import (
    TIMEOUT_SECONDS,
    CommandError,
    Node,
    Process,
    exit_on_signals,
    run,
    wait_until,
)


def can_create_namespace() -> bool:
    try:
        run("unshare", "--pid", "--fork", "true")
    except (CommandError, FileNotFoundError):
        return False
    return True


def check(raftsman: str, folder: Path) -> None:
    command = Node("n1").command(raftsman, folder, "--log-format", "json")
    with Process(folder / "container.log", "unshare", "--pid", "--fork", "--mount-proc", "--kill-child", *command) as container:
        container.wait_for_output('"message":"started"')
        init = int(run("pgrep", "--parent", container.pid))

        # The shell exits at once, so its child becomes an orphan. pgrep also lists zombies, and exits with 1 if it finds nothing.
        run("nsenter", "--target", init, "--pid", "--mount", "sh", "-c", "sleep 0.3 &")
        wait_until(
            lambda: not run("pgrep", "--parent", init, "--exact", "sleep", status=1), "the orphan is reaped", tolerate=(CommandError,)
        )

        os.kill(init, signal.SIGTERM)
        status = container.wait(TIMEOUT_SECONDS)
        assert status == 0 and '"message":"stopped"' in container.output(), f"the exit status is {status}:\n{container.output()}"


if __name__ == "__main__":
    exit_on_signals()
    if not can_create_namespace():
        sys.exit("this user cannot create a PID namespace; run the test as root")
    with TemporaryDirectory(prefix="raftsman-init-") as work:
        check(sys.argv[1], Path(work))
    print("init process: ok")
