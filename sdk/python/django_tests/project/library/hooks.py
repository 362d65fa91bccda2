"""Process hooks, which record their calls in the file that HOOK_LOG names."""

import os
from pathlib import Path


def record(event):
    with Path(os.environ.get("HOOK_LOG", os.devnull)).open("a") as file:
        file.write(f"{event} in a child of {os.getppid()}\n")


def start():
    record("start")


def stop():
    record("stop")


failures = []


def on_failure(failure):
    failures.append(failure)
