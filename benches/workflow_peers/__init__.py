"""The comparison of workflows with Celery, DBOS, Restate and Temporal, each through its Python SDK."""
