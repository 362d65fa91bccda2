"""Publishes, revokes, counts and purges the jobs of queues.

A retry has the Celery id of a task that is still running. A job's task id is therefore the first of `ID`, `ID~1`, `ID~2` and
so on that no active job has, and a revoke looks these up.
"""

from __future__ import annotations

import contextlib
import contextvars
from collections.abc import Iterable, Iterator
from typing import Any

from celery import Celery
from kombu.utils import json

from ..._api._operation import get, post
from ..._api._request import Request
from ..._support._ids import new_id
from .._cluster import NAME_BYTES_MAX, Cluster, fit_name
from .._messages import HEADERS, Message, to_job

#: The reason of a cancellation that leaves a running task to Celery, which stops it only with `terminate=True`.
REVOKE_REASON = "revoked through Celery"
_SUFFIXES_MAX = 32
#: Retention may have removed an earlier job, so a revoke searches until this many task ids in a row are unknown.
_GAP_MAX = 3
_BULK_MAX = 1000

_watched: contextvars.ContextVar[tuple[str, list[str]] | None] = contextvars.ContextVar("raftsman_successors", default=None)


def publish(cluster: Cluster, queue: str, message: Message, **fields: Any) -> None:
    """Returns once the job is committed. `fields` are further fields of the job."""
    job, celery_id = {**to_job(cluster, queue, message), **fields}, str(message["headers"].get("id") or new_id())
    for task_id in _task_ids(celery_id):
        response = cluster.submit({**job, "task_id": task_id})
        if response["outcome"] == "ACCEPTED":
            break
    else:
        response = cluster.submit({**job, "task_id": new_id()})
    if (watched := _watched.get()) and watched[0] == celery_id:
        watched[1].append(response["job_id"])


@contextlib.contextmanager
def record_successors(celery_id: str, job_ids: list[str]) -> Iterator[None]:
    """Appends the jobs that this thread publishes with the same Celery id, which are retries and replacements."""
    token = _watched.set((str(celery_id), job_ids))
    try:
        yield
    finally:
        _watched.reset(token)


def revoke(app: Celery, cluster: Cluster, celery_ids: Iterable[str]) -> None:
    """Cancels the jobs of tasks, and stores REVOKED for those that were waiting. A worker notifies their chords later."""
    groups = list(_groups_with_active_jobs(cluster))
    for celery_id in celery_ids:
        for job in (job for group in groups for job in _active_jobs(cluster, group, str(celery_id))):
            if cancel(cluster, job["job_id"]) == "CANCELLED":
                task = app.tasks.get(json.loads(job["spec"]["params"][HEADERS]).get("task"))
                (task or app).backend.mark_as_revoked(celery_id, "revoked")


def cancel(cluster: Cluster, job_id: str) -> str:
    """Cancels a job without stopping its task, and returns the API's outcome."""
    return str(cluster.call(post("jobs", job_id, "cancel", body={"reason": REVOKE_REASON}))["outcome"])


def size(cluster: Cluster, queue: str) -> int:
    """Returns the number of tasks that are due and wait for a worker."""
    return _count(cluster.call(get("jobs", "counts", node_group=cluster.node_group(queue)))["total"], "ready")


def purge(cluster: Cluster, queue: str) -> int:
    """Deletes the ready, delayed and suspended tasks, but no schedules, and returns their number."""
    deleted = 0
    for job_type in ("REAL_TIME", "TRIGGER_TIME"):
        filters = {"node_group": cluster.node_group(queue), "job_type": job_type, "states": ["WAITING", "READY", "SUSPENDED"]}
        selection: dict[str, Any] = {"more": True}
        while selection.get("more"):
            selection = cluster.call(Request("POST", "/v1/jobs/select", {**filters, "top_level_only": True}))
            for start in range(0, len(selection["ids"]), _BULK_MAX):
                body = {"act": "DELETE", "ids": selection["ids"][start : start + _BULK_MAX], "reason": "celery purge"}
                deleted += _count(cluster.call(post("jobs", "bulk", body=body)), "done")
    return deleted


def _groups_with_active_jobs(cluster: Cluster) -> Iterator[str]:
    """A Celery id does not name its queue. A scoped token must ask for each of its node groups."""
    for name in cluster.call(get("access", "caller")).get("node_groups") or [None]:
        for group in cluster.call(get("groups", node_group=name)).get("node_groups", []):
            if group["name"].startswith(cluster.prefix) and _count(group["counts"], "waiting", "ready", "executing", "suspended"):
                yield group["name"]


def _active_jobs(cluster: Cluster, group: str, celery_id: str) -> Iterator[dict[str, Any]]:
    gap = 0
    for task_id in _task_ids(celery_id):
        job = cluster.find_job(group, task_id)
        gap = 0 if job else gap + 1
        if gap == _GAP_MAX:
            return
        # A schedule or a job of another application may have the same task id.
        if job and not job.get("end_time") and _celery_id(job) == celery_id:
            yield job


def _celery_id(job: dict[str, Any]) -> str:
    return str(json.loads(job["spec"].get("params", {}).get(HEADERS, "{}")).get("id"))


def _task_ids(celery_id: str) -> Iterator[str]:
    yield fit_name(celery_id)
    for number in range(1, _SUFFIXES_MAX):
        yield f"{fit_name(celery_id, NAME_BYTES_MAX - 3)}~{number}"


def _count(counters: dict[str, Any], *names: str) -> int:
    return sum(int(counters.get(name, 0)) for name in names)
