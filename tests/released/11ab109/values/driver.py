"""Runs the typed jobs of the conformance driver with the released SDK, one command at a time."""

import json
import sys

import conformance_values
from raftsman import JobClient, TaskTracker


def emit(**fields: object) -> None:
    print(json.dumps(fields) + "\n", end="", flush=True)


client = JobClient()
for line in map(json.loads, sys.stdin):
    if line["do"] == "tasktracker":
        tracker = TaskTracker(line["node_group"])
        conformance_values.register(tracker, emit)
        tracker.start()
    else:
        emit(answer=line["call"], **getattr(conformance_values, line["do"])(client, line))
