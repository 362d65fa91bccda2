"""A pytest plugin for Celery's integration tests. It installs Raftsman in each application, and records the outcomes."""

import inspect
import json
import os
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from celery import Celery

import raftsman.celery
from python_kit import wait_until
from raftsman._api._operation import get
from raftsman.celery._apps import is_raftsman_url
from raftsman.celery._cluster import cluster_at

#: A URL with a host in a string. Links to bug reports are in comments and docstrings, and use https.
ADDRESS = re.compile(r"""['"](?!https)[\w+]+://[^'"]""")

Celery.on_init = raftsman.celery.install
outcomes: dict[str, str] = {}


def pytest_collection_modifyitems(items: list[pytest.Function]) -> None:
    for item in items:
        if ADDRESS.search(inspect.getsource(item.function)):
            item.add_marker(pytest.mark.skip(reason="it names an outside address"))


def pytest_runtest_logreport(report: pytest.TestReport) -> None:
    if report.when == "setup" or (not report.passed and outcomes[report.nodeid] != "failed"):
        outcomes[report.nodeid] = report.outcome


def pytest_sessionfinish() -> None:
    Path(os.environ["OUTCOMES_FILE"]).write_text(json.dumps(outcomes))


@pytest.fixture(scope="session", autouse=True)
def record_leaked_runs(celery_session_worker: Any) -> Iterator[None]:
    """It must look before the worker shuts down, because that returns every execution."""
    yield
    url = celery_session_worker.app.conf.broker_url

    def is_idle() -> bool:
        return not is_raftsman_url(url) or int(cluster_at(url).call(get("jobs", "counts"))["total"]["executing"]) == 0

    outcomes["no run is left executing"] = "failed"
    wait_until(is_idle, "no run is executing", pause_seconds=0.5)
    outcomes["no run is left executing"] = "passed"
