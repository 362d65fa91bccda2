"""Runs the Python program of the manual's workflow guide."""

from __future__ import annotations

import os
import re
import subprocess
import sys
from pathlib import Path

import raftsman
from raftsman.dev import DevCluster

GUIDE = Path(__file__).parents[3] / "docs" / "guides" / "workflows.md"


def test_guide_program_prints_the_total(raftsman_cluster: DevCluster) -> None:
    (program,) = re.findall(r"```python\n(.*?)```", GUIDE.read_text(encoding="utf-8"), re.DOTALL)
    sources = str(Path(raftsman.__file__).parents[1])
    environment = {**os.environ, "RAFTSMAN_ADDR": raftsman_cluster.addresses, "PYTHONPATH": sources}
    command = [sys.executable, "-c", program]
    finished = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=90, check=False)
    assert finished.stdout == "600\n", finished.stderr
