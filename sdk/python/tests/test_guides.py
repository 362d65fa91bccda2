"""Runs the code of the guides. The tests of the cluster and of workflows run that of their own guides."""

from __future__ import annotations

import contextlib
import contextvars
import json
import re
import unittest.mock
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

import raftsman
from raftsman import JobClient, Rejected, TaskTracker
from raftsman.dev import DevCluster
from raftsman.testing import RecordingTransport, run_job
from workers import TIMEOUT

DOCS = Path(__file__).parent.parent / "docs"


@dataclass
class Order:
    id: int


def blocks(page: str) -> list[str]:
    return re.findall(r"```python\n(.*?)```", (DOCS / page).read_text(encoding="utf-8"), re.DOTALL)


def execute(code: list[str], **given: Any) -> dict[str, Any]:
    names = {**vars(raftsman), "contextlib": contextlib, "contextvars": contextvars, **given}
    exec(compile("\n".join(code), "<guide>", "exec", dont_inherit=True), names)
    return names


def test_testing_guide(raftsman_cluster: DevCluster) -> None:
    guide = execute(blocks("testing.md"))
    guide["test_halve"]()
    with RecordingTransport() as recorder:
        guide["test_submit"](recorder)
    guide["test_halve_on_a_cluster"](raftsman_cluster)


def test_admin_calls_guide(raftsman_cluster: DevCluster, capsys: pytest.CaptureFixture[str]) -> None:
    tracker, client = TaskTracker("admin-guide"), JobClient(node_group="admin-guide")
    client.submit("campaign", node_group="mail", delay="1h")
    guide = execute(["from __future__ import annotations", *blocks("admin-calls.md")], tracker=tracker, client=client)
    assert (guide["created"], guide["deleted"], guide["cancelled"], len(guide["preview"].times)) == (True, True, 1, 3)
    assert "digest-7 0 8 * * 1" in capsys.readouterr().out
    job = client.submit(guide["import_rows"], 2)
    first = guide["status"](job.id)
    assert (first["lines"], first["ended"], first["progress"]) == ([], False, None)
    with tracker:
        job.result(TIMEOUT)
    second = guide["status"](job.id, first["cursor"])
    assert (second["lines"], second["ended"]) == (["imported row 1", "imported row 2"], True)
    assert guide["status"](job.id, second["cursor"])["lines"] == []
    cancelled = run_job(tracker, guide["import_rows"], 2, cancelled=True)
    assert cancelled.outcome != "EXECUTE_SUCCESS" and "imported" not in str(cancelled.logs)


def test_failures_guide() -> None:
    """`test_sentry.py` runs the Sentry recipe."""
    tracker, messages, failed = TaskTracker("failures-guide"), list[str](), dict[int, str]()
    application = {"record": messages.append, "convert_upload": lambda _: 1 / 0, "mark_as_failed": failed.__setitem__}
    guide = execute(blocks("failures.md")[:2], tracker=tracker, **application)
    with RecordingTransport() as recorder:
        JobClient().submit(guide["convert"], 7)
        recorder.run(tracker)
    assert messages == [f"convert has failed (error) with {left} retries left: division by zero" for left in (2, 1, 0)]
    assert failed == {7: "ZeroDivisionError: division by zero"}


def test_values_guide() -> None:
    execute(blocks("values.md"))


def test_middleware_guide(raftsman_cluster: DevCluster) -> None:
    tenancy, tracing = blocks("middleware.md")
    execute([tracing])
    guide = execute([tenancy])
    whose = guide["tracker"].job("whose")(lambda: guide["tenant"].get())
    with pytest.raises(Rejected, match="no tenant"):
        guide["client"].submit(whose)
    guide["tenant"].set("acme")
    with guide["tracker"]:
        assert guide["client"].submit(whose).result(TIMEOUT) == "acme"


def stop_current_job() -> None:
    job = raftsman.current_job()
    assert job is not None
    job._stop.set()
    job.sleep(TIMEOUT)


def test_checkpoints_guide(raftsman_cluster: DevCluster) -> None:
    tracker, client = TaskTracker("checkpoints-guide"), JobClient(node_group="checkpoints-guide")
    imports = "import asyncio; from dataclasses import dataclass; from raftsman.testing import run_job"
    services: dict[str, Any] = {"pay": lambda order_id, key: f"charge {order_id}", "ship": "{} for {}".format}
    stored, released = list[int](), list[str]()
    services.update(read_rows=lambda start, limit: range(250)[start : start + limit], store_rows=stored.extend)
    services.update(rent_machine=lambda: "m1", render_on=lambda _: stop_current_job(), release_machine=released.append)
    guide = execute([imports, *blocks("checkpoints.md")], tracker=tracker, client=client, **services)
    guide["test_fulfil"]()
    guide["test_import_continues_after_a_deploy"]()
    guide["reserve"] = lambda _: guide["asyncio"].wait_for(guide["asyncio"].sleep(TIMEOUT), 0)
    assert run_job(tracker, guide["reserve_in_time"], 7).checkpoints["reserve"].value() is False
    run_job(tracker, "video.render")
    assert (stored, released) == (list(range(250)), ["m1"])
    assert run_job(tracker, "refund.review", signals=[("rejected", "too late")]).result() == "rejected: too late"
    assert run_job(tracker, "refund.review", resume=run_job(tracker, "refund.review")).result() == "expired"
    with tracker:
        assert guide["job"].result(TIMEOUT) == "charge 7 for A1"
    assert guide["job"].info().run.has_checkpoints


def test_gates_guide(raftsman_cluster: DevCluster) -> None:
    client = JobClient(node_group="gates-guide")
    imports = "from datetime import date, datetime"
    execute([imports, *blocks("gates.md")], tracker=TaskTracker("gates-guide"), client=client)
    assert client.gates().get("exports").gate.concurrency == 4
    for task in ("payroll", "sync"):
        assert client.task(task).cancel()
    client.calendars().delete("office")


def test_outbox_guide() -> None:
    tracker, db = TaskTracker("outbox-guide"), unittest.mock.MagicMock()
    ship = tracker.job("ship")(lambda order: None)
    guide = execute(blocks("outbox.md"), tracker=tracker, ship=ship, Order=Order, unittest=unittest)
    with RecordingTransport() as recorder:
        guide["test_place_order"](recorder)
        guide["place_order"](db, Order(8))
    assert json.loads(db.execute.call_args.args[1][0])["payload"] == {"id": 8}


def test_a_request_id_does_not_cover_the_trace_context(raftsman_cluster: DevCluster) -> None:
    client = JobClient(node_group="key-trace")
    first, second = (client.submit("k", request_id="key-trace", traceparent=f"00-{n * 32}-{n * 16}-01") for n in "12")
    assert first.id == second.id
