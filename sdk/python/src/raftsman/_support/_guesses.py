"""Advice for options that are spelled as in another Raftsman SDK, or in RQ, Dramatiq, BullMQ, River or Celery.

A name matches regardless of case and underscores, so `maxRetries` needs no entry of its own.
"""

import difflib
import functools
import inspect
from annotationlib import Format
from collections.abc import Callable, Collection, Mapping
from typing import Any, cast


def _normalize(name: str) -> str:
    return name.replace("_", "").lower()


def _table(advice: Mapping[str, str]) -> dict[str, str]:
    """Takes advice by the names that it is for, which are separated by spaces."""
    return {_normalize(name): text for names, text in advice.items() for name in names.split()}


_GROUP = {"queue queue_name queues group": "use node_group"}
_ADDRESSES = "connection redis broker broker_url url host port addr address"
SEVERAL_GROUPS = "create a TaskTracker for each node group, and serve them together with Worker([first, second])"
SEVERAL_PAYLOADS = "submit takes one payload; to pass several arguments, use submit(raftsman.bind(function, first, second))"
JOB = _table(
    {
        **_GROUP,
        "id job_id unique_id unique unique_opts unique_key deduplication": "use task_id, which is unique among active jobs",
        "transaction tx": "pass transaction to the client's submit or submit_many",
        "idempotency_key": "pass request_id to submit",
        "retry retries": "use max_retries, a number",
        "attempts max_attempts tries": "use max_retries, which does not count the first attempt",
        "backoff retry_backoff retry_interval": "use retry_delay and, for exponential backoff, retry_delay_max, in seconds",
        "min_backoff retry_delay retry_delay_ms": "use retry_delay, in seconds",
        "max_backoff retry_backoff_max retry_delay_max": "use retry_delay_max, in seconds",
        "jitter retry_jitter": "use retry_jitter_percent, from 0 to 100",
        "retry_when autoretry_for": "list the exceptions to retry in @tracker.job(..., retry_on=[...])",
        "throws dont_autoretry_for": "raise Failed to prevent a retry, or list only the other exceptions in retry_on",
        "acks_late": "a job that is lost with its worker starts again by default; to prevent that, use at_most_once=True",
        "bind": "give the function a parameter `ctx: JobContext`",
        "timeout timeout_ms job_timeout time_limit soft_time_limit run_timeout": "use run_timeout, in seconds",
        "ttl max_age expires start_deadline": "use start_deadline, in seconds",
        "countdown delay_ms run_in trigger_delay": "use delay, in seconds",
        "eta run_at run_after scheduled_at trigger_time": "use at, a datetime",
        "repeat interval": "use every, in seconds, or cron",
        "pattern cron_expression cron_string": "use cron",
        "tz time_zone": "use time_zone, such as 'Europe/Berlin'",
        "start_date start_time": "use start_time, a datetime",
        "end_date end_time": "use end_time, a datetime",
        "misfire_after": "use misfire_after, in seconds",
        "debounce_at_most debounce_max_wait": "use debounce_max_wait, in seconds",
        "at_front lifo": "use priority, where smaller numbers run first and the default is 100",
        "args kwargs data": "pass the payload after the kind, or pass raftsman.bind(function, ...)",
        "meta metadata headers param": "use params, a dict of strings",
        "secret_param": "use secret_params, a dict of strings",
        "secret sensitive encrypted": "use secret_payload=True",
        "label": "use labels, a dict of strings",
        "depends_on parent children workflow": "submit a workflow, such as Steps().then(first).then(second)",
        "fan_out auto_shards": "use shards, a number or 'auto'",
        "feedback_group feedback_to need_feedback submitter_group": "use feedback, the name of the listening group",
        "on_success on_failure on_error": "use feedback with client.listen, or @tracker.on_failure in the worker",
        "trace": "use traceparent and tracestate",
        "notify": "use notify_on_failure and the other options that start with notify_",
        "rely_on_previous_cycle": "use allow_overlap, which has the opposite meaning",
        "rate_limit limiter gate_limits breaker": "use gate=Gate(name, ...) with limits such as rate='100/s' or breaker=5",
        "result_ttl failure_ttl remove_on_complete remove_on_fail store_results ignore_result": (
            "the cluster retains finished jobs and their results; see `raftsman cluster limits`"
        ),
    }
)
WORKER = _table(
    {
        **_GROUP,
        "queues node_groups": SEVERAL_GROUPS,
        "slots threads workers max_workers num_workers worker_threads": "use concurrency",
        "processes worker_processes isolate sandbox use_worker_threads": "use pool='processes' with concurrency",
        "name": "use identity",
        "fail_store": "use results_dir",
        "shutdown_timeout worker_shutdown_timeout drain_timeout": "use drain_timeout, in seconds",
        "prune_after": "use prune_after, in seconds",
        "max_tasks_per_child max_jobs": "use max_jobs_per_child",
        "registers_schedules with_scheduler": "use register_schedules",
        "on_failure on_error error_handler exception_handlers": "decorate a function with @tracker.on_failure",
        "separate": "use Worker(trackers, shared=False)",
        "timeout job_timeout": "use run_timeout, in seconds, in @tracker.job or submit",
        "limiter rate_limit": "use gate=Gate(name, total_rate='100/s') in @tracker.job or submit",
        f"{_ADDRESSES} addresses token token_file tls ca_file": "use access=Access(addresses=...), or set RAFTSMAN_ADDR",
    }
)
CLIENT = _table(
    {
        **_GROUP,
        _ADDRESSES: "use addresses, such as 'host:5870', or set RAFTSMAN_ADDR",
        "token token_file tls ca_file cert_file": "use access=Access(...)",
        "timeout request_timeout": "use request_timeout, in seconds",
        "default_job_options defaults": "pass default options to @tracker.job",
    }
)
DJANGO = _table(
    {
        "queue queue_name group": "use NODE_GROUP",
        "queues node_groups": "use WORKER_NODE_GROUPS",
        _ADDRESSES: "use ADDRESSES",
        "slots threads workers max_workers": "use CONCURRENCY",
    }
)
BREAKER = _table(
    {
        "probe probe_initial initial": "use probe_delay and probe_delay_max, in seconds",
        "probe_max max": "use probe_delay_max, in seconds",
        "give_up_after": "use give_up_after, in seconds",
        "threshold failure_threshold": "use failures",
    }
)


def advice_for(name: str, guesses: Mapping[str, str]) -> str | None:
    """Returns what to write instead of a name that another library uses."""
    return guesses.get(_normalize(name))


def hint(name: str, known: Collection[str], guesses: Mapping[str, str]) -> str | None:
    """Returns advice for an unknown name, or the known name that it most resembles."""
    by_normal_form = {_normalize(option): option for option in known}
    similar = difflib.get_close_matches(_normalize(name), by_normal_form, 1)
    return advice_for(name, guesses) or (f"did you mean {by_normal_form[similar[0]]!r}?" if similar else None)


def explain_keywords[F: Callable[..., Any]](guesses: Mapping[str, str]) -> Callable[[F], F]:
    """Makes a function's `TypeError` for an unknown keyword say what to write instead."""

    def decorate(function: F) -> F:
        known = inspect.signature(function, annotation_format=Format.FORWARDREF).parameters.keys() - {"self"}

        @functools.wraps(function)
        def call(*args: Any, **kwargs: Any) -> Any:
            for name in kwargs:
                if name not in known and (text := hint(name, known, guesses)):
                    raise TypeError(f"{function.__qualname__}() got an unexpected keyword argument {name!r}; {text}")
            return function(*args, **kwargs)

        return cast("F", call)

    return decorate
