"""Removes the tasks that wait in a queue, including the occurrences that its schedules have queued."""

import contextlib
import itertools
import logging
from collections.abc import Iterator
from typing import Any

from celery import Celery
from kombu.exceptions import OperationalError

from ..._api._operation import post
from ..._api._request import Request
from ...errors import RaftsmanError, Rejected
from .._body_stores import can_store_bodies
from .._cluster import Cluster, chunks, describe
from .._options import options_of
from ._body_cleanup import delete_unneeded

logger = logging.getLogger("raftsman")

_REASON = "celery purge"
#: The cluster ends a suspension after this time, in case the purge is killed before it resumes the schedule.
_SUSPENSION_MAX = "30s"


def purge(app: Celery, cluster: Cluster, queue: str) -> int:
    """Returns the number of removed tasks. The schedules stay."""
    group, selected = cluster.node_group(queue), set[str]()
    count = _delete_tasks(cluster, group, selected) + _end_occurrences(cluster, group)
    try:
        if selected and options_of(app).large_messages and can_store_bodies(app):
            delete_unneeded(app, cluster, group, selected)
    except Exception as error:  # On other brokers, a purge needs no result backend.
        logger.warning("the bodies of large messages may stay in the result backend after the purge: %r", error)
    return count


def _delete_tasks(cluster: Cluster, group: str, selected: set[str]) -> int:
    deleted = 0
    for job_type in ("REAL_TIME", "TRIGGER_TIME"):
        selection: dict[str, Any] = {"more": True}
        while selection.get("more"):
            selection = _select(cluster, node_group=group, job_type=job_type, states=["WAITING", "READY", "SUSPENDED"])
            deleted += _act(cluster, "DELETE", selection["ids"])
            selected.update(selection["ids"])
    return deleted


def _end_occurrences(cluster: Cluster, group: str) -> int:
    ended = 0
    for job_type in ("CRON", "REPEAT"):
        selection: dict[str, Any] = {"more": True}
        while selection.get("more"):
            selection = _select(cluster, node_group=group, job_type=job_type, queue="READY")
            backlogs = itertools.groupby(sorted(selection["ids"]), lambda run_id: run_id.partition("/")[0])
            count = sum(_end_backlog(cluster, job_id, set(run_ids)) for job_id, run_ids in backlogs)
            ended += count
            if not count:
                break
    return ended


def _end_backlog(cluster: Cluster, job_id: str, queued: set[str]) -> int:
    """Only a suspension ends the ready runs of a schedule. It holds those that a task has requeued, so they are terminated."""
    oldest = min(map(_run_number, queued))
    with _suspension(cluster, job_id):
        newest_first = cluster.list_all("runs", "jobs", job_id, "runs", newest_first="true")
        runs = list(itertools.takewhile(lambda run: _run_number(run["run_id"]) >= oldest, newest_first))
        held = _act(cluster, "TERMINATE", [run["run_id"] for run in runs if run["state"] == "SUSPENDED"])
    # A run that a worker has given back ends as FAILED.
    return held + sum(
        run.get("skip_reason") == "SUSPENDED" or (run["state"] == "FAILED" and run["run_id"] in queued) for run in runs
    )


@contextlib.contextmanager
def _suspension(cluster: Cluster, job_id: str) -> Iterator[None]:
    """A schedule that was already suspended stays so."""
    outcome = None
    try:
        body = {"reason": _REASON, "end": {"after": _SUSPENSION_MAX}}
        outcome = cluster.call(post("jobs", job_id, "suspend", body=body))["outcome"]
        yield
    except Rejected:
        outcome = outcome or "REJECTED"
        raise
    finally:
        if outcome in (None, "SUSPENDED"):
            _resume(cluster, job_id)


def _resume(cluster: Cluster, job_id: str) -> None:
    try:
        cluster.call(post("jobs", job_id, "resume", body={"reason": _REASON}))
    except RaftsmanError as error:
        problem = f"the purge could not resume schedule {job_id}, which may stay suspended for {_SUSPENSION_MAX}"
        raise OperationalError(f"{problem}: {describe(error)}") from error


def _select(cluster: Cluster, **filters: Any) -> dict[str, Any]:
    return cluster.call(Request("POST", "/v1/jobs/select", {**filters, "top_level_only": True}))


def _act(cluster: Cluster, act: str, ids: list[str]) -> int:
    bodies = ({"act": act, "ids": chunk, "reason": _REASON} for chunk in chunks(ids))
    return sum(int(cluster.call(post("jobs", "bulk", body=body)).get("done", 0)) for body in bodies)


def _run_number(run_id: str) -> int:
    return int(run_id.partition("/")[2])
