#!/usr/bin/env python3
"""Upgrades a node of RELEASED to BINARY while a counted schedule and a backfill are executing, and checks how they finish.

Usage: schedules.py BINARY RELEASED
"""

import json
import sys
import time
from pathlib import Path

from harness import Sandbox, address, require, sandbox

CLIENT_PORT, PEER_PORT = 27444, 27445
# The times are long enough that the worker keeps its executions while the node restarts on a slow machine.
SETTINGS = ["limits.disk_free_min_percent=0", "scheduler.stop_working_after=200s", "scheduler.reclaim_after=240s"]
BACKFILL = "job backfill yearly --missing --from 2020-01-01 --to"


def script(line: str) -> str:
    return f"touch {line[:4]}-started; until test -e go; do sleep 0.5; done; echo {line} >> ledger"


def start_node(box: Sandbox, binary: str) -> None:
    ports = ["--listen-client", address(CLIENT_PORT), "--listen-peer", address(PEER_PORT)]
    flags = ["--node-name", "n1", "--data-dir", "n1", *ports, *(f"--set={setting}" for setting in SETTINGS)]
    box.spawn("server", binary, "jobtracker", *flags)


def apply(box: Sandbox, count: int, **fields: str) -> str:
    job = {"task_id": "bill", "kind": "sh", "payload": script("bill"), "repeat": {"interval": "1h", "count": count}, **fields}
    (box.directory / "jobs.json").write_text(json.dumps({"set": "bills", "defaults": {"node_group": "default"}, "jobs": [job]}))
    return str(box.cli("apply", "-f", "jobs.json")["outcome"])


def check_preconditions(box: Sandbox) -> None:
    """The new command line keeps each precondition, or refuses, although the node does not know their fields."""
    box.do("gate set orders --ordered --on-failure halt", "job submit sh --task-id charge --gate orders --key 17 --payload false")
    run = f"{box.wait_for_state('charge', 'DEAD')['job_id']}/0"
    release = box.run("gate", "release", "orders", "--key", "17", "--halted-by", run)
    require("NODE_BEHIND" in release.stderr, f"--halted-by was sent to a node that ignores it: {release}")
    box.do(f"job retry {run} --if-safe")
    again = box.run("job", "retry", run, "--if-safe")
    require(again.returncode == 6, f"--if-safe retried a run twice: {again}")


def check(box: Sandbox, released: str) -> None:
    box.env["RAFTSMAN_ADDR"] = address(CLIENT_PORT)
    start_node(box, released)
    box.wait_until("the cluster is created", lambda: box.run("cluster", "init").returncode == 0)
    box.spawn("worker", released, "tasktracker", "run", "-g", "default", "--runner", "shell", "--script-from-payload")
    check_preconditions(box)
    apply(box, 3, end_time=time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + 1800)))
    box.rows(
        "job", "submit", "sh", "--task-id", "yearly", "--cron", "0 0 1 1 *", "--payload", script("year-$RAFTSMAN_PLANNED_TIME")
    )
    backfill = box.cli(*f"{BACKFILL} 2021-12-31".split())["job_id"]
    box.wait_until("both are executing", lambda: len(list(box.directory.glob("*-started"))) == 2)

    box.stop("server")
    start_node(box, box.binary)
    box.wait_until("the upgrade is finished", lambda: box.run("cluster", "finish-upgrade").returncode == 0)
    box.do(f"job update {backfill} --description ticket-4711")
    (box.directory / "go").touch()
    box.do(f"job wait {backfill}")
    box.wait_for_state("bill", "SUCCEEDED")

    repair = box.cli(*f"{BACKFILL} 2022-12-31".split())
    require(repair["already_succeeded"] == 2, f"the old backfill is forgotten: {repair}")
    box.do(f"job wait {repair['job_id']}")
    # The schedule has ended at its end time after one of its three occurrences.
    outcomes = [apply(box, count) for count in (1, 2)]
    require(outcomes == ["ENDED", "CREATED"], f"counts of 1 and 2 gave {outcomes}")
    lines = sorted(line[:9] for line in box.ledger())
    require(lines == ["bill", "year-2020", "year-2021", "year-2022"], f"unexpected executions: {box.ledger()}")


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    with sandbox(sys.argv[1]) as node:
        check(node, str(Path(sys.argv[2]).resolve()))
    print("ok: schedules and backfills in progress survive the upgrade")
