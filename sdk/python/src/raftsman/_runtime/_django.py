"""Closes Django's stale database connections around each job, as Django does around each request.

Connections belong to threads, and worker threads are reused, so a dropped connection would otherwise fail every later job.
Nothing here imports Django or has any effect unless the application has configured it.
"""

from __future__ import annotations

import contextlib
import importlib
import logging
import sys
from collections.abc import AsyncIterator
from typing import Any

logger = logging.getLogger("raftsman")

#: One entry for each async job that is running.
_async_jobs: set[object] = set()


def close_stale_connections() -> None:
    """Closes this thread's connections that are broken or older than `CONN_MAX_AGE`."""
    database = _database()
    if database is None:
        return
    try:
        database.close_old_connections()
    except Exception:
        logger.warning("closing stale Django database connections failed", exc_info=True)


@contextlib.asynccontextmanager
async def around_async_job() -> AsyncIterator[None]:
    """Async jobs share one ORM thread, so its connections are closed only if no other job runs, or after a database error."""
    database = _database()
    if database is None:
        yield
        return
    close = importlib.import_module("asgiref.sync").sync_to_async(close_stale_connections)
    job, has_failed = object(), False
    _async_jobs.add(job)
    try:
        if len(_async_jobs) == 1:
            await close()
        yield
    except database.Error:
        has_failed = True
        raise
    finally:
        _async_jobs.remove(job)
        if has_failed or not _async_jobs:
            await close()


def _database() -> Any:
    """The module `django.db`, if the application uses it."""
    database, settings = sys.modules.get("django.db"), getattr(sys.modules.get("django.conf"), "settings", None)
    return database if hasattr(database, "close_old_connections") and getattr(settings, "configured", False) else None
