#!/usr/bin/env python3
"""Writes state.tar.xz and expected.json. Run it only with the binary of 32f28c6b: make.py BINARY"""

import json
import signal
import subprocess
import sys
from pathlib import Path
from typing import Any

from harness import HERE, VOTERS, Sandbox, require, sandbox


def submit(box: Sandbox, task_id: str, script: str, *flags: str) -> Any:
    return box.rows("job", "submit", "sh", "-g", "shop", "--task-id", task_id, "--payload", script, *flags)[0]


def submit_during_cancel(box: Sandbox, name: str) -> None:
    """At level 18, the second submit creates nothing. A later level would create a job, which would take the next dispatch."""
    wait = f"touch {name}-begun; while kill -0 $PPID && ! test -e {name}-over; do sleep 0.1; done"
    first = submit(box, f"pay-{name}", f"trap '' TERM; {wait}; echo paid-{name}")
    box.wait_until("the payment executes", (box.directory / f"{name}-begun").exists)
    box.rows("job", "cancel", first["job_id"])
    second = submit(box, f"pay-{name}", "echo paid-again")
    require(second["outcome"] == "EXISTS", f"the second submit got {second}")
    (box.directory / f"{name}-over").touch()
    box.rows("job", "wait", first["job_id"])
    submit(box, f"mail-{name}", f"echo mailed-{name}", "--wait")


def flush(box: Sandbox, node: str) -> None:
    """A clean stop writes the node's tables."""
    box.require_equal_digests(*VOTERS)
    box.stop(node)
    box.start_nodes(box.binary, node)
    box.require_equal_digests(*VOTERS)


if __name__ == "__main__":
    with sandbox(str(Path(sys.argv[1]).resolve())) as box:
        box.start_nodes(box.binary, *VOTERS)
        box.retry("cluster", "init")
        box.make_leader("n1")
        box.rows("cluster", "limits", "--set", "finished_retention=36500d")
        box.start_worker("shop")
        submit_during_cancel(box, "first")
        flush(box, "n2")
        submit_during_cancel(box, "second")
        flush(box, "n3")
        submit_during_cancel(box, "third")
        box.require_equal_digests(*VOTERS)
        box.stop("n3", how=signal.SIGKILL)
        submit_during_cancel(box, "fourth")
        box.stop("shop")
        submit(box, "waiting", "echo waiting >> ledger")
        jobs = box.jobs("shop")
        box.stop("n1", "n2", how=signal.SIGKILL)
        (HERE / "expected.json").write_text(json.dumps(jobs, indent=1, sort_keys=True) + "\n")
        archive = ["tar", "cJf", str(HERE / "state.tar.xz"), "--sort=name", "--numeric-owner", *VOTERS]
        subprocess.run(archive, cwd=box.directory, check=True)
