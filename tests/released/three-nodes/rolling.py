#!/usr/bin/env python3
"""Takes a busy cluster from the previous release to BINARY, back, and up again, one node at a time.

    rolling.py BINARY RELEASED RELEASED_PYTHON_SDK

The workers, the client and the command line stay those of the previous release.
"""

import sys
from collections import Counter
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2]))

from released.harness import PREVIOUS_LEVEL, Cluster, require

HERE = Path(__file__).resolve().parent
FIRST_PORT = 27500
# The previous release raises the stored cluster from level 18 to its own floor.
STORED_LEVEL = 19
# Each group's worker writes the task ids that it executes to the file of that name.
GROUPS = ("python", "shell")
JOBS_PER_STEP = 10


def wait_for_progress(box: Cluster) -> None:
    goals = {file: len(box.lines(file)) + JOBS_PER_STEP for file in (*GROUPS, "feedback")}
    box.wait_until("more jobs have run", lambda: all(len(box.lines(file)) >= goal for file, goal in goals.items()))


def replace_nodes(box: Cluster, binary: str) -> None:
    """Each node leads before and after it is replaced, so that both versions lead followers of the other."""
    for node in box.VOTERS:
        box.make_leader(node)
        wait_for_progress(box)
        box.stop(node)
        box.start_node(node, binary=binary)
        box.make_leader(node)
        wait_for_progress(box)
        require(box.level() == PREVIOUS_LEVEL, f"{node} leads at level {box.level()}")


def require_each_job_once(box: Cluster) -> int:
    box.touch("enough")
    box.wait_until("the client has stopped", lambda: box.lines("ended"))
    submitted = {group: Counter(f"{group}-{number}" for number in box.lines("submitted")) for group in GROUPS}

    def have_succeeded() -> bool:
        return all(job["state"] == "SUCCEEDED" for group in GROUPS for job in box.rows("job list -g", group, "--all"))

    box.wait_until("all jobs have succeeded", have_succeeded)
    for group, expected in submitted.items():
        stored = Counter(job["spec"]["task_id"] for job in box.rows("job list -g", group, "--all"))
        for what, actual in {"jobs": stored, "executions": Counter(box.lines(group))}.items():
            require(actual == expected, f"lost {what}: {sorted(expected - actual)}; repeated: {sorted(actual - expected)}")
    # Feedback may be delivered more than once.
    box.wait_until("all feedback has arrived", lambda: set(box.lines("feedback")) == set(submitted["python"]))
    return sum(counter.total() for counter in submitted.values())


def check(binary: str, released: str, python_sdk: str, level: int) -> None:
    with Cluster(released, HERE, FIRST_PORT) as box:
        if level < PREVIOUS_LEVEL:
            box.unpack()
        for node in box.VOTERS:
            box.start_node(node)
        if level == PREVIOUS_LEVEL:
            box.retry("cluster init")
        require(box.level() == level, f"the cluster starts at level {box.level()}")
        box.start_tasktracker("shell", "shell", "--script-from-payload", "--grace=60s", "--concurrency=4")
        box.spawn("load", sys.executable, HERE / "load.py", PYTHONPATH=python_sdk)
        for version in (binary, released, binary):
            replace_nodes(box, version)
        box.retry("cluster finish-upgrade")
        require(box.level() > PREVIOUS_LEVEL, "finishing the upgrade has not raised the level")
        wait_for_progress(box)
        count = require_each_job_once(box)
        box.require_equal_digests()
    print(f"ok: {count} jobs in a cluster that started at level {level}")


if __name__ == "__main__":
    binary, released, python_sdk = (str(Path(argument).resolve()) for argument in sys.argv[1:])
    for level in (PREVIOUS_LEVEL, STORED_LEVEL):
        check(binary, released, python_sdk, level)
