"""Every use of a private or undocumented part of Celery. Review this file for each new minor release.

It adapts Celery's objects to plain callbacks, and knows nothing about the cluster. A process that only sends tasks uses only the
first section.
"""

import contextlib
import functools
import inspect
import re
import selectors
import sys
import threading
import time
import types
import weakref
from collections.abc import Callable, Iterator
from typing import Any, Protocol

import celery
import kombu
from billiard.einfo import ExceptionInfo, ExceptionWithTraceback
from celery import Celery, Task
from celery._state import _on_app_finalizers, _task_stack
from celery.app.task import Context
from celery.backends.base import Backend, DisabledBackend
from celery.beat import ScheduleEntry, Scheduler
from celery.exceptions import WorkerTerminate
from celery.local import maybe_evaluate
from celery.utils.collections import LimitedSet
from celery.utils.imports import load_extension_class_names, symbol_by_name
from celery.utils.serialization import get_pickled_exception
from celery.utils.time import maybe_iso8601, maybe_make_aware
from celery.worker import control, state
from kombu.transport import TRANSPORT_ALIASES

#: The tests run on the first and the last minor release of this range.
VERSION_MIN, TESTED_VERSION_MAX = (5, 3), (5, 7)
CONNECTION_STEP = "celery.worker.consumer.connection:Connection"

_HOOKED_METHODS = {
    "celery.worker.consumer:Consumer": ("connect", "on_ready", "update_strategies", "reset_rate_limits"),
    "celery.worker.request:Request": ("revoked", "reject", "on_timeout", "_announce_revoked", "_context", "_payload"),
}
_BACKEND_KINDS = {
    "celery.backends.redis.RedisBackend": "redis",
    "celery.backends.filesystem.FilesystemBackend": "file",
    "django_celery_results.backends.database.DatabaseBackend": "django-db",
}
#: For how many seconds a shutdown waits for the next part of a result. Its process may have died.
_RESULT_PART_WAIT = 10.0
#: How often, in seconds, the pool checks whether a used process has exited.
_EXIT_CHECK_PERIOD = 0.05
#: For how many seconds a process's last result waits for the news that its slot is gone. The result would attract another task.
_RESULT_DELAY = 0.02
_UNSENT_BODY = "Callback error: "
_TRACER_FRAME = re.compile(r'^  File ".*(?:/celery/app/trace|/raftsman/celery/_internals)\.py".*\n(?:    .*\n)*', re.MULTILINE)
_RETRY_ARGUMENTS = re.compile(r"(Can't retry .+?\]) args:.*")
#: The text of pydantic's error, from its title to its last input. It does not extend into the next exception of a traceback.
_VALIDATION_ERROR = re.compile(
    r"(\b\d+ validation errors? for [\w.\[\]]*)(?:(?!\nTraceback \(most).)*input_type=[^\]]*\](?:\s+For further [^\n]*?/v/\w+)?",
    re.DOTALL,
)
#: The header with the run id of an operator's retry. Celery copies it to the task's own retries.
_WITHDRAWAL = "raftsman_retried_run"
#: For each application, how many lazy tasks had been declared when they were last registered.
_declared_counts: weakref.WeakKeyDictionary[Celery, tuple[int, int]] = weakref.WeakKeyDictionary()
_hooked_consumers: weakref.WeakSet[Any] = weakref.WeakSet()
_followed_withdrawals = LimitedSet(maxlen=state.REVOKES_MAX)

# Sending


def register_transport(scheme: str, transport: type) -> None:
    """Lets kombu find the transport of a URL."""
    TRANSPORT_ALIASES[scheme] = f"{transport.__module__}:{transport.__name__}"


def current_app() -> Celery:
    """Returns the application itself instead of its proxy."""
    return celery.current_app._get_current_object()


def is_in_worker_task() -> bool:
    """Whether this thread runs a task that a worker has received from any broker."""
    return any(not (task.request.called_directly or task.request.is_eager) for task in _task_stack.stack)


def parse_eta(eta: Any) -> Any:
    """Returns the aware `datetime` that a worker would read."""
    return maybe_make_aware(maybe_iso8601(eta))


