"""The bootsteps that check a worker's settings and attach a `TaskRun` to each of its requests."""

import functools
import logging
import threading
from typing import Any

from amqp.exceptions import RecoverableConnectionError
from celery import Celery, bootsteps, signals
from celery.exceptions import ImproperlyConfigured, WorkerShutdown

from ..._api._operation import get
from ..._api._request import Request
from ..._runtime._lease_process import LeaseProcess
from ...errors import NotAllowed, NotApplied
from .. import _gates, _internals
from .._apps import broker_url, check_settings, is_raftsman_url
from .._body_stores import can_store_bodies
from .._broker._body_cleanup import BodyCleanup
from .._broker._session import QueueSession
from .._broker._transport import Transport
from .._cluster import SCHEME, Cluster, cluster_at
from .._messages import gate_of
from .._options import options_of
from . import _checks, _shared_marks
from ._cancellations import CancellationWatch, register_task
from ._task_run import TaskRun

logger = logging.getLogger("raftsman")


def add_worker_steps(app: Celery) -> None:
    """The steps do nothing unless the worker consumes from Raftsman."""
    app.steps["worker"].add(RaftsmanSettings)
    app.steps["consumer"].add(RaftsmanHooks)


class RaftsmanSettings(bootsteps.Step):
    """Ends the worker with a message if it cannot work, before its pool starts."""

    def __init__(self, worker: Any, **options: Any) -> None:
        super().__init__(worker, **options)
        is_consumer = is_raftsman_url(worker.app.conf.broker_read_url)
        if is_consumer != is_raftsman_url(worker.app.conf.broker_write_url):
            _internals.reply_on_consumed_broker(worker.app)
        if not is_consumer:
            return
        try:
            check_settings(worker.app, cluster_at(broker_url(worker.app.conf.broker_read_url)), _checks.problems(worker))
        except ImproperlyConfigured as error:
            raise SystemExit(str(error)) from None
        for warning in _checks.warnings(worker):
            logger.warning("%s", warning)
        if worker.app.conf.get("worker_disable_prefetch"):
            # A running task keeps its slot, so this multiplier prefetches nothing.
            worker.prefetch_multiplier, worker.app.conf.worker_disable_prefetch = 1, False
        if _has_gates(worker.app):
            worker.prefetch_multiplier = 1  # A gate admits a task at its dispatch, so it must start then.
        register_task(worker.app)
        _shared_marks.open_channel()
        _internals.guard_django_chord_counts()
        _internals.enable_mingle(SCHEME)


