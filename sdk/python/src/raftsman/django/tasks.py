"""A backend for Django's Tasks API.

TASKS = {"default": {"BACKEND": "raftsman.django.tasks.RaftsmanBackend"}}
"""

from __future__ import annotations

import json
import re
import uuid
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from django.conf import settings
from django.core import checks
from django.core.exceptions import ImproperlyConfigured
from django.utils import timezone

from .._runtime._job_function import RetryOn, check_retry_on
from .._support import _guesses
from .._support._ids import new_uuid
from ..errors import NotFound
from ..options import Job, JobOptions, check_option_names
from ._project import get_client
from ._settings import unknown_keys
from ._submit import insert_outbox_row
from ._task_jobs import TaskCall, declared_tasks, job_options_of, kind_of, node_group_of
from ._task_results import result_of_job, result_of_spec
from ._tasks_api import BaseTaskBackend, base, exceptions, normalize_json, signals

if TYPE_CHECKING:
    _Task = base.Task[..., Any]
else:
    _Task = base.Task

#: The job priority of Django's default priority, 0. Django runs larger numbers first, and Raftsman smaller ones.
_PRIORITY_OFFSET = 100
#: A result id is the job's task id: a UUID, and the queue's name, which locates the job. Django allows 63 characters.
_RESULT_ID = re.compile(r"([0-9a-f]{32})\.([!-~]{1,30})")
#: The job options that the Tasks API controls, or that would turn a call into something other than one run.
_RESERVED_OPTIONS = ("task_id", "node_group", "priority", "at", "delay", "cron", "every", "debounce", "steps", "content_type")


@dataclass(frozen=True)
class RaftsmanTask(_Task):
    """A task with job options and exceptions to retry: `@task(job_options={"max_retries": 3}, retry_on=[OSError])`."""

    job_options: JobOptions = field(default_factory=JobOptions, compare=False, repr=False)
    retry_on: RetryOn | None = field(default=None, compare=False, repr=False)


class RaftsmanBackend(BaseTaskBackend):
    """Enqueues tasks as jobs, which `manage.py raftsman_worker` runs.

    OPTIONS may have JOB_OPTIONS, the default job options of all tasks, and OUTBOX_DATABASE, the alias of a database. With the
    latter, `enqueue` writes to that database's outbox as part of the current transaction.
    """

    task_class = RaftsmanTask
    supports_defer = True
    supports_priority = True
    supports_async_task = True
    supports_get_result = True
    #: Lets the worker recognize this backend without importing the Tasks API.
    runs_on_raftsman = True

    def validate_task(self, task: base.Task[..., Any]) -> None:
        """Django calls this for every task that it creates, so it also records the declared tasks."""
        super().validate_task(task)
        if not _RESULT_ID.fullmatch(f"{uuid.UUID(int=0).hex}.{task.queue_name}"):
            raise ValueError(f"invalid queue name {task.queue_name!r}; use 1 to 30 ASCII characters without spaces")
        options = getattr(task, "job_options", {})
        check_option_names(options, JobOptions, "job")
        if reserved := [name for name in options if name in _RESERVED_OPTIONS]:
            raise TypeError(f"task {task.module_path} cannot have the job option {reserved[0]!r}; remove it from job_options")
        check_retry_on(getattr(task, "retry_on", None))
        declared_tasks.setdefault(kind_of(task), task)

    def enqueue(self, task: base.Task[..., Any], args: Any, kwargs: Any) -> Any:
        """Submits the task or writes it to the outbox, and returns its `TaskResult`."""
        self.validate_task(task)
        if errors := self.check():
            raise ImproperlyConfigured(" ".join(f"{error.msg} {error.hint}" for error in errors))
        key = new_uuid()
        args, kwargs = normalize_json(args), normalize_json(kwargs)
        call = TaskCall(args, kwargs, task.queue_name, task.priority, task.run_after, timezone.now())
        result = call.ready_result(task, f"{key.hex}.{task.queue_name}")
        options = job_options_of(task, self)
        options["task_id"], options["node_group"] = result.id, node_group_of(task.queue_name)
        options["priority"] = _PRIORITY_OFFSET - int(task.priority)
        if task.run_after:
            options["at"] = task.run_after
        if database := self.options.get("OUTBOX_DATABASE"):
            insert_outbox_row(key, Job(kind_of(task), call, **options), database)
        else:
            get_client().submit(kind_of(task), call, **options)
        signals.task_enqueued.send(type(self), task_result=result)
        return result

    def get_result(self, result_id: str) -> base.TaskResult[..., Any]:
        """Reads the result from the outbox or the cluster."""
        match = _RESULT_ID.fullmatch(str(result_id))
        if not match:
            raise exceptions.TaskResultDoesNotExist(f"invalid result id {result_id!r}; use the id of a TaskResult")
        # The relay deletes a row after the submit, so reading the outbox first cannot miss a job that is moving.
        waiting = self._outbox_body(uuid.UUID(match[1]))
        if waiting:
            return result_of_spec(json.loads(waiting), result_id, self.alias)
        try:
            job = get_client().task(result_id, node_group_of(match[2])).info()
        except NotFound as error:
            raise exceptions.TaskResultDoesNotExist(f"there is no result {result_id}: {error}") from None
        return result_of_job(job.all, result_id, self.alias)

    def check(self, **_: Any) -> list[checks.CheckMessage]:
        """The system check of the backend's OPTIONS."""
        subject = f"TASKS[{self.alias!r}]['OPTIONS']"
        errors = list(unknown_keys(subject, self.options, ("JOB_OPTIONS", "OUTBOX_DATABASE")))
        job_options = self.options.get("JOB_OPTIONS", {})
        if isinstance(job_options, Mapping):
            allowed = JobOptions.__annotations__.keys() - _RESERVED_OPTIONS
            errors += unknown_keys(f"{subject}['JOB_OPTIONS']", job_options, allowed, _guesses.JOB)
        else:
            errors.append(checks.Error(f"{subject}['JOB_OPTIONS'] has an invalid value.", "Use a dict.", id="raftsman.E002"))
        database = self.options.get("OUTBOX_DATABASE")
        if database is not None and database not in list(settings.DATABASES):
            text = f"{subject}['OUTBOX_DATABASE'] is the unknown database {database!r}."
            errors.append(checks.Error(text, f"Use one of {list(settings.DATABASES)}.", id="raftsman.E003"))
        return errors

    def _outbox_body(self, key: uuid.UUID) -> str | None:
        from .models import OutboxJob  # noqa: PLC0415 (a task may be declared before the models are loaded)

        database = self.options.get("OUTBOX_DATABASE")
        row = OutboxJob.objects.using(database).filter(id=key).first() if database else None
        return row.body if row else None