class Producer(kombu.Producer):
    """Celery declares a task's queue with every message."""

    def maybe_declare(self, entity: Any, *arguments: Any, **options: Any) -> Any:
        """Reads kombu's cache first. kombu itself would copy the queue and its exchange before that."""
        return hash(entity) not in self.connection.declared_entities and super().maybe_declare(entity, *arguments, **options)


def registered_task(app: Celery, name: str) -> Task | None:
    """Reading `tasks` would finalize the application, whose handlers are meant for workers. This only registers lazy tasks."""
    if app.autofinalize and not app.finalized and name not in app._tasks:
        counts = len(_on_app_finalizers), len(app._pending)
        if _declared_counts.get(app) != counts:
            for register in list(_on_app_finalizers):
                if register.__module__ in (celery.shared_task.__module__, Celery.__module__):  # The two decorators.
                    register(app)
            for pending in list(app._pending):
                maybe_evaluate(pending)
            _declared_counts[app] = counts
    return app._tasks.get(name)


def task_attribute(task: Task, name: str) -> Any:
    """The decorator puts its options into a class, where a function would become a method."""
    attributes = vars(type(task))
    if attributes.get("_decorated") and inspect.isfunction(attributes.get(name)):
        return attributes[name]
    return getattr(task, name, None)


@functools.cache
def wrap_sending(around_task: Callable[[Celery, tuple[Any, ...], dict[str, Any]], Any], around_group: Callable[[], Any]) -> None:
    """Sends each task and each group within a context manager. The first may change the options, which no transport sees."""
    send_task, send_group = Celery.send_task, celery.group.apply_async

    @functools.wraps(send_task)
    def wrapped_task(self: Celery, /, *arguments: Any, **options: Any) -> Any:
        with around_task(self, arguments, options):
            return send_task(self, *arguments, **options)

    @functools.wraps(send_group)
    def wrapped_group(*arguments: Any, **options: Any) -> Any:
        with around_group():
            return send_group(*arguments, **options)

    Celery.send_task, celery.group.apply_async = wrapped_task, wrapped_group


def backend_kind(backend: Any) -> str | None:
    """Names the class or base class of a backend that can store large messages. Importing these needs optional packages."""
    classes = (f"{base.__module__}.{base.__name__}" for base in type(backend).__mro__)
    return next(filter(None, map(_BACKEND_KINDS.get, classes)), None)


def django_group_results(backend: Any) -> Any:
    """Returns the rows in the database that is written to, because a replica may be behind."""
    return backend.GroupModel._default_manager.using(sys.modules["django.db"].router.db_for_write(backend.GroupModel))


# Schedules


def record_setup_errors(app: Celery) -> list[str]:
    """Returns a list that collects the errors of the handlers that may add entries. Celery catches them and continues."""
    errors: list[str] = []

    def send_and_record(name: str, send: Callable[..., Any], /, *arguments: Any, **options: Any) -> Any:
        responses = send(*arguments, **options)
        errors.extend(f"a handler of {name} raised {value!r}" for _, value in responses if isinstance(value, Exception))
        return responses

    for name in ("on_after_configure", "on_after_finalize"):
        signal = getattr(app, name)
        signal.send = functools.partial(send_and_record, name, signal.send)
    return errors


def task_options(task: Task) -> dict[str, Any]:
    """Returns the options that `apply_async` takes from the task."""
    return {"ignore_result": task.ignore_result, **task._get_exec_options()}


def message_without_id(app: Celery, name: str, args: Any, kwargs: Any, **options: Any) -> tuple[dict[str, Any], Any]:
    """Returns the headers and the body in task protocol 2."""
    headers, _, body, _ = app.amqp.as_task_v2(None, name, args, kwargs, **options)
    return headers, body


def needs_result_cleanup(app: Celery) -> bool:
    """Whether beat would add its entry that removes expired results."""
    return bool(app.conf.result_expires) and not app.backend.supports_autoexpire and not isinstance(app.backend, DisabledBackend)


