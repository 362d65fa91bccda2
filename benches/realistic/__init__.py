"""Realistic workloads on new three-node clusters, driven over the HTTP API. `run.py` is the command."""
