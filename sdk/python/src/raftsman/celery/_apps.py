"""The installed applications, and the checks of their settings."""

from __future__ import annotations

import weakref
from collections.abc import Iterator

import celery
from celery import Celery
from celery.exceptions import ImproperlyConfigured

from ._cluster import SCHEME

#: The worker hooks depend on the internals of these releases, and the tests run on each.
SUPPORTED_VERSIONS = ((5, 6), (5, 7))

installed_apps: weakref.WeakSet[Celery] = weakref.WeakSet()


def is_raftsman_url(url: object) -> bool:
    """Whether a broker setting selects this transport."""
    return isinstance(url, str) and url.lower().startswith(f"{SCHEME}://")


def app_for(url: str) -> Celery:
    """Returns the application of a connection, which kombu does not pass to its transport."""
    current = celery.current_app._get_current_object()
    candidates = sorted(installed_apps, key=lambda app: app is not current)
    return next((app for app in candidates if url in (app.conf.broker_read_url, app.conf.broker_write_url)), current)


def check_settings(app: Celery) -> None:
    """Raises `ImproperlyConfigured` with every setting that cannot work."""
    if problems := list(_problems(app)):
        raise ImproperlyConfigured("this application cannot use Raftsman:\n" + "\n".join(f"- {text}" for text in problems))


def _problems(app: Celery) -> Iterator[str]:
    if tuple(celery.VERSION[:2]) not in SUPPORTED_VERSIONS:
        versions = " or ".join(f"{major}.{minor}" for major, minor in SUPPORTED_VERSIONS)
        yield f"Celery {celery.__version__} is not supported; install Celery {versions}"
    if str(app.backend_cls or app.conf.result_backend).startswith("rpc"):
        yield "the result backend rpc:// is not supported; use Redis or a database (db+postgresql://...)"
    if app.conf.broker_use_ssl:
        yield "broker_use_ssl is not supported; remove it, and add ?ca_file=FILE or ?tls=require to the broker URL"
    if (app.conf.broker_transport_options or {}).get("global_keyprefix"):
        yield "global_keyprefix is not supported; remove it, and end the broker URL with a prefix such as /shop"


def ignored_settings(app: Celery) -> Iterator[str]:
    """Describes the settings that have no effect, each with its alternative."""
    options = app.conf.broker_transport_options or {}
    if app.conf.task_send_sent_event:
        yield "task_send_sent_event has no effect, because events are discarded; use the Raftsman console"
    if options.get("queue_order_strategy", "round_robin") != "round_robin":
        yield "queue_order_strategy has no effect, because queues share a worker equally; use task priorities in one queue"
    alternatives = {
        "x-message-ttl": "use the task option expires",
        "x-max-length": "use the cluster limit group_waiting_max",
        "x-dead-letter-exchange": "failed tasks are in the dead queue of the Raftsman console",
    }
    for queue in app.amqp.queues.values():
        arguments = {"x-message-ttl": queue.message_ttl, "x-max-length": queue.max_length, **(queue.queue_arguments or {})}
        for name, alternative in alternatives.items():
            if arguments.get(name) is not None:
                yield f"{name} of queue {queue.name!r} has no effect; {alternative}"
        if (queue.max_priority or arguments.get("x-max-priority")) and "priorities=" not in app.conf.broker_read_url:
            yield f"queue {queue.name!r} runs priority 0 first; add ?priorities=rabbitmq to the broker URL to run it last"