def is_known_scheduler(scheduler: str | type) -> bool:
    """Whether `filter_entries` is known to see every entry that this scheduler class sends."""
    try:
        tick = symbol_by_name(scheduler, dict(load_extension_class_names("celery.beat_schedulers"))).tick
    except ImportError, AttributeError, ValueError:
        return False
    return tick is Scheduler.tick or tick.__module__ == "redbeat.schedulers"


def headers_added_to_entry(app: Celery, name: str, entry: dict[str, Any]) -> dict[str, Any]:
    """Passes an entry to the method of beat that monitoring libraries wrap, without sending it."""
    due = ScheduleEntry(name, entry["task"], schedule=entry["schedule"], options={}, app=app)
    Scheduler.apply_entry(types.SimpleNamespace(app=app, apply_async=lambda *_, **__: types.SimpleNamespace(id=None)), due)
    return dict(due.options.get("headers") or {})


def filter_entries(scheduler: Any, may_send: Callable[[str], bool]) -> None:
    """Lets a due entry pass without a task unless `may_send` accepts its name."""
    apply_entry, apply_async = scheduler.apply_entry, scheduler.apply_async

    def filtered_entry(entry: Any, *arguments: Any, **options: Any) -> None:
        if may_send(entry.name):
            apply_entry(entry, *arguments, **options)

    def filtered_async(entry: Any, producer: Any = None, advance: bool = True, **options: Any) -> Any:
        if may_send(entry.name):
            return apply_async(entry, producer=producer, advance=advance, **options)
        if advance:
            scheduler.reserve(entry)
        return scheduler.app.AsyncResult("not sent")  # Schedulers log its id.

    scheduler.apply_entry = filtered_entry
    if type(scheduler).tick is not Scheduler.tick:  # RedBeat does not call `apply_entry`.
        scheduler.apply_async = filtered_async


# The worker and its pool


def missing_worker_parts() -> Iterator[str]:
    """Names the hooked methods that this release lacks."""
    for owner, names in _HOOKED_METHODS.items():
        found = symbol_by_name(owner, default=object)
        yield from (f"{owner}.{name}" for name in names if not hasattr(found, name))


def pool_name(pool: type) -> str | None:
    """Returns the name of a pool class on which the hooks work, or of its base class."""
    names = ("prefork", "thread", "solo")
    return next((name for name in names if issubclass(pool, symbol_by_name(f"celery.concurrency.{name}:TaskPool"))), None)


def has_default_strategy(task: Task) -> bool:
    """Whether the worker passes each message of the task to the pool as one request."""
    return symbol_by_name(task.Strategy) is symbol_by_name("celery.worker.strategy:default")


def enable_mingle(scheme: str) -> None:
    """Lets a new worker learn from the others which tasks are revoked."""
    symbol_by_name("celery.worker.consumer:Mingle").compatible_transports.add(scheme)


def reply_on_consumed_broker(app: Celery) -> None:
    """By default, the replies to commands go to `broker_write_url`."""
    app.control.mailbox.producer_pool = None


def prefetch_count(consumer: Any) -> int:
    """Unlike the channel's count, this one does not rise for each task with an ETA."""
    if consumer.prefetch_multiplier == 1 and pool_name(type(consumer.pool)) == "solo":
        return 1  # Celery multiplies by the concurrency, which this pool ignores.
    if autoscaler := getattr(consumer.controller, "autoscaler", None):  # `control autoscale` leaves the initial count too low.
        return int(max(autoscaler.max_concurrency, 1) * consumer.prefetch_multiplier)
    return int(consumer.initial_prefetch_count)


def stop_prefetching(consumer: Any) -> None:
    """Lowers the `prefetch_count` of a running worker to the size of its pool."""
    consumer.prefetch_multiplier, consumer.initial_prefetch_count = 1, consumer.pool.num_processes


