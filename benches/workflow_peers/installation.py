"""Finds what setup.sh has installed, and explains why a system cannot run. It imports none of the SDKs."""

import sys
from pathlib import Path

from python_harness import peer_servers
from python_harness.peer_servers import PEERS

FOLDER = PEERS / "python"
TEMPORAL = FOLDER / "conda/bin/temporal"
VENV_PYTHON = FOLDER / "venv/bin/python"
#: Raftsman's SDK has no dependencies, so it also runs without the virtual environment.
PYTHON = VENV_PYTHON if VENV_PYTHON.exists() else Path(sys.executable)
RESTATE = next(FOLDER.glob("npm/node_modules/@restatedev/restate-server-*/bin/restate-server"), FOLDER / "npm/restate-server")

#: The Python package and the server of each peer.
REQUIREMENTS: dict[str, tuple[str, str | Path]] = {
    "celery": ("celery", "redis-server"),
    "dbos": ("dbos", "postgres"),
    "restate": ("restate", RESTATE),
    "temporal": ("temporalio", TEMPORAL),
}


def reason_to_skip(system: str) -> str | None:
    if system not in REQUIREMENTS:
        return None
    package, server = REQUIREMENTS[system]
    if not any(FOLDER.glob(f"venv/lib/python*/site-packages/{package}")):
        return f"the Python package {package} is missing; run benches/workflow_peers/setup.sh"
    if isinstance(server, str):
        return peer_servers.reason_to_skip(server)
    return None if server.exists() else f"{server} is missing; run benches/workflow_peers/setup.sh"
