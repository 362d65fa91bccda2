"""Celery's remote control. A command is a broadcast job, and each worker's reply is the result of its child.

A reply can hold settings and the arguments of tasks, and every reader sees a result. The caller therefore sends a new key as a
secret param of each command, with which the workers encrypt their replies.
"""

import base64
import contextlib
import contextvars
import logging
import time
import zlib
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any

from celery import Celery
from cryptography.fernet import Fernet
from kombu import serialization
from kombu.utils import json
from kombu.utils.functional import maybe_list

from ..._api._operation import get
from ..._encoding._serialization import decode_field
from ..._runtime._job_function import RESULT_BYTES_MAX
from ..._support._ids import new_id
from ...errors import RaftsmanError
from .._caller import calling_with
from .._cluster import Cluster, fit_name
from .._messages import Message, MessageTooLarge, body_bytes, to_job
from . import _queues

logger = logging.getLogger("raftsman")

#: A worker that is missing or lost must neither fail the command nor raise an alarm. The deadline is below the default of
#: `alarms.no_tasktracker_after`.
_STEP = {"name": "workers", "broadcast": True, "optional": True, "tolerate": -1, "at_most_once": True, "start_deadline": "15s"}
_REPLY_POLL = "50ms"
#: For how many seconds a starting worker tries to greet the others.
_HELLO_TIMEOUT = 3.0
_KEY_PARAM = "celery.reply_key"

# kombu sends a command or a reply in the same thread as the related call, but on another connection.
_sent: contextvars.ContextVar[Replies | None] = contextvars.ContextVar("raftsman_command", default=None)
_outgoing: contextvars.ContextVar[Reply | None] = contextvars.ContextVar("raftsman_reply", default=None)


def is_command_exchange(name: str) -> bool:
    """Whether a fanout exchange carries commands."""
    return name.endswith(".pidbox") and not is_reply_exchange(name)


def is_reply_exchange(name: str) -> bool:
    """Whether an exchange carries the replies to commands."""
    return name.startswith("reply.") and name.endswith(".pidbox")


def mailbox_labels(queue: str) -> dict[str, str]:
    """Returns the labels by which a command reaches only the worker with this control queue."""
    return {"mailbox": fit_name(queue)}


def send_command(app: Celery, cluster: Cluster, exchange: str, message: Message) -> None:
    """Broadcasts a command. A revoke for all workers also cancels the jobs, so that it survives restarts."""
    command = _decode_own(message)
    if command["method"] != "hello":
        _broadcast(app, cluster, exchange, message, command)
        return
    try:  # A worker must start although the cluster rejects submits, because only workers can drain it.
        with calling_with(timeout_max=_HELLO_TIMEOUT):
            _broadcast(app, cluster, exchange, message, command)
    except (RaftsmanError, MessageTooLarge) as error:
        cause = "it has too many for one message" if isinstance(error, MessageTooLarge) else error
        logger.warning("the worker starts without exchanging revoked ids with other workers: %s", cause)


def _broadcast(app: Celery, cluster: Cluster, exchange: str, message: Message, command: dict[str, Any]) -> None:
    job = to_job(cluster, exchange, message)
    destination, kind = command.get("destination") or [], fit_name(command["method"])
    if kind in ("revoke", "terminate") and not destination and not command.get("pattern"):
        _queues.revoke(app, cluster, maybe_list(command["arguments"].get("task_id")) or [])
    labels = mailbox_labels(f"{destination[0]}.{exchange}") if len(destination) == 1 else {}
    job.update(task_id=new_id(), kind=kind, steps=[{**_STEP, "kind": kind, "labels": labels}], notify={"on_failure": False})
    key = Fernet.generate_key()
    job.update(secret_payload=True, secret_params={_KEY_PARAM: key.decode()})
    job_id = cluster.submit(job)["job_id"]
    if command.get("ticket"):
        _sent.set(Replies(cluster, job_id, key))


def take_replies() -> Replies | None:
    """Returns the replies to this thread's latest command."""
    replies = _sent.get()
    _sent.set(None)
    return replies


class Replies:
    """The replies to one command that have not been read."""

    def __init__(self, cluster: Cluster, job_id: str, key: bytes) -> None:
        self._cluster, self._job_id, self._key = cluster, job_id, key
        self._seen: set[str] = set()
        self._unread: list[str] = []
        self._is_complete = False

    def next(self, timeout: float | None) -> Message | None:
        """Returns `None` after the timeout, or as soon as every worker has finished."""
        deadline = time.monotonic() + (float("inf") if timeout is None else timeout)
        while True:
            while self._unread:
                if data := decode_field(self._cluster.call(get("jobs", self._unread.pop(), "result"))["run"], "result"):
                    data = Fernet(self._key).decrypt(base64.urlsafe_b64encode(data))
                    envelope, _, body = zlib.decompress(data).partition(b"\n")
                    return {**json.loads(envelope), "body": body, "properties": {"delivery_tag": None}}
            if self._is_complete or time.monotonic() >= deadline:
                return None
            self._is_complete = self._cluster.call(get("jobs", self._job_id, "result", timeout=_REPLY_POLL))["done"]
            path = ("jobs", self._job_id, "runs", "0", "children")
            children = self._cluster.list_all("children", *path, step=_STEP["name"], filter="SUCCEEDED")
            self._unread = [child["job_id"] for child in children if child["job_id"] not in self._seen]
            self._seen.update(self._unread)


@dataclass
class Reply:
    """The result of the command that a thread is handling."""

    key: str | None
    data: bytes = b""


@contextlib.contextmanager
def capture_reply(push: dict[str, Any], on_end: Callable[[bytes], None]) -> Iterator[None]:
    """Passes on the reply that this thread publishes while it handles a command, or no bytes."""
    reply = Reply(push["params"].get(_KEY_PARAM))
    token = _outgoing.set(reply)
    try:
        yield
    finally:
        _outgoing.reset(token)
        on_end(reply.data)


def send_reply(app: Celery, message: Message) -> None:
    """Replaces a reply that exceeds the size of a result by an error, in the form of Celery's own."""
    reply = _outgoing.get()
    # Every reader could see the reply to a command that has no key.
    if reply is None or not reply.key:
        return
    reply.data = _encode_reply(message, reply.key)
    if len(reply.data) > RESULT_BYTES_MAX:
        problem = f"the compressed reply has {len(reply.data)} bytes, but at most {RESULT_BYTES_MAX} are allowed; use the console"
        errors = {worker: {"error": problem} for worker in _decode_own(message)}
        reply.data = _encode_reply({**message, "body": serialization.dumps(errors, app.conf.task_serializer)[2]}, reply.key)


def _encode_reply(message: Message, key: str) -> bytes:
    data = zlib.compress(json.dumps({**message, "body": None, "properties": None}).encode() + b"\n" + body_bytes(message))
    return base64.urlsafe_b64decode(Fernet(key).encrypt(data))


def _decode_own(message: Message) -> dict[str, Any]:
    """Decodes a message that this process has just encoded."""
    content_type = message["content-type"]
    return dict(serialization.loads(message["body"], content_type, message["content-encoding"], accept=[content_type]))
