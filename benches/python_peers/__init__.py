"""Raftsman, Celery, DBOS, Restate and Temporal, each through its own Python SDK. `run.py` is the command."""
