"""Whether the program takes what containers give it, settings and flags: `settings.py RAFTSMAN < JSON`, of Compose or of Kubernetes."""

import json
import sys

from python_kit import CommandError, run


def environments(found):
    """Each environment with settings, wherever it stands."""
    if isinstance(found, list):
        for inside in found:
            yield from environments(inside)
    if isinstance(found, dict):
        variables = found.get("environment") or {each["name"]: each.get("value", "") for each in found.get("env") or []}
        if any("__" in name for name in variables):
            yield variables
        for inside in found.values():
            yield from environments(inside)


def tasktrackers(found):
    """The words after `raftsman` of each TaskTracker, wherever they stand."""
    if isinstance(found, list):
        if found[:2] == ["tasktracker", "run"]:
            yield found
        for inside in found:
            yield from tasktrackers(inside)
    if isinstance(found, dict):
        for inside in found.values():
            yield from tasktrackers(inside)


def main(raftsman):
    """Fails with what the program says of the first that is wrong."""
    found = json.load(sys.stdin)
    checked = 0
    for variables in environments(found):
        filled = {name: value.replace("$(POD_NAME)", "raftsman-0") for name, value in variables.items()}
        # The certificates are mounted only in the container.
        try:
            run(raftsman, "config", "validate", "--skip-tls-files", env=filled)
        except CommandError as error:
            sys.exit(f"{json.dumps(filled, indent=1)}\n{error}")
        checked += 1
    if checked == 0:
        sys.exit("no container has settings")
    started = list(tasktrackers(found))
    for words in started:
        # Help is given only after flags that there are.
        run(raftsman, *words, "--help")
    if not started and "--no-tasktracker" not in sys.argv:
        sys.exit("no container is a TaskTracker")


if __name__ == "__main__":
    main(sys.argv[1])
