"""Applies an application's schedules as a job set, and keeps `celery beat` from sending them too."""

from __future__ import annotations

import logging
from typing import Any, NamedTuple

from celery import Celery

from ..._api._operation import post
from ...errors import RaftsmanError
from .._apps import is_raftsman_url
from .._cluster import Cluster, cluster_at, fit_name
from ._entries import NotExpressible, definition

logger = logging.getLogger("raftsman")

_REASON = "celery raftsman sync"
INVALID, SKIPPED = "invalid", "skipped"


class Change(NamedTuple):
    """What a sync does with one entry."""

    outcome: str
    name: str
    detail: str = ""


def job_set_name(app: Celery, cluster: Cluster) -> str:
    """Applications with different names or prefixes leave each other's schedules alone."""
    return fit_name(f"{cluster.prefix}celery.{app.main or 'app'}")


def sync(app: Celery, cluster: Cluster, entries: dict[str, dict[str, Any]], *, dry_run: bool) -> list[Change]:
    """If an entry is invalid, it changes nothing, and returns only the invalid entries."""
    jobs, changes, job_set = {}, [], job_set_name(app, cluster)
    for name, entry in entries.items():
        try:
            jobs[name] = definition(app, cluster, str(name), entry)
        except NotExpressible as error:
            changes.append(Change(SKIPPED, name, str(error)))
        except ValueError as error:
            changes.append(Change(INVALID, name, str(error)))
    wanted = [{"node_group": job["node_group"], "task_id": job["task_id"]} for job in jobs.values()]
    obsolete = [task for task in _members(app, cluster) if task not in wanted]
    if jobs:
        body = {"jobs": [{"job": job} for job in jobs.values()], "dry_run": dry_run or bool(_invalid(changes)), "reason": _REASON}
        results = cluster.call(post("job-sets", job_set, "apply", body=body))["results"]
        changes[:0] = [_change(app, name, job, result) for (name, job), result in zip(jobs.items(), results)]
    if invalid := _invalid(changes):
        return invalid
    if obsolete and not dry_run:
        cluster.call(post("job-sets", job_set, "prune", body={"tasks": obsolete, "reason": _REASON}))
    return changes + [
        Change("pruned", task["task_id"], f"in {task['node_group']}; its due runs still start") for task in obsolete
    ]


def skip_synced_entries(sender: Any, **_: Any) -> None:
    """Handles `beat_init`. Beat asks the cluster whenever an entry is due, so a sync takes effect without a restart."""
    app, send = sender.app, sender.scheduler.apply_entry
    if not is_raftsman_url(app.conf.broker_write_url):
        return

    def apply_entry(entry: Any, *arguments: Any, **options: Any) -> None:
        try:
            synced = [task["task_id"] for task in _members(app, cluster_at(app.conf.broker_write_url))]
        except RaftsmanError as error:
            logger.error("cannot send the due entry %s: %s", entry.name, error)
            return
        if fit_name(str(entry.name)) not in synced:
            send(entry, *arguments, **options)

    sender.scheduler.apply_entry = apply_entry


def _members(app: Celery, cluster: Cluster) -> list[dict[str, str]]:
    return [member["task"] for member in cluster.list_all("members", "job-sets", job_set_name(app, cluster))]


def _invalid(changes: list[Change]) -> list[Change]:
    return [change for change in changes if change.outcome == INVALID]


def _change(app: Celery, name: str, job: dict[str, Any], result: dict[str, Any]) -> Change:
    if result["outcome"] == "REFUSED":
        return Change(INVALID, name, result["refusal"]["message"])
    if result["outcome"] == "ENDED":
        return Change(
            "ended", name, f"it was cancelled; to start it again, run `raftsman job delete {result['job_id']}` and sync"
        )
    schedule = " ".join(job["cron"].values()) if "cron" in job else f"every {job['repeat']['interval']}"
    notes = [f"{schedule} in {job['node_group']}", *result.get("warnings", [])]
    if "repeat" in job:
        notes.append("unlike with beat, the first run is due at once, because the interval is not in whole seconds")
    if result.get("suspended"):
        notes.append("it is suspended")
    if job["kind"] not in map(fit_name, app.tasks):
        notes.append(f"this application has no task {job['kind']}")
    return Change(result["outcome"].lower(), name, "; ".join(notes))
