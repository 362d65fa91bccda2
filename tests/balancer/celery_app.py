"""The Celery application. Its tasks append what they do to the file in `BALANCER_LEDGER`, as one JSON object per line."""

import json
import os
import time
import uuid
from pathlib import Path
from typing import Any

import raftsman.celery
from celery import Celery, signals


def create() -> Celery:
    """The broker URL is in `CELERY_BROKER_URL`."""
    created = Celery("balancer")
    raftsman.celery.install(created)
    # Without `acks_late`, a task runs at most once.
    created.task(name="early")(work)
    created.task(name="late", acks_late=True)(work)
    signals.task_success.connect(record_end)
    signals.task_failure.connect(record_end)
    created.task(name="handle_failure", acks_late=True)(handle_failure)
    return created


def work(task_id: str, seconds: float, fails: bool) -> str:
    receipt = f"<{uuid.uuid4().hex}>"
    record("began", task_id, receipt)
    time.sleep(seconds)
    if fails:
        raise ValueError(receipt)
    return receipt


def record_end(sender: Any, result: str = "", exception: Exception | None = None, **_: object) -> None:
    """A task ends after its function, once it has sent its `link_error`. Until then, a worker that loses its lease may kill it."""
    if sender.name != "handle_failure" and (result or isinstance(exception, ValueError)):
        record("returned", sender.request.id, result or str(exception))


def handle_failure(task_id: str) -> None:
    record("handled", task_id)


def record(event: str, task_id: str, receipt: str = "") -> None:
    with Path(os.environ["BALANCER_LEDGER"]).open("a", encoding="utf-8") as ledger:
        ledger.write(json.dumps({"event": event, "task_id": task_id, "receipt": receipt}) + "\n")


app = create()
