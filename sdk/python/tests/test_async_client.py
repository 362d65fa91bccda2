"""Tests that the asynchronous client matches the synchronous one, and runs on the event loop."""

from __future__ import annotations

import asyncio
import inspect
import os
import ssl
import subprocess
import threading
from collections.abc import Callable
from dataclasses import dataclass
from datetime import UTC, date, datetime
from pathlib import Path
from typing import Any

import pytest

import raftsman
from jobtracker import HANG_UP, Request, error_body, jobtracker
from raftsman import Access, AsyncJobClient, Feedback, Gate, Job, JobClient, NotApplied, OutcomeUnknown, Steps, TaskTracker
from raftsman.dev import DevCluster
from workers import TIMEOUT

ACCEPTED = {"job_id": "42.0", "outcome": "ACCEPTED", "revision": 1}
NOW = datetime(2031, 1, 1, tzinfo=UTC)


def calls(kind: type) -> dict[str, list[tuple[str, Any, Any]]]:
    methods = {name: value for name, value in vars(kind).items() if inspect.isfunction(value) and not name.startswith("_")}
    return {
        name: [(item.name, item.kind, item.default) for item in inspect.signature(method).parameters.values()]
        for name, method in methods.items()
    }


@pytest.mark.parametrize("name", ["JobClient", "JobHandle", "Gates", "Calendars", "Listener", "Group", "Schedules"])
def test_both_clients_have_the_same_calls(name: str) -> None:
    awaitable = calls(getattr(raftsman, f"Async{name}"))
    awaitable.pop("call", None)
    assert awaitable == calls(getattr(raftsman, name))


#: A use of each call that sends requests, by the object that has it.
USES: dict[str, dict[str, Callable[[Any], Any]]] = {
    "JobClient": {
        "submit": lambda client: client.submit("k", 1, request_id="r", labels={"a": "b"}),
        "cron": lambda client: client.cron("k", "@daily", 1, task_id="t"),
        "submit_many": lambda client: client.submit_many([Job("k")], request_id="r"),
        "task": lambda client: client.task("t", "g"),
        "signal_task": lambda client: client.signal_task("t", "go", 1, node_group="g", request_id="r"),
        "jobs": lambda client: client.jobs(newest_first=True),
        "groups": lambda client: client.groups(),
    },
    "JobHandle": {
        "result": lambda job: job.result(),
        "wait": lambda job: job.wait(),
        "info": lambda job: job.info(),
        "logs": lambda job: job.logs(),
        "steps": lambda job: job.steps(run_id="1.0/2"),
        "children": lambda job: job.children("s", only="FAILED"),
        "explain": lambda job: job.explain("s", run_id="1.0/2"),
        "checkpoints": lambda job: job.checkpoints("a", run_id="1.0/2"),
        "signal": lambda job: job.signal("go", 1, run_id="1.0/2", request_id="r"),
        "approve": lambda job: job.approve("s", "why"),
        "reject": lambda job: job.reject("s", "why"),
        "backfill": lambda job: job.backfill(NOW, NOW, parallel=2, missing=True, allow_repeat=True, priority=3, dry_run=True),
        "cancel": lambda job: job.cancel("why"),
        "terminate": lambda job: job.terminate("why"),
        "suspend": lambda job: job.suspend("why"),
        "resume": lambda job: job.resume("why"),
        "trigger": lambda job: job.trigger("why", payload=1, params={"a": "b"}),
        "start_run": lambda job: job.start_run("why", payload=1, params={"a": "b"}, request_id="r"),
        "retry": lambda job: job.retry("why", include_failed=True, rerun=["a"], skip=["b"], allow_repeat=True),
        "dismiss": lambda job: job.dismiss("why"),
        "delete": lambda job: job.delete("why"),
        "update": lambda job: job.update(payload=1, expected_revision=2, reason="why", priority=3),
    },
    "Gates": {
        "list": lambda gates: gates.list(),
        "get": lambda gates: gates.get("g", keys_max=3),
        "key": lambda gates: gates.key("g", "k"),
        "set": lambda gates: gates.set(Gate("g", 1), expected_revision=2),
        "set_key": lambda gates: gates.set_key("g", "k", None),
        "release": lambda gates: gates.release("g", "k"),
        "reset": lambda gates: gates.reset("g", "k"),
        "delete": lambda gates: gates.delete("g"),
    },
    "Group": {
        "counts": lambda group: group.counts(),
        "workers": lambda group: group.workers(),
        "pause": lambda group: group.pause("why"),
        "resume": lambda group: group.resume(),
        "cancel_waiting": lambda group: group.cancel_waiting("why"),
    },
    "Schedules": {
        "put": lambda schedules: schedules.put("k", 1, task_id="t", every=60),
        "list": lambda schedules: schedules.list("g"),
        "delete": lambda schedules: schedules.delete("t", "g"),
        "preview": lambda schedules: schedules.preview("@daily", "Asia/Shanghai", 3, NOW),
    },
    "Calendars": {
        "list": lambda calendars: calendars.list(),
        "get": lambda calendars: calendars.get("c"),
        "set": lambda calendars: calendars.set("c", holidays=[date(2031, 1, 1)], weekend=[5], expected_revision=2),
        "delete": lambda calendars: calendars.delete("c"),
    },
}
RUN = {"run_id": "1.0/0", "result": "7"}
STORED = {
    "job_id": "1.0",
    "state": "READY",
    "revision": 1,
    "spec": {"task_id": "t", "node_group": "g", "kind": "k", "cron": {"expression": "@daily"}},
    "run": RUN,
}
#: One response that is valid for every request.
UNIVERSAL = {
    **ACCEPTED,
    "done": True,
    "state": "SUCCEEDED",
    "run": RUN,
    "run_id": "1.0/0",
    "job": STORED,
    "jobs": [STORED],
    "results": [ACCEPTED],
    "steps": [{"step": {"name": "s", "approval": True}}],
    "calendar": {"name": "c"},
    **{name: [] for name in ("calendars", "causes", "checkpoints", "gates", "runs", "signals")},
    "node_groups": [{"name": "g"}],
    "total": {"ready": 3},
    "nodes": [{"identity": "w1"}],
    "cancelled": 2,
    "schedules": [{"job": STORED, "health": "HEALTHY"}],
    "instants": [{"time": "2031-01-02T00:00:00Z"}],
    "description": "daily",
    "exists": False,
    "changed": True,
    "deleted": True,
    "committed": {},
    "children": [{"job_id": "2.0", "state": "SUSPENDED"}],
    "gate": {"name": "g", "node_group": "g"},
    "entries": [{"level": "INFO", "type": "BIZ", "text": "line"}],
}


