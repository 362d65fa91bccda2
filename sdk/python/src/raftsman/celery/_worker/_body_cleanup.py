"""Deletes the bodies of large messages that no run can need.

Only the cluster knows that. A result can be lost after its task has ended, a failed job can be retried, and a purge or retention
removes jobs without a worker.
"""

from __future__ import annotations

import threading
import time
from typing import Any

from celery import Celery

from ..._support._throttled_log import ThrottledLog
from .._body_stores import body_store
from .._broker._large import reference_of, store_time
from .._cluster import Cluster

_INTERVAL = 10.0
#: After this many seconds, the sender of a body without a job id is assumed to have ended. It allows for wrong clocks.
_SUBMIT_TIME_MAX = 24 * 3600
#: The job ids are part of a URL.
_JOBS_PER_READ = 100


class BodyCleanup:
    """A thread that examines the bodies of the worker's queues."""

    def __init__(self, app: Celery, cluster: Cluster) -> None:
        self._app, self._cluster = app, cluster
        self._stopped, self._log = threading.Event(), ThrottledLog()
        threading.Thread(target=self._run, name="raftsman-body-cleanup", daemon=True).start()

    def stop(self) -> None:
        """The thread ends after its current round."""
        self._stopped.set()

    def _run(self) -> None:
        while not self._stopped.wait(_INTERVAL):
            for queue in list(self._app.amqp.queues.consume_from):
                try:
                    delete_unneeded(self._app, self._cluster, queue)
                except Exception as error:  # Each backend has its own errors.
                    self._log.warn("cannot delete the unneeded bodies of large messages, retrying: %r", error)


def delete_unneeded(app: Celery, cluster: Cluster, queue: str) -> None:
    """Deletes nothing unless the cluster has confirmed it."""
    group = cluster.node_group(queue)
    store = body_store(app, group)
    job_ids = store.jobs()
    recorded = [key for key, job_id in job_ids.items() if job_id]
    for start in range(0, len(recorded), _JOBS_PER_READ):
        keys = recorded[start : start + _JOBS_PER_READ]
        needed = _needed_bodies(cluster, node_group=group, job_ids=[job_ids[key] for key in keys])
        for key in set(keys) - needed.keys():
            store.delete(key)
    for key, job_id in job_ids.items():
        if not job_id and time.time() - store_time(key) > _SUBMIT_TIME_MAX:
            if found := _needed_bodies(cluster, node_group=group, input_contains=key).get(key):
                store.set_job(key, found)
            else:
                store.delete(key)


def _needed_bodies(cluster: Cluster, **filters: Any) -> dict[str, str]:
    """Returns the job id for the key of each."""
    jobs = filter(_may_run, cluster.list_all("jobs", "jobs", **filters))
    return {reference.key: job["job_id"] for job in jobs if (reference := reference_of(job["spec"]))}


def _may_run(job: dict[str, Any]) -> bool:
    """A failed run can be retried again if its retry was cancelled."""
    has_failed = any(int(job.get("counts", {}).get(name, 0)) for name in ("failed", "dead"))
    return job["state"] != "SUCCEEDED" and (job["state"] not in ("CANCELLED", "SKIPPED") or has_failed)
