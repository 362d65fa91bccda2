"""The harness of the Python benchmarks: local clusters, child processes, and what they consume. It needs Linux and Python 3.11."""

from pathlib import Path

#: The Python SDK of this checkout.
SDK = Path(__file__).resolve().parents[2] / "sdk/python/src"