@pytest.mark.parametrize("name", USES)
def test_both_clients_send_the_same_requests_and_return_the_same_values(name: str) -> None:
    without_requests = {"job", "gates", "group", "calendars", "listen", "close", "outbox_json"}
    assert USES[name].keys() == calls(getattr(raftsman, name)).keys() - without_requests
    seen: list[Any] = []

    def respond(request: Request) -> Any:
        seen.append((request.method, request.path, request.body, "Idempotency-Key" in request.headers))
        is_last = "page_token" in request.path or (request.body or {}).get("page_token")
        return {**UNIVERSAL, "next_page_token": "" if is_last else "next"}

    def comparable(value: Any) -> Any:
        if isinstance(value, raftsman.Backfill):
            return comparable(value.job), value.count
        if isinstance(value, (list, tuple)) or inspect.isgenerator(value):
            return [comparable(item) for item in value]
        return value.job if isinstance(value, raftsman.AsyncJobHandle) else value

    def subject(client: Any) -> Any:
        parts = {"Gates": client.gates(), "Calendars": client.calendars(), "Group": client.group(), "Schedules": client.schedules}
        return {"JobClient": client, "JobHandle": client.job("1.0"), **parts}[name]

    async def use_async(address: str, use: Callable[[Any], Any]) -> Any:
        async with AsyncJobClient(address) as client:
            value = use(subject(client))
            return [item async for item in value] if inspect.isasyncgen(value) else await value

    with jobtracker(respond) as server:
        for call, use in USES[name].items():
            with JobClient(server.address) as client:
                expected, requests = comparable(use(subject(client))), list(seen)
            seen.clear()
            assert comparable(asyncio.run(use_async(server.address, use))) == expected, call
            assert seen == requests and requests, call
            seen.clear()


async def serve(handle: Callable[..., Any], context: ssl.SSLContext | None = None) -> tuple[asyncio.AbstractServer, str]:
    server = await asyncio.start_server(handle, "127.0.0.1", 0, ssl=context)
    return server, f"127.0.0.1:{server.sockets[0].getsockname()[1]}"


