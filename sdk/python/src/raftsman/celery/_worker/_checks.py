"""Compares a starting worker with what is known to work. Each message names the alternative."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import celery

from .. import _gates, _internals
from .._apps import broker_url, exchange_problem
from .._broker._fanout import is_shared

_QUEUE_ALTERNATIVES = {
    "x-message-ttl": "use the task option expires",
    "x-max-length": "use the cluster limit group_waiting_max",
    "x-dead-letter-exchange": "failed tasks are in the dead queue of the Raftsman console",
    "x-single-active-consumer": "run one worker for the queue",
}
#: Every node group is replicated, is stored on disk and has priorities.
_SATISFIED_QUEUE_ARGUMENTS = ("x-queue-type", "x-queue-mode", "x-ha-policy", "x-max-priority")
_INSTALL_TESTED = "install Celery {}.{} to {}.{}".format(*_internals.VERSION_MIN, *_internals.TESTED_VERSION_MAX)


def heartbeat_time_limit(app: Any) -> Any:
    """Returns for how many seconds the heartbeat process stands in for a frozen worker, or `None` for no limit."""
    return (app.conf.broker_transport_options or {}).get("heartbeat_time_limit")


def problems(worker: Any) -> Iterator[str]:
    """Describes what keeps the worker from starting."""
    if tuple(celery.VERSION[:2]) < _internals.VERSION_MIN:
        yield f"workers of Celery {celery.__version__} are not supported; {_INSTALL_TESTED}"
    elif missing := list(_internals.missing_worker_parts()):
        yield f"Celery {celery.__version__} lacks {', '.join(missing)}; upgrade raftsman, or {_INSTALL_TESTED}"
    if not _internals.pool_name(worker.pool_cls):
        yield f"the pool {worker.pool_cls.__module__} is not supported; use --pool prefork, or threads for I/O"
    limit = heartbeat_time_limit(worker.app)
    if limit is not None and not (type(limit) in (int, float) and limit > 0):
        yield f"heartbeat_time_limit in broker_transport_options is {limit!r}; use a positive number of seconds, such as 600"
    yield from _gates.task_problems(worker.app)
    for queue in worker.app.amqp.queues.consume_from.values():
        if queue.exchange and (problem := exchange_problem(queue.exchange.name, queue.exchange.type)):
            yield problem


def warnings(worker: Any) -> Iterator[str]:
    """Describes what is untested or has no effect."""
    app = worker.app
    if tuple(celery.VERSION[:2]) > _internals.TESTED_VERSION_MAX:
        yield f"Celery {celery.__version__} has not been tested with this release; upgrade raftsman, or {_INSTALL_TESTED}"
    if _internals.pool_name(worker.pool_cls) != "prefork":
        yield "this pool cannot stop a task that is cancelled or has lost its lease; --pool prefork can"
    if worker.task_events:
        yield "task events are discarded; use the Raftsman console instead of Flower"
    if app.conf.task_send_sent_event:
        yield "task_send_sent_event has no effect, because events are discarded; use the Raftsman console"
    if (app.conf.broker_transport_options or {}).get("queue_order_strategy", "round_robin") != "round_robin":
        yield "queue_order_strategy has no effect, because queues share a worker equally; use task priorities in one queue"
    for name, task in app.tasks.items():
        if not _internals.has_default_strategy(task):
            yield (
                f"task {name} has its own strategy, so its runs are SUCCEEDED once they are acknowledged, even if it fails;"
                " watch the worker's log for its errors, or use an ordinary task"
            )
    for queue in app.amqp.queues.values():
        yield from _queue_warnings(queue, broker_url(app.conf.broker_read_url))
        exchange = queue.exchange
        if exchange and exchange.type == "fanout" and exchange.name != queue.name and exchange.name in app.amqp.queues:
            yield f"workers of queue {queue.name!r} also consume queue {exchange.name!r}; give their exchange another name"


def _queue_warnings(queue: Any, url: str) -> Iterator[str]:
    arguments = {"x-message-ttl": queue.message_ttl, "x-max-length": queue.max_length, **(queue.queue_arguments or {})}
    for name, value in arguments.items():
        if value is not None and name not in _SATISFIED_QUEUE_ARGUMENTS:
            alternative = _QUEUE_ALTERNATIVES.get(name, "remove it, or keep the queue on its old broker")
            yield f"{name} of queue {queue.name!r} has no effect; {alternative}"
    if (queue.max_priority or arguments.get("x-max-priority")) and "priorities=" not in url:
        yield f"queue {queue.name!r} runs priority 0 first; add ?priorities=rabbitmq to the broker URL to run it last"
    if queue.exchange and queue.exchange.type == "fanout" and not (is_shared(queue) or queue.name.startswith("bcast.")):
        yield f"every worker of queue {queue.name!r} runs each of its tasks; to share them, use a Queue without auto_delete"
