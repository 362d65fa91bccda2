"""Importing this module makes tests/python_kit importable, so that the scripts of this folder run without PYTHONPATH."""

import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2] / "tests"))