class ProcessWatch:
    """Counts the processes of the prefork pool that are starting, or have reached `worker_max_tasks_per_child`."""

    def __init__(self, consumer: Any) -> None:
        self._hub, self._pool = consumer.hub, consumer.pool._pool
        self._task_counts: weakref.WeakKeyDictionary[Any, int] = weakref.WeakKeyDictionary()
        self._on_change: Callable[[int], None] = lambda _: None
        self._unready = 0
        self._mark_available, self._pool._mark_worker_as_available = self._pool._mark_worker_as_available, self._on_result

    @staticmethod
    def is_supported(consumer: Any) -> bool:
        """Whether the pool is the prefork pool with an event loop."""
        return bool(consumer.hub) and hasattr(getattr(consumer.pool, "_pool", None), "_mark_worker_as_available")

    def report_to(self, on_change: Callable[[int], None]) -> None:
        """Calls it with each new count. For a process's last task, that happens before the task's callback."""
        self._on_change, self._unready = on_change, 0
        self._hub.on_tick.add(self._update)
        self._update()

    def _on_result(self, descriptor: int) -> None:
        """Celery would give the next task to a process that is exiting, even if another is idle. So that process stays busy."""
        if process := self._pool._fileno_to_inq.get(descriptor):
            self._task_counts[process] = self._task_counts.get(process, 0) + 1
            if self._is_used_up(process):
                self._update()
                self._hub.call_later(_EXIT_CHECK_PERIOD, self._replace, process)
                time.sleep(_RESULT_DELAY)
                return
        self._mark_available(descriptor)

    def _replace(self, process: Any) -> None:
        """Celery often looks for an exit just too early, and then only five seconds later."""
        self._pool.maintain_pool()
        if process in self._pool._pool:
            self._hub.call_later(_EXIT_CHECK_PERIOD, self._replace, process)

    def _is_used_up(self, process: Any) -> bool:
        limit = self._pool._maxtasksperchild
        return bool(limit and self._task_counts.get(process, 0) >= limit)

    def _update(self) -> None:
        ready = sum(not self._is_used_up(process) for process in self._pool._fileno_to_inq.values())
        if (unready := max(self._pool._processes - ready, 0)) != self._unready:
            self._unready = unready
            self._on_change(unready)


def is_shutting_down() -> bool:
    """Whether the worker has received a signal to stop."""
    return state.should_stop is not None or state.should_terminate is not None


def finish_reading_results(consumer: Any) -> None:
    """Before Celery 5.7, the prefork pool loses a large result that the event loop has read only in part when it stops."""
    for descriptor, entry in list(consumer.hub.readers.items()) if consumer.hub else ():
        if entry and inspect.isgenerator(reader := entry[0]) and reader.__name__ == "_recv_message":
            with contextlib.suppress(OSError, EOFError), selectors.DefaultSelector() as selector:
                selector.register(descriptor, selectors.EVENT_READ)
                for _ in reader:
                    if not selector.select(_RESULT_PART_WAIT):
                        break


class TaskHooks(Protocol):
    """Follows one request."""

    def start(self, apply_async: Callable[..., Any], trace: Any, args: Any, **options: Any) -> Any:
        """Replaces the pool's `apply_async`."""

    def may_be_revoked(self) -> bool:
        """Whether Celery may still discard the request as revoked or expired."""

    def sending(self) -> Any:
        """Returns the context in which the main process sends tasks for the request."""

    def on_rejected(self, requeue: bool) -> None:
        """Called before Celery rejects the message."""

    def on_revoked(self, reason: str, error: Exception | None) -> None:
        """Called after Celery has stored REVOKED, or has failed to with `error`."""


def hook_consumer(
    consumer: Any,
    *,
    on_connected: Callable[[Any], None],
    before_ready: Callable[[], None],
    on_request: Callable[[WorkerRequest], TaskHooks],
    on_dropped: Callable[[Any], None],
) -> None:
    """`on_dropped` gets each message that was waiting for a rate limit that has changed."""
    connect, on_ready, reset_rate_limits = consumer.connect, consumer.on_ready, consumer.reset_rate_limits

    def hooked_connect() -> Any:
        connection = connect()
        on_connected(connection)
        return connection

    def hooked_ready() -> None:
        before_ready()
        on_ready()

    def hooked_reset() -> None:
        for bucket in filter(None, consumer.task_buckets.values()):
            for request, _ in bucket.contents:
                on_dropped(request.message)
            bucket.clear_pending()
        reset_rate_limits()

    consumer.connect, consumer.on_ready, consumer.reset_rate_limits = hooked_connect, hooked_ready, hooked_reset
    consumer.update_strategies = functools.partial(_update_strategies, consumer, consumer.update_strategies, on_request)
    consumer.blueprint.on_close = functools.partial(_close_consumer, consumer, consumer.blueprint.on_close)
    if consumer.hub:
        consumer.hub.reset = functools.partial(_reset_event_loop, consumer, consumer.hub.reset)
    _hooked_consumers.add(consumer)
    control.Panel.data["scheduled"] = control.Panel.data["dump_schedule"] = _scheduled


