"""The bootsteps that check a worker's settings and attach a `TaskRun` to each of its requests."""

from __future__ import annotations

import functools
import logging
from typing import Any, Callable

from amqp.exceptions import RecoverableConnectionError
from celery import Celery, bootsteps
from celery.concurrency import prefork, solo, thread
from celery.exceptions import ImproperlyConfigured, WorkerShutdown
from celery.utils.imports import symbol_by_name
from celery.worker import state
from celery.worker.consumer import Mingle

from ..._api._levels import CHECKPOINTS_LEVEL, level_error, read_level
from ..._api._operation import perform
from ...errors import NotAllowed, NotApplied
from .._apps import check_settings, ignored_settings, is_raftsman_url
from .._broker._session import QueueSession
from .._broker._transport import Transport
from .._cluster import SCHEME
from ._cancellations import CancellationWatch, register_task
from ._task_run import TaskRun

logger = logging.getLogger("raftsman")

_DEFAULT_STRATEGY = "celery.worker.strategy:default"


def add_worker_steps(app: Celery) -> None:
    """The steps do nothing unless the worker consumes from Raftsman."""
    app.steps["worker"].add(RaftsmanSettings)
    app.steps["consumer"].add(RaftsmanHooks)
    # A new worker then learns from the others which unpublished tasks are revoked.
    Mingle.compatible_transports.add(SCHEME)


class RaftsmanSettings(bootsteps.Step):
    """Ends the worker with a message if it cannot work, before its pool starts."""

    def __init__(self, worker: Any, **options: Any) -> None:
        super().__init__(worker, **options)
        is_consumer = is_raftsman_url(worker.app.conf.broker_read_url)
        if is_consumer != is_raftsman_url(worker.app.conf.broker_write_url):
            worker.app.control.mailbox.producer_pool = None  # During a migration, a reply must go to the broker of its command.
        if not is_consumer:
            return
        try:
            check_settings(worker.app)
        except ImproperlyConfigured as error:
            raise SystemExit(str(error)) from None
        pool = worker.pool_cls
        if not issubclass(pool, (prefork.TaskPool, thread.TaskPool, solo.TaskPool)):
            raise SystemExit(f"Raftsman does not support the pool {pool.__module__}; use --pool prefork, or threads for I/O")
        warnings = list(ignored_settings(worker.app))
        if not issubclass(pool, prefork.TaskPool):
            warnings.append("this pool cannot stop a task that is cancelled or has lost its lease; --pool prefork can")
        if worker.task_events:
            warnings.append("task events are discarded; use the Raftsman console instead of Flower")
        for warning in warnings:
            logger.warning("%s", warning)
        if worker.app.conf.worker_disable_prefetch:
            # A running task keeps its slot, so this multiplier prefetches nothing.
            worker.prefetch_multiplier, worker.app.conf.worker_disable_prefetch = 1, False
        register_task(worker.app)


class RaftsmanHooks(bootsteps.StartStopStep):
    """Connects the consumer to its transport. Celery starts it again after a reconnect."""

    requires = ("celery.worker.consumer.connection:Connection",)

    def __init__(self, consumer: Any, **options: Any) -> None:
        super().__init__(consumer, **options)
        self._watch: CancellationWatch | None = None
        self.enabled = is_raftsman_url(consumer.app.conf.broker_read_url)
        if self.enabled:
            consumer.connect = functools.partial(_connect, consumer, consumer.connect)
            consumer.update_strategies = functools.partial(_update_strategies, consumer, consumer.update_strategies)
            consumer.reset_rate_limits = functools.partial(_reset_rate_limits, consumer, consumer.reset_rate_limits)

    def start(self, consumer: Any) -> None:
        """Starts to watch for tasks that are cancelled before a worker has received them."""
        self._watch = CancellationWatch(consumer.app, consumer.connection.transport.cluster)

    def stop(self, consumer: Any) -> None:
        """Returns the prefetched tasks at the start of a shutdown, so that they do not wait for the running ones."""
        if self._watch:
            self._watch.stop()
        if consumer.connection:
            consumer.connection.transport.give_back(include_started=False)

    shutdown = stop


def _connect(consumer: Any, connect: Callable[[], Any]) -> Any:
    connection = connect()
    transport: Transport = connection.transport
    transport.name, transport.on_session_lost = consumer.hostname, _shut_down
    # Unlike the channel's count, this one does not rise for each task with an ETA.
    transport.prefetch_count = lambda: consumer.initial_prefetch_count
    try:
        if perform(read_level(), transport.cluster.call) < CHECKPOINTS_LEVEL:
            _exit_with(level_error("Celery workers"))
    except NotAllowed as error:
        _exit_with(f"a Celery worker needs a token with the roles tasktracker and submitter: {error}")
    except NotApplied as error:
        raise RecoverableConnectionError(str(error)) from error
    return connection


def _shut_down(session: QueueSession) -> None:
    if session.failure:
        _exit_with(f"cannot consume node group {session.node_group!r}: {session.failure}")
    raise WorkerShutdown(0)


def _exit_with(problem: object) -> None:
    logger.critical("%s", problem)
    raise WorkerShutdown(1)


def _reset_rate_limits(consumer: Any, reset: Callable[[], None]) -> None:
    """Tasks that wait for an old limit would otherwise keep their slots until that limit lets them start."""
    for bucket in filter(None, consumer.task_buckets.values()):
        for request, _ in bucket.contents:
            request.message.delivery.give_back()
        bucket.clear_pending()
    reset()


def _update_strategies(consumer: Any, update: Callable[[], None]) -> None:
    """Celery builds a request class for each task here, from the task's `Request` and the pool's `apply_async`.

    A task with its own strategy, such as one that runs batches, ends its executions by acknowledging the messages.
    """
    pool, default = consumer.pool, symbol_by_name(_DEFAULT_STRATEGY)
    originals = {task: task.Request for task in consumer.app.tasks.values() if symbol_by_name(task.Strategy) is default}
    pool.apply_async = functools.partial(_apply_async, pool.apply_async)
    for task, base in originals.items():
        task.Request = _with_hooks(symbol_by_name(base), consumer)
    try:
        update()
    finally:
        del pool.apply_async
        for task, base in originals.items():
            task.Request = base


def _apply_async(apply_async: Callable[..., Any], *arguments: Any, **options: Any) -> Any:
    run = getattr(getattr(options.get("callback"), "__self__", None), "raftsman_run", None)
    return run.start(apply_async, *arguments, **options) if run else apply_async(*arguments, **options)


def _with_hooks(base: Any, consumer: Any) -> type:
    inbox = consumer.connection.transport.inbox

    class Request(base):
        def __init__(self, message: Any, *arguments: Any, **options: Any) -> None:
            super().__init__(message, *arguments, **options)
            self.raftsman_run = TaskRun(self, inbox, consumer.pool)
            if not message.delivery.is_template and not message.delivery.run_id.endswith("/0"):
                state.revoked.discard(self.id)  # An operator has retried the job.

        def revoked(self) -> bool:
            # Another worker may have a task that was given back, so it must not expire here. `TaskRun.start` drops it.
            return not self.message.delivery.has_ended and bool(super().revoked())

        def reject(self, requeue: bool = False) -> None:
            if not self.acknowledged:
                self.raftsman_run.on_rejected(requeue)
            super().reject(requeue)

        def _announce_revoked(self, reason: str, *arguments: Any) -> None:
            try:
                super()._announce_revoked(reason, *arguments)
            finally:
                self.raftsman_run.on_revoked(reason)

    return Request
