#!/usr/bin/env python3
"""Checks that BINARY alone opens a cluster whose nodes were killed at different flush points, and that a new node agrees."""

import json
import sys
from pathlib import Path

from harness import HERE, VOTERS, peer_address, require, sandbox

EXPECTED = json.loads((HERE / "expected.json").read_text())

if __name__ == "__main__":
    with sandbox(str(Path(sys.argv[1]).resolve())) as box:
        box.unpack()
        box.start_nodes(box.binary, *VOTERS)
        require(box.level() == 19, f"the cluster serves at level {box.level()}")
        for leader in VOTERS:
            box.make_leader(leader)
            jobs = box.jobs("shop")
            wrong = {job: jobs.get(job) for job in EXPECTED.keys() | jobs.keys() if EXPECTED.get(job) != jobs.get(job)}
            require(not wrong, f"on {leader}, these jobs differ from expected.json: {wrong}")

        # No node has taken a snapshot, so the new one replays the log from its start.
        box.start_nodes(box.binary, "n4")
        box.retry("cluster", "add", peer_address("n4"))
        box.require_equal_digests(*VOTERS, "n4")

        box.start_worker("shop")
        box.rows("job", "wait", "waiting")
        require(box.lines("ledger") == ["waiting"], f"the waiting job has written {box.lines('ledger')}")
        box.require_equal_digests(*VOTERS, "n4")
    print("ok: three flush points and a new node")
