#!/usr/bin/env python3
"""Checks that BINARY opens everything this release stored, lists the same data, and continues the waiting work.

A field that was listed must have the same value, and a list must have the same rows in the same order. Added fields and rows are allowed.
"""

import json
import sys
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

sys.path.append(str(Path(__file__).resolve().parents[2]))

from released.harness import Cluster, address, require

HERE = Path(__file__).resolve().parent
FIRST_PORT = 27200
EXPECTED = json.loads((HERE / "expected.json").read_text())
# The release rejected the queue `suspended`.
QUEUES = ("waiting", "ready", "executing", "cron", "repeat", "finished", "dead")
STATES = ("suspended", "cancelled", "skipped")
# The first two of these fields that a row has identify it.
NAME_FIELDS = ("run_id", "job_id", "identity", "node_group", "rule", "subject", "name", "index")


def is_past(time: str | None) -> bool:
    return bool(time and datetime.fromisoformat(time) < datetime.now(UTC))


DUE_JOBS = {job["job_id"]: job["spec"]["node_group"] for job in EXPECTED["jobs"] if is_past(job.get("next_time"))}


def gather(box: Cluster) -> dict[str, Any]:
    commands = {"jobs": "job list --all", "groups": "group list", "limits": "cluster limits", "tasktrackers": "tasktracker list"}
    commands |= {"feedback groups": "feedback groups", "feedback": "feedback list shop", "silences": "alarm silences"}
    commands |= {"node history": "node history --type tasktracker -n 0", "job log": "job logs -n 0"}
    commands |= {f"state {state}": f"job list --state {state} --all" for state in STATES}
    commands |= {f"queue {queue}": f"job list --queue {queue} --all" for queue in QUEUES}
    jobs = [job["job_id"] for job in box.rows("job list --all")]
    commands |= {f"runs {job}": f"job runs {job} -n 0" for job in jobs}
    rows = box.listings([*commands.values(), *(f"job get {job}" for job in jobs)])
    state = {key: rows[command] for key, command in commands.items()} | {f"job {job}": rows[f"job get {job}"][0] for job in jobs}
    return state | {"log": box.rows("log export", RAFTSMAN_ADDR=address(box.ports["n3"]))}


def has_changed_with_time(row: Any) -> bool:
    """This holds for a job whose retry has become due since the release, for the group that counts it, and for an ended silence."""
    if not isinstance(row, dict):
        return False
    job = row.get("job_id") or row.get("run_id", "").split("/")[0]
    return job in DUE_JOBS or is_past(row.get("until_time")) or ("waiting" in row and row.get("node_group") in DUE_JOBS.values())


def name(row: Any) -> str | None:
    words = [str(row[key]) for key in NAME_FIELDS if key in row] if isinstance(row, dict) else []
    return " ".join(words[:2]) or None


def losses(expected: Any, actual: Any, where: str = "") -> Iterator[str]:
    if isinstance(expected, dict) and isinstance(actual, dict):
        for key, value in expected.items():
            if not has_changed_with_time(value):
                yield from losses(value, actual[key], f"{where}/{key}") if key in actual else [f"{where}/{key} is missing"]
    elif isinstance(expected, list) and isinstance(actual, list):
        expected, actual = ([row for row in rows if not has_changed_with_time(row)] for rows in (expected, actual))
        names = [name(row) for row in expected]
        if None not in names:
            # An added field is not part of a name.
            fields = {key for row in expected for key in row}
            named = [(name({key: row[key] for key in row if key in fields}), row) for row in actual]
            actual = [row for row_name, row in named if row_name in names]
            if (found := [row_name for row_name, _ in named if row_name in names]) != names:
                yield f"{where} has the rows {found}, expected {names}"
                return
        elif len(actual) != len(expected):
            yield f"{where} has {len(actual)} rows, expected {len(expected)}"
            return
        for index, (old, new) in enumerate(zip(expected, actual, strict=True)):
            yield from losses(old, new, f"{where}/{name(old) or index}")
    elif expected != actual or type(expected) is not type(actual):
        yield f"{where} is {actual!r}, expected {expected!r}"


def start_worker(box: Cluster, identity: str, group: str) -> None:
    box.start_tasktracker(identity, group, "--script-from-payload", "--data-dir", identity, "--exit-failed=3", "--drain-timeout=2s")


def check_stored_result(box: Cluster) -> None:
    [job] = box.lines("owed-job")
    box.wait_until("the stored result has arrived", lambda: box.row("job get", job)["run"].get("result", "").startswith("kept"))
    require(box.row("job get", job)["run"]["reclaims"] == 0, f"job {job} ran again although its result was stored")


def check_new_node(box: Cluster) -> None:
    """It gets the snapshot that the release wrote, because n1 retains no older entries."""
    index = box.row("cluster status")["commit_index"]
    box.make_leader("n1")
    box.start_node("n4")
    box.retry("cluster add", box.peer_address("n4"))
    box.rows(f"cluster digest --min-index {index}", RAFTSMAN_ADDR=address(box.ports["n4"]))


def check_waiting_work(box: Cluster) -> None:
    start_worker(box, "new", "released")
    result = box.wait_for_state("ready", "SUCCEEDED")["run"]["result"]
    require(result.startswith("it ran after the upgrade"), f"the waiting job has returned {result!r}")
    again = box.row("job submit sh -g trade --task-id asked --request-id release-0.1.0 --payload", "echo once")
    require(again["replayed"] is True and again["job_id"] == box.job("asked")["job_id"], f"a request id is lost: {again}")


def check_fail_stores(box: Cluster) -> None:
    box.do("fail-store replay client --timeout 30s")
    box.wait_for_state("saved-1", "SUCCEEDED")
    require(len(box.rows("fail-store list refused --dead")) == 1, "the dead letter of a FailStore is gone")
    # This submit succeeded, and its response was lost. It becomes a dead letter once the cluster has purged the client's session.
    require(box.run("fail-store replay sdk-client --timeout 30s").returncode in (0, 6), "a submit is neither sent nor rejected")
    require(len(box.rows("job list --task-id sdk-tried")) == 1, "a submit from before the upgrade has created two jobs")


if __name__ == "__main__":
    with Cluster(sys.argv[1], HERE, FIRST_PORT) as box:
        box.unpack("released.tar.gz")
        box.start_node("n1", "--set=raft.keep_entries=10")
        box.start_node("n2", "--set=raft.keep_entries=10")
        box.start_node("n3")
        start_worker(box, "owing", "owed")
        box.wait_until_ready()
        check_stored_result(box)
        found = list(losses(EXPECTED, gather(box)))
        require(not found, "\n  ".join([f"the stored data: {len(found)} difference(s)", *found[:20]]))
        box.require_equal_digests()
        check_new_node(box)
        check_waiting_work(box)
        check_fail_stores(box)
        require(len(box.output("feedback listen shop --count 2").splitlines()) == 2, "the waiting feedback was not delivered")
    print("ok: data directories, FailStores and a new node")
