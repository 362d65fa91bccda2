#!/usr/bin/env python3
"""Checks that BINARY alone opens a cluster whose nodes were killed at different flush points, and that a new node agrees."""

import json
import sys
from pathlib import Path
from typing import Any

sys.path.append(str(Path(__file__).resolve().parents[2]))

from released.harness import PREVIOUS_LEVEL, Cluster, require

HERE = Path(__file__).resolve().parent
FIRST_PORT = 27500
EXPECTED = json.loads((HERE / "expected.json").read_text())


def describe(box: Cluster, job: Any) -> dict[str, Any]:
    runs = {
        run["run_id"]: [run["state"], run.get("result"), [attempt["execution_id"] for attempt in run.get("attempts", [])]]
        for run in box.rows("job runs", job["job_id"])
    }
    return {"task_id": job["spec"]["task_id"], "state": job["state"], "runs": runs}


if __name__ == "__main__":
    with Cluster(sys.argv[1], HERE, FIRST_PORT) as box:
        box.unpack()
        for node in box.VOTERS:
            box.start_node(node)
        require(box.level() == PREVIOUS_LEVEL, f"the cluster serves at level {box.level()}")
        for leader in box.VOTERS:
            box.make_leader(leader)
            jobs = {job["job_id"]: describe(box, job) for job in box.rows("job list -g shop --all")}
            wrong = {job: jobs.get(job) for job in EXPECTED.keys() | jobs.keys() if EXPECTED.get(job) != jobs.get(job)}
            require(not wrong, f"on {leader}, these jobs differ from expected.json: {wrong}")

        # No node has taken a snapshot, so the new one replays the log from its start.
        box.start_node("n4")
        box.retry("cluster add", box.peer_address("n4"))
        box.require_equal_digests("n4")

        box.start_tasktracker("shop", "shop", "--script-from-payload", "--grace=60s", "--concurrency=4")
        box.do("job wait waiting")
        require(box.ledger() == ["waiting"], f"the waiting job has written {box.ledger()}")
        box.require_equal_digests("n4")
    print("ok: three flush points and a new node")