def _scheduled(panel_state: Any, **options: Any) -> Any:
    """Replaces `inspect scheduled` for the whole process. An empty list would say that no task is delayed."""
    if panel_state.consumer in _hooked_consumers:
        return control.nok("the cluster holds the delayed tasks; list them with `raftsman job list --queue waiting`")
    return control.scheduled(panel_state, **options)


def _close_consumer(consumer: Any, close: Callable[[], None]) -> None:
    """Since Celery 5.6, a shutdown forgets each task that a process has received but not confirmed. The process still runs it."""
    calls = getattr(getattr(consumer.pool, "_pool", None), "_cache", {})
    unconfirmed = {key: call for key, call in list(calls.items()) if call._write_to and not call._accepted}
    try:
        close()
    finally:
        calls.update(unconfirmed)


def _reset_event_loop(consumer: Any, reset: Callable[[], None]) -> None:
    """Older releases discard the event loop's readers before they stop any bootstep."""
    try:
        finish_reading_results(consumer)
    finally:
        reset()


def _update_strategies(consumer: Any, update: Callable[[], None], on_request: Callable[[WorkerRequest], TaskHooks]) -> None:
    """Celery builds a request class for each task here, from the task's `Request` and the pool's `apply_async`."""
    pool = consumer.pool
    originals = {task: task.Request for task in consumer.app.tasks.values() if has_default_strategy(task)}
    pool.apply_async = functools.partial(_apply_async, pool.apply_async)
    for task, base in originals.items():
        task.Request = _with_hooks(symbol_by_name(base), pool, on_request)
    try:
        update()
    finally:
        del pool.apply_async
        for task, base in originals.items():
            task.Request = base


def _apply_async(apply_async: Callable[..., Any], *arguments: Any, **options: Any) -> Any:
    hooks = getattr(getattr(options.get("callback"), "__self__", None), "raftsman_hooks", None)
    return hooks.start(apply_async, *arguments, **options) if hooks else apply_async(*arguments, **options)


def _with_hooks(base: Any, pool: Any, on_request: Callable[[WorkerRequest], TaskHooks]) -> type:
    name = pool_name(type(pool))

    class Request(base):
        _already_revoked: bool

        def __init__(self, *arguments: Any, **options: Any) -> None:
            super().__init__(*arguments, **options)
            self._raftsman_revoke_lock = threading.RLock()
            self.raftsman_hooks = on_request(WorkerRequest(self, pool, name))

        def cancel(self, *arguments: Any, **options: Any) -> None:
            if name == "solo":
                # The signal handler of a cold shutdown runs within the task, which Celery would fail with NotImplementedError.
                raise WorkerTerminate(1)
            super().cancel(*arguments, **options)

        def revoked(self) -> bool:
            return self.raftsman_hooks.may_be_revoked() and bool(super().revoked())

        def reject(self, requeue: bool = False) -> None:
            if not self.acknowledged:
                self.raftsman_hooks.on_rejected(requeue)
            super().reject(requeue)

        def on_timeout(self, *arguments: Any, **options: Any) -> None:
            with self.raftsman_hooks.sending():
                super().on_timeout(*arguments, **options)

        def _announce_revoked(self, reason: str, *arguments: Any) -> None:
            try:
                with self._raftsman_revoke_lock, self.raftsman_hooks.sending():
                    if self._already_revoked:  # The main thread and a thread of the pool can both notice a revoke.
                        return
                    super()._announce_revoked(reason, *arguments)
            except Exception as error:  # An outage of the result backend must not end the worker's event loop.
                self._already_revoked = True
                self.raftsman_hooks.on_revoked(reason, error)
            else:
                self.raftsman_hooks.on_revoked(reason, None)

    return Request