class RaftsmanHooks(bootsteps.StartStopStep):
    """Connects the consumer to its transport. Celery starts it again after a reconnect."""

    requires = (_internals.CONNECTION_STEP,)

    def __init__(self, consumer: Any, **options: Any) -> None:
        super().__init__(consumer, **options)
        self._watches: list[CancellationWatch | BodyCleanup] = []
        self._lease_process: LeaseProcess | None = None
        self._process_watch: _internals.ProcessWatch | None = None
        self._consumer, self._options, self._has_met_gate = consumer, options_of(consumer.app), False
        self.enabled = is_raftsman_url(consumer.app.conf.broker_read_url)
        if self.enabled:
            _internals.hook_consumer(
                consumer,
                on_connected=self._on_connected,
                before_ready=self._before_ready,
                on_request=self._on_request,
                # Tasks that wait for an old rate limit would otherwise keep their slots until that limit lets them start.
                on_dropped=lambda message: message.delivery.give_back(),
            )

    def start(self, consumer: Any) -> None:
        """Starts to watch for tasks that are cancelled before a worker has received them, and for unneeded bodies."""
        self._watches = [CancellationWatch(consumer.app, consumer.connection.transport.cluster)]
        if self._options.large_messages and can_store_bodies(consumer.app):
            self._watches.append(BodyCleanup(consumer.app, consumer.connection.transport.cluster))

    def stop(self, consumer: Any) -> None:
        """Returns the prefetched tasks at the start of a shutdown, so that they do not wait for the running ones."""
        for watch in self._watches:
            watch.stop()
        if consumer.connection:
            consumer.connection.transport.give_back(include_started=False)
        _internals.finish_reading_results(consumer)

    def shutdown(self, consumer: Any) -> None:
        """Python waits for the pool's threads even after a cold shutdown, so their tasks keep their executions."""
        self.stop(consumer)
        if _internals.pool_name(type(consumer.pool)) == "thread":
            consumer.pool.stop()
        signals.worker_shutting_down.disconnect(self._on_shutdown_signal, dispatch_uid=id(self))
        if self._lease_process:
            self._lease_process.stop()

    def _on_connected(self, connection: Any) -> None:
        _prepare_transport(self._consumer, connection.transport)
        if self._has_met_gate or _has_gates(self._consumer.app):
            self._has_met_gate = True
            self._watch_processes(connection.transport)

    def _watch_processes(self, transport: Transport) -> None:
        """Tasks that wait for new processes would start together, whatever their gate's rate."""
        if _internals.ProcessWatch.is_supported(self._consumer):
            self._process_watch = self._process_watch or _internals.ProcessWatch(self._consumer)
            self._process_watch.report_to(transport.withhold_slots)

    def _on_request(self, request: _internals.WorkerRequest) -> TaskRun:
        transport = self._consumer.connection.transport
        run = TaskRun(request, transport.inbox, self._options)
        if not self._has_met_gate and self._options.gates is None and gate_of(request.message.headers):
            self._has_met_gate = True
            logger.info("the worker stops prefetching, because task %s has a gate", request)
            _internals.stop_prefetching(self._consumer)
            transport.shed_excess()
            self._watch_processes(transport)
        return run

    def _before_ready(self) -> None:
        transport, pool = self._consumer.connection.transport, _internals.pool_name(type(self._consumer.pool))
        if pool == "solo":
            signals.worker_shutting_down.connect(self._on_shutdown_signal, weak=False, dispatch_uid=id(self))
        if self._lease_process:
            self._lease_process.stop()
        if pool != "prefork":
            time_limit = _checks.heartbeat_time_limit(self._consumer.app)
            self._lease_process = LeaseProcess(transport.cluster.access, transport.identities, time_limit)
        transport.wait_until_connected()

    def _on_shutdown_signal(self, **_: Any) -> None:
        """The solo pool reaches `stop` only after its task. A signal handler must not take the sessions' locks itself."""
        if connection := self._consumer.connection:
            threading.Thread(target=lambda: connection.transport.give_back(include_started=False), daemon=True).start()


def _has_gates(app: Celery) -> bool:
    return bool(options_of(app).gates) or any(map(_gates.has_gate, app.tasks.values()))


def _prepare_transport(consumer: Any, transport: Transport) -> None:
    transport.app, transport.name, transport.on_session_lost = consumer.app, consumer.hostname, _shut_down
    transport.is_starting, transport.prefetch_count = True, functools.partial(_internals.prefetch_count, consumer)
    try:
        _check_access(transport.cluster)
    except NotAllowed as error:
        _exit_with(f"a Celery worker needs a token with the roles tasktracker and submitter: {error}")
    except NotApplied as error:
        raise RecoverableConnectionError(str(error)) from error


def _check_access(cluster: Cluster) -> None:
    """Raises `NotAllowed` if the token can neither read the cluster nor submit."""
    try:
        cluster.call(get("cluster"))
    except NotAllowed:
        cluster.call(Request("POST", "/v1/clients", {"identity": "python-sdk"}))


def _shut_down(session: QueueSession) -> None:
    if session.failure:
        _exit_with(f"cannot consume node group {session.node_group!r}: {session.failure}")
    raise WorkerShutdown(0)


def _exit_with(problem: object) -> None:
    logger.critical("%s", problem)
    raise WorkerShutdown(1)
