"""Finds what setup.sh has installed, and explains why a system cannot run. It imports none of the SDKs."""

import os
import sys
from pathlib import Path
from typing import Any

from python_kit import run

PEERS = Path(os.environ.get("RAFTSMAN_PEERS") or Path.home() / ".cache/raftsman/peers").resolve()
FOLDER = PEERS / "python"
CONDA = FOLDER / "conda/bin"
VENV_PYTHON = FOLDER / "venv/bin/python"
#: Raftsman's SDK has no dependencies, so it also runs without the virtual environment.
PYTHON = VENV_PYTHON if VENV_PYTHON.exists() else Path(sys.executable)
RESTATE = next(FOLDER.glob("npm/node_modules/@restatedev/restate-server-*/bin/restate-server"), FOLDER / "npm/restate-server")

#: PostgreSQL refuses to run as root, so root starts it as this unprivileged user.
POSTGRES_UID = 65534
AS_POSTGRES_USER: dict[str, Any] = {"user": POSTGRES_UID, "group": POSTGRES_UID, "extra_groups": []} if os.geteuid() == 0 else {}

#: The Python package and the server of each peer.
REQUIREMENTS = {
    "celery": ("celery", CONDA / "redis-server"),
    "dbos": ("dbos", CONDA / "postgres"),
    "restate": ("restate", RESTATE),
    "temporal": ("temporalio", CONDA / "temporal"),
}


def reason_to_skip(system: str) -> str | None:
    if system not in REQUIREMENTS:
        return None
    package, server = REQUIREMENTS[system]
    if not server.exists():
        return f"{server} is missing; run benches/python_peers/setup.sh"
    if not any(FOLDER.glob(f"venv/lib/python*/site-packages/{package}")):
        return f"the Python package {package} is missing; run benches/python_peers/setup.sh"
    if system == "dbos":
        try:
            run(server, "--version", cwd=FOLDER, **AS_POSTGRES_USER)
        except PermissionError:
            return f"PostgreSQL's user cannot run {server}; install into a RAFTSMAN_PEERS that all users can read"
    return None
