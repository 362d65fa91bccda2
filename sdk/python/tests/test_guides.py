"""Runs the code of the guides. The tests of the cluster and of workflows run that of their own guides."""

from __future__ import annotations

import contextlib
import contextvars
import re
import sqlite3
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

import raftsman
from raftsman import JobClient, NotApplied, Rejected, TaskTracker
from raftsman.dev import DevCluster
from raftsman.testing import RecordingTransport, run_job
from workers import TIMEOUT

DOCS = Path(__file__).parent.parent / "docs"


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
    tracker, messages = TaskTracker("failures-guide"), list[str]()
    execute(blocks("failures.md")[:1], tracker=tracker, notify_support=messages.append)
    divide = tracker.job("divide", max_retries=1)(lambda: 1 / 0)
    first = run_job(tracker, divide)
    assert messages == []
    run_job(tracker, divide, resume=first)
    assert messages == ["divide has failed for good (error): division by zero"]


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


@pytest.fixture
def outbox(tmp_path: Path) -> Iterator[tuple[dict[str, Any], sqlite3.Connection]]:
    guide = execute(blocks("outbox.md"))
    with contextlib.closing(sqlite3.connect(tmp_path / "shop.db")) as database:
        database.executescript(guide["SCHEMA"])
        yield guide, database


def test_a_rolled_back_transaction_submits_no_job(raftsman_cluster: DevCluster, outbox: Any) -> None:
    (guide, database), client = outbox, JobClient(node_group="outbox-rollback")
    with database:
        database.execute("INSERT INTO outbox (id, kind, payload, options) VALUES ('invalid', '', 'null', '{}')")
    guide["place_order"](database, 7)
    with pytest.raises(sqlite3.IntegrityError):
        guide["place_order"](database, 7)
    guide["relay"](database, client)
    assert len(list(client.jobs(node_group="outbox-rollback"))) == 1
    assert database.execute("SELECT id FROM outbox WHERE error IS NOT NULL").fetchall() == [("invalid",)]


def test_a_relay_that_dies_before_the_delete_submits_one_job(raftsman_cluster: DevCluster, outbox: Any) -> None:
    (guide, database), shipped = outbox, list[Any]()
    tracker, client = TaskTracker("outbox"), JobClient(node_group="outbox")
    tracker.job("order.ship")(lambda order: shipped.append(order))
    guide["place_order"](database, 7)
    database.execute("CREATE TRIGGER crash BEFORE DELETE ON outbox BEGIN SELECT RAISE(ABORT, 'the relay died'); END")
    with pytest.raises(sqlite3.IntegrityError, match="the relay died"):
        guide["relay"](database, client)
    with tracker:
        (first,) = client.jobs(node_group="outbox")
        client.job(first.job_id).result(TIMEOUT)
    database.execute("DROP TRIGGER crash")
    guide["relay"](database, JobClient(node_group="outbox"))
    assert [job.job_id for job in client.jobs(node_group="outbox")] == [first.job_id]
    assert (shipped, database.execute("SELECT * FROM outbox").fetchall()) == ([{"order_id": 7}], [])


def test_a_request_id_does_not_cover_the_trace_context(raftsman_cluster: DevCluster) -> None:
    client = JobClient(node_group="key-trace")
    first, second = (client.submit("k", request_id="key-trace", traceparent=f"00-{n * 32}-{n * 16}-01") for n in "12")
    assert first.id == second.id


@pytest.mark.parametrize("was_accepted", [True, False])
def test_a_mismatch_deletes_a_row_only_if_its_job_exists(raftsman_cluster: DevCluster, outbox: Any, was_accepted: bool) -> None:
    (guide, database), client, group = outbox, JobClient(), f"outbox-mismatch-{was_accepted}"
    guide["place_order"](database, 7, node_group=group, **({"priority": 5} if was_accepted else {"gate": "missing"}))
    for change in ("DELETE", "UPDATE"):
        database.execute(f"CREATE TRIGGER no_{change} BEFORE {change} ON outbox BEGIN SELECT RAISE(ABORT, 'died'); END")
    with pytest.raises(sqlite3.IntegrityError, match="died"):
        guide["relay"](database, client)
    database.executescript("DROP TRIGGER no_DELETE; DROP TRIGGER no_UPDATE")
    database.execute("UPDATE outbox SET options = json_remove(options, '$.priority', '$.gate')")
    guide["relay"](database, client)
    assert database.execute("UPDATE outbox SET error = NULL").rowcount == (0 if was_accepted else 1)
    guide["relay"](database, client)
    assert (len(list(client.jobs(node_group=group))), database.execute("SELECT * FROM outbox").fetchall()) == (1, [])


def test_a_row_with_a_stored_rejection_is_submitted_after_the_fix(raftsman_cluster: DevCluster, outbox: Any) -> None:
    (guide, database), client = outbox, JobClient(node_group="outbox-gate")
    guide["place_order"](database, 7, gate="carrier")
    guide["relay"](database, client)
    assert "carrier" in database.execute("SELECT error FROM outbox").fetchone()[0]
    client.gates().set(raftsman.Gate("carrier", concurrency=1))
    with database:
        database.execute("UPDATE outbox SET error = NULL")
    guide["relay"](database, client)
    assert (len(list(client.jobs(node_group="outbox-gate"))), database.execute("SELECT * FROM outbox").fetchall()) == (1, [])


def test_a_full_node_group_or_a_proxy_only_postpones_its_rows(outbox: Any) -> None:
    (guide, database), attempts = outbox, []

    class Client:
        def submit(self, *_: Any, node_group: str, **options: Any) -> None:
            attempts.append(node_group)
            if node_group == "full":
                raise NotApplied("the node group is full", reason="BUSY")
            if node_group == "proxied":
                raise Rejected("unexpected response with status 404")

    for order_id, group in enumerate(["full", "full", "proxied", "mail"]):
        guide["place_order"](database, order_id, node_group=group)
    guide["relay"](database, Client())
    assert attempts == ["full", "proxied", "mail"]
    assert database.execute("SELECT key_suffix, error, due_at > 0 FROM outbox").fetchall() == [(0, None, 1)] * 3
