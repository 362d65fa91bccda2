"""The Celery application. Its tasks append what they do to the file in `BALANCER_LEDGER`, as one JSON object per line."""

import json
import os
import time
import uuid
from pathlib import Path

import raftsman.celery
from celery import Celery


def create() -> Celery:
    """The broker URL is in `CELERY_BROKER_URL`."""
    created = Celery("balancer")
    raftsman.celery.install(created)
    # Without `acks_late`, a task runs at most once.
    created.task(name="early")(work)
    created.task(name="late", acks_late=True)(work)
    created.task(name="handle_failure", acks_late=True)(handle_failure)
    return created


def work(task_id: str, seconds: float, fails: bool) -> str:
    receipt = f"<{uuid.uuid4().hex}>"
    record("began", task_id, receipt)
    time.sleep(seconds)
    record("returned", task_id, receipt)
    if fails:
        raise ValueError(receipt)
    return receipt


def handle_failure(task_id: str) -> None:
    record("handled", task_id)


def record(event: str, task_id: str, receipt: str = "") -> None:
    with Path(os.environ["BALANCER_LEDGER"]).open("a", encoding="utf-8") as ledger:
        ledger.write(json.dumps({"event": event, "task_id": task_id, "receipt": receipt}) + "\n")


app = create()