# Requests and their results


class WorkerRequest:
    """A task that the worker's main process has received. Only the prefork pool has `terminate_process`."""

    def __init__(self, request: Any, pool: Any, name_of_pool: str | None) -> None:
        self._request, self.pool_time_limit, self.pool = request, pool.options.get("timeout"), name_of_pool
        self.terminate_process: Callable[[int, int], None] | None = pool.terminate_job if self.pool == "prefork" else None
        self.id, self.task, self.message = request.id, request.task, request.message

    def __str__(self) -> str:
        return f"{self.task.name}[{self.id}]"

    @property
    def pid(self) -> int | None:
        """The process that has accepted the task."""
        pid: int | None = self._request.worker_pid
        return pid

    @property
    def was_cancelled_by_worker(self) -> bool:
        """Whether the worker has stopped the task, as in a cold shutdown."""
        return bool(self._request._already_cancelled)

    @property
    def passes_result_on(self) -> bool:
        """Whether the task's return value becomes an argument of another task."""
        embedded = self._request._payload[2] or {}  # Building the request's context would slow down every task.
        return bool(embedded.get("chain") or embedded.get("chord") or embedded.get("callbacks"))

    @property
    def ignores_result(self) -> bool:
        """Whether the task or its call has asked that its return value is not stored."""
        return bool(self.task.ignore_result or self._request.request_dict.get("ignore_result"))

    def counting_chords(self) -> list[dict[str, Any]]:
        """Returns the bodies of the chords that count this task or its chain. A backend that polls the members counts nothing."""
        backend, context = self.task.backend, self._request._context
        method = type(backend).on_chord_part_return
        if method.__module__ == Backend.__module__ and not getattr(backend, "implements_incr", False):
            return []
        return list(filter(None, [context.chord, *(part["options"].get("chord") for part in context.chain or ())]))

    def discard_if_revoked(self) -> bool:
        """Returns whether the task is revoked or has expired, and announces that."""
        return bool(self._request.revoked())

    def announce_revoked(self, signum: int) -> None:
        """Stores REVOKED, notifies the chord and sends `task_revoked`. `signum` is 0 if no process was stopped."""
        self._request._announce_revoked("terminated" if signum else "revoked", bool(signum), signum or None, False)

    def withdraw_revoke(self, run_id: str) -> None:
        """Removes the id from the worker's revoked ids, and the expiry that would revoke the task again."""
        self._request.request_dict[_WITHDRAWAL] = run_id
        self.follow_withdrawal()
        self._request._expires = self._request.request_dict["expires"] = None

    def follow_withdrawal(self) -> None:
        """Every worker remembers a revoke. Each withdraws it only once, so that a later revoke still applies."""
        run_id = self._request.request_dict.get(_WITHDRAWAL)
        if run_id and (key := f"{self.id} {run_id}") not in _followed_withdrawals:
            _followed_withdrawals.add(key)
            state.revoked.discard(self.id)

    def remove_from_worker(self) -> None:
        """Removes the request from Celery's lists, which may already hold a redelivery with the same id."""
        state.reserved_requests.discard(self._request)
        state.active_requests.discard(self._request)
        if state.requests.get(self.id) is self._request:
            del state.requests[self.id]


def request_context(headers: dict[str, Any], delivery_info: dict[str, Any], body: Any) -> Any:
    """Returns a task's `request` for a message that no worker has received."""
    context = Context(headers, delivery_info=delivery_info)
    if isinstance(body, (list, tuple)) and len(body) == 3:
        context.update(body[2] or {}, args=body[0], kwargs=body[1])
    elif isinstance(body, dict):
        context.update(body)
    return context


