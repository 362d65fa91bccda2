#!/usr/bin/env python3
"""Edits one-shot workflows in a cluster that mixes RELEASED and BINARY, upgrades it, and checks digests and side effects.

Usage: edits.py BINARY RELEASED
"""

import json
import sys
from collections import Counter
from pathlib import Path
from typing import Any

from harness import Sandbox, address, require, sandbox

CLIENT_PORTS, PEER_PORTS = [27454, 27455, 27456], [27457, 27458, 27459]
# The times are long enough that a slow machine keeps its leader and executes no run twice.
SETTINGS = [
    "limits.disk_free_min_percent=0",
    "raft.election_timeout_min=3s",
    "raft.election_timeout_max=5s",
    "scheduler.stop_working_after=100s",
    "scheduler.reclaim_after=120s",
]
Fields = dict[str, Any]


def step(job: str, name: str, script: str = "true", **fields: Any) -> Fields:
    return {"name": name, "kind": "sh", "payload": f"{script} && echo {job}/{name} >> ledger", **fields}


def jobs(*, edited: bool) -> list[Fields]:
    def growing(job: str, *later: Fields) -> Fields:
        added = [step(job, "added", after="pay")] if edited else []
        return {"task_id": job, "steps": [{"name": "group", "steps": [step(job, "pay"), *added]}, *later]}

    # The second shard fails until the edit corrects the script.
    script = "true" if edited else 'test "$RAFTSMAN_SHARD_INDEX" = 0'
    payload = {"to": "ann", "amount": 5} if edited else {"amount": 5, "to": "ann"}
    pause = {"name": "pause", "signal": "go", "after": "group"}
    return [
        growing("ended"),
        growing("running", pause),
        {"task_id": "extended", "steps": [step("extended", name) for name in ["pay", "added"][: 1 + edited]]},
        {"task_id": "shards", "steps": [step("shards", "pay", script, shards=2)]},
        {"task_id": "reordered", "payload": payload, "steps": [step("reordered", "pay")]},
    ]


def apply(box: Sandbox, *, edited: bool) -> dict[str, str]:
    document = {"set": "edits", "defaults": {"node_group": "flow"}, "jobs": jobs(edited=edited)}
    (box.directory / "jobs.json").write_text(json.dumps(document))
    return {row["task_id"]: row["outcome"] for row in box.rows("apply", "-f", "jobs.json")}


def start_node(box: Sandbox, number: int, binary: str) -> None:
    name, peers = f"n{number}", ",".join(map(address, PEER_PORTS))
    flags = ["--node-name", name, "--data-dir", name, "--join", peers, "--advertise", address(PEER_PORTS[number])]
    ports = ["--listen-client", address(CLIENT_PORTS[number]), "--listen-peer", address(PEER_PORTS[number])]
    box.spawn(name, binary, "jobtracker", *flags, *ports, *(f"--set={setting}" for setting in SETTINGS))


def require_ledger(box: Sandbox, lines: list[str]) -> None:
    def complete() -> bool:
        extra = Counter(box.ledger()) - Counter(lines)
        require(not extra, f"unexpected or repeated executions: {sorted(extra)}")
        return len(box.ledger()) == len(lines)

    box.wait_until(f"these have executed: {lines}", complete)


def require_equal_digests(box: Sandbox) -> None:
    def agree() -> bool:
        responses = [box.http("GET", f"http://{address(port)}/v1/cluster/digest") for port in CLIENT_PORTS]
        if any(status != 200 for status, _ in responses):
            return False
        states = [json.loads(body) for _, body in responses]
        if len({state["index"] for state in states}) > 1:
            return False
        require(len({state["digest"] for state in states}) == 1, f"the digests differ: {states}")
        return True

    box.wait_until("all nodes have applied the same entries", agree)


def check(box: Sandbox, released: str) -> None:
    box.env["RAFTSMAN_ADDR"] = ",".join(map(address, CLIENT_PORTS))
    for number, binary in enumerate([released, released, box.binary]):
        start_node(box, number, binary)
    box.wait_until("the cluster is created", lambda: box.run("cluster", "init").returncode == 0)
    box.spawn("worker", released, "tasktracker", "run", "-g", "flow", "--runner", "shell", "--script-from-payload")
    apply(box, edited=False)
    lines = [f"{job['task_id']}/pay" for job in jobs(edited=False)]
    for task_id, state in {"ended": "SUCCEEDED", "extended": "SUCCEEDED", "reordered": "SUCCEEDED", "shards": "DEAD"}.items():
        box.wait_for_state(task_id, state)
    require_ledger(box, lines)

    # Level 17 runs only the added top-level step.
    apply(box, edited=True)
    lines.append("extended/added")
    require_ledger(box, lines)
    box.wait_for_state("extended", "SUCCEEDED")
    require_equal_digests(box)

    for number in (0, 1):
        box.stop(f"n{number}")
        start_node(box, number, box.binary)
        box.wait_until_ready()
    box.wait_until("the upgrade is finished", lambda: box.run("cluster", "finish-upgrade").returncode == 0)
    outcomes = apply(box, edited=True)
    require(set(outcomes.values()) <= {"ENDED", "UNCHANGED"}, f"the first apply after the upgrade changed jobs: {outcomes}")

    # The run in progress gets its edit. Those that had ended get theirs with a retry.
    box.do("job signal running go", "job retry shards", f"job retry {box.job('ended')['job_id']}/0")
    lines += ["running/added", "shards/pay", "ended/added"]
    require_ledger(box, lines)
    for job in jobs(edited=True):
        box.wait_for_state(job["task_id"], "SUCCEEDED")
    require_ledger(box, lines)
    require_equal_digests(box)


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    with sandbox(sys.argv[1]) as cluster:
        check(cluster, str(Path(sys.argv[2]).resolve()))
    print("ok: edited workflows survive the upgrade, and the digests agree")