def test_waits_use_no_threads_and_a_cancel_closes_their_connections() -> None:
    async def program() -> None:
        events: asyncio.Queue[str] = asyncio.Queue()

        async def never_respond(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            await reader.readuntil(b"\r\n\r\n")
            events.put_nowait("request")
            await reader.read()
            writer.close()
            events.put_nowait("closed")

        server, address = await serve(never_respond)
        threads = set(threading.enumerate())
        async with AsyncJobClient(address) as client:
            waits = [asyncio.ensure_future(client.job(f"{number}.0").result()) for number in range(50)]
            # Eight waits have their own connections, and the others share one.
            assert [await events.get() for _ in range(9)] == ["request"] * 9
            assert set(threading.enumerate()) <= threads
            for wait in waits:
                wait.cancel()
            assert [await events.get() for _ in range(9)] == ["closed"] * 9
            await asyncio.wait(waits)
            assert all(wait.cancelled() for wait in waits)
        server.close()

    asyncio.run(asyncio.wait_for(program(), TIMEOUT))


def test_a_finished_job_does_not_queue_behind_more_waits_than_fit_into_a_request(raftsman_cluster: DevCluster) -> None:
    async def program() -> None:
        async with AsyncJobClient(node_group="many-waits") as client:
            slow, quick = [await client.submit("k") for _ in range(2)]
            waits = [asyncio.ensure_future(slow.wait()) for _ in range(2500)]
            await quick.cancel()
            assert (await quick.wait()).state == "CANCELLED"
            with pytest.raises(raftsman.NotFinished, match="state: READY"):
                await slow.wait(0.01)
            with pytest.raises(raftsman.NotFound):
                await client.job("999999.0").wait()
            assert not any(wait.done() for wait in waits)
            await slow.cancel()
            assert {ended.state for ended in await asyncio.gather(*waits)} == {"CANCELLED"}

    asyncio.run(asyncio.wait_for(program(), TIMEOUT))


def test_retries_fail_over_with_the_same_key_and_report_an_unknown_outcome() -> None:
    responses: list[Any] = [(503, error_body("NO_LEADER")), ACCEPTED]
    with jobtracker(lambda _: HANG_UP) as broken, jobtracker(lambda _: responses.pop(0)) as working:
        client = AsyncJobClient(f"{broken.address},{working.address}")
        assert asyncio.run(client.submit("k")).id == "42.0"
        assert len({server.next().headers["Idempotency-Key"] for server in (broken, working, broken, working)}) == 1
        with pytest.raises(OutcomeUnknown):
            asyncio.run(AsyncJobClient(broken.address, request_timeout=3).submit("k"))
        with pytest.raises(ValueError, match="invalid request_id"):
            asyncio.run(client.submit("k", request_id="two\r\nlines"))


def test_a_rotated_token_is_read_again_and_never_sent_in_plain_text(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    token = tmp_path / "token"

    def respond(request: Request) -> Any:
        return (
            ACCEPTED
            if request.headers["Authorization"] == f"Bearer {token.read_text()}"
            else (401, error_body("UNAUTHENTICATED"))
        )

    async def program(address: str) -> None:
        token.write_text("old")
        async with AsyncJobClient(address, access=Access(token_file=str(token))) as client:
            await client.submit("k")
            token.write_text("new")
            await client.submit("k")
        monkeypatch.setattr("raftsman._api._access._is_loopback", lambda _: False)
        with pytest.raises(NotApplied, match="cannot send a token .* in plain text"):
            await client.submit("k")

    with jobtracker(respond) as server:
        asyncio.run(program(server.address))


def test_tls_is_verified_and_a_chunked_response_is_read(tmp_path: Path) -> None:
    for command in (["ca", "create"], ["cert", "create", "n1", "127.0.0.1"]):
        subprocess.run(
            [os.environ.get("RAFTSMAN_BINARY", "raftsman"), "tls", *command], cwd=tmp_path, check=True, capture_output=True
        )
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(tmp_path / "n1.pem", tmp_path / "n1-key.pem")

    async def respond(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.readuntil(b"{}")
        writer.write(b'HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nb\r\n{"outcome":\r\nc;x\r\n"CANCELLED"}\r\n0\r\n\r\n')
        writer.close()

    async def program() -> None:
        server, address = await serve(respond, context)
        async with AsyncJobClient(address, access=Access(ca_file=str(tmp_path / "ca.pem"))) as client:
            assert await client.job("1.0").cancel() == "CANCELLED"
        with pytest.raises(NotApplied, match="certificate is not trusted"):
            await AsyncJobClient(f"https://{address}").job("1.0").cancel()
        server.close()

    asyncio.run(program())


@dataclass
class Label:
    code: int


def test_typed_results_and_feedback_on_a_real_cluster(raftsman_cluster: DevCluster) -> None:
    tracker = TaskTracker("async-client")

    @tracker.job("label")
    def label(code: int) -> Label:
        return Label(code)

    @tracker.job("plan", may_spawn=[label])
    def plan() -> Steps:
        return Steps().then(label, 3)

    async def program() -> None:
        received: asyncio.Queue[Feedback] = asyncio.Queue()
        # The server has no TLS, so this also covers the fallback to plain text.
        client = AsyncJobClient(access=Access(tls="prefer"), typed_results=True)
        async with client, client.listen("async-feedback", received.put):
            job = await client.submit(label, 7, feedback="async-feedback")
            assert await job.result(TIMEOUT) == Label(7)
            assert (await asyncio.wait_for(received.get(), TIMEOUT)).job_id == job.id
            assert await (await client.submit(plan)).result(TIMEOUT) == {"code": 3}

    with tracker:
        asyncio.run(program())
        assert JobClient(typed_results=True).submit(label, 7).result(TIMEOUT) == Label(7)
        assert JobClient().submit(label, 7).result(TIMEOUT) == {"code": 7}