@functools.cache
def watch_chord_bodies(on_unsent: Callable[[str], None]) -> None:
    """Reports why a chord's body cannot be sent. Celery catches that error, and lets the task that sends the body succeed."""
    fail_chord = Backend.chord_error_from_stack

    @functools.wraps(fail_chord)
    def wrapped(self: Backend, callback: Any, exc: Exception | None = None) -> Any:
        if str(exc).startswith(_UNSENT_BODY):
            on_unsent(str(exc).removeprefix(_UNSENT_BODY))
        return fail_chord(self, callback, exc)

    Backend.chord_error_from_stack = wrapped


@functools.cache
def watch_unraised_retries(on_retry: Callable[[Any], None]) -> None:
    """Reports the `Retry` that `retry(throw=False)` returns. Celery's tracer takes such a task for a success."""
    retry = Task.retry

    @functools.wraps(retry)
    def wrapped(*arguments: Any, **options: Any) -> Any:
        on_retry(unraised := retry(*arguments, **options))
        return unraised

    Task.retry = wrapped


@functools.cache
def wrap_chord_counts(around: Callable[[], Any]) -> None:
    """Enters a context manager while a backend counts a chord's member. The last count sends the body or the error callbacks."""

    def wrap(mark: Callable[..., Any]) -> Callable[..., Any]:
        @functools.wraps(mark)
        def wrapped(*arguments: Any, **options: Any) -> Any:
            is_member = any(isinstance(value, Context) and value.chord for value in (*arguments, *options.values()))
            with around() if is_member else contextlib.nullcontext():
                return mark(*arguments, **options)

        return wrapped

    Backend.mark_as_done, Backend.mark_as_failure = wrap(Backend.mark_as_done), wrap(Backend.mark_as_failure)


@functools.cache
def guard_django_chord_counts() -> None:
    """django-celery-results counts a redelivered member twice, and drops a chord whose counter reaches zero too early.

    The last count therefore waits for a member that finds all results stored.
    """
    counter_model = getattr(sys.modules.get("django_celery_results.models"), "ChordCounter", None)
    if counter_model is None:
        return
    backend, database = symbol_by_name("django_celery_results.backends:DatabaseBackend"), sys.modules["django.db"]
    count_member = backend.on_chord_part_return

    @functools.wraps(count_member)
    def wrapped(self: Backend, request: Any, *arguments: Any, **options: Any) -> None:
        if request.id and request.group:
            counters = counter_model.objects.using(database.router.db_for_write(counter_model)).filter(group_id=request.group)
            if counters.filter(count__gt=1).update(count=database.models.F("count") - 1):
                return
            if (counter := counters.first()) and not counter.group_result(app=self.app).ready():
                return
        count_member(self, request, *arguments, **options)

    backend.on_chord_part_return = wrapped


def current_failure() -> Any:
    """Returns the exception that is being handled, in the form in which the pool reports failures."""
    return ExceptionInfo()


def without_arguments(text: str) -> str:
    """Celery puts the arguments into the message of `MaxRetriesExceededError`, and pydantic into its errors."""
    text = _VALIDATION_ERROR.sub(r"\1; the details are hidden, because the payload is secret; see the worker's log", text)
    return _RETRY_ARGUMENTS.sub(r"\1", text)


def read_traced(traced: Any) -> tuple[Any, str]:
    """Splits the return value of Celery's tracer into the failure, if any, and the `repr` of the result."""
    has_failed, value = traced[:2]
    return (value, "") if has_failed else (None, value or "")


def read_failure(failure: Any) -> tuple[BaseException, str]:
    """Returns the exception and its traceback. Alarms show only the start of an error, so the tracer's frames are left out."""
    error = failure.exception.exc if isinstance(failure.exception, ExceptionWithTraceback) else failure.exception
    return unwrap_exception(error), _TRACER_FRAME.sub("", failure.traceback)


def summarize(error: BaseException) -> str:
    """Returns the class and the message of an exception."""
    try:
        return f"{type(error).__name__}: {error}"
    except Exception:
        return type(error).__name__


def unwrap_exception(error: BaseException) -> BaseException:
    """Celery wraps an exception that cannot be pickled."""
    unwrapped: BaseException = get_pickled_exception(error)
    return unwrapped
