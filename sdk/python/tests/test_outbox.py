"""Tests submits that name a transaction, and compares their rows and checks with a cluster."""

import asyncio
import contextlib
import http.client
import json
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from jobtracker import jobtracker
from raftsman import AsyncJobClient, Gate, Job, JobClient, JobContext, Middleware, Rejected, RunFailure, Step, Steps, TaskTracker
from raftsman._encoding._serialization import decode_field
from raftsman.dev import DevCluster
from raftsman.testing import RecordingTransport
from workers import TIMEOUT

MIB = 1 << 20


def insert(table: list[str], row: str) -> None:
    table.append(row)


async def insert_async(table: list[str], row: str) -> None:
    await asyncio.sleep(0)
    table.append(row)


class Awaited:
    """Calls an `AsyncJobClient` like a blocking one."""

    def __init__(self, *args: Any, **settings: Any) -> None:
        if function := settings.get("outbox"):

            async def outbox(transaction: object, row: str) -> None:
                await asyncio.sleep(0)
                function(transaction, row)

            settings["outbox"] = outbox
        self.client = AsyncJobClient(*args, **settings)

    def __getattr__(self, name: str) -> Callable[..., Any]:
        return lambda *args, **options: asyncio.run(getattr(self.client, name)(*args, **options))


@pytest.fixture(params=[JobClient, Awaited])
def new_client(request: pytest.FixtureRequest) -> Iterator[Callable[..., Any]]:
    """Creates clients of a JobTracker that must get no request."""
    with jobtracker(lambda _: {}) as server:
        yield lambda **settings: request.param(server.address, **settings)
        assert server.requests.empty()


class Tenant(Middleware):
    def __init__(self) -> None:
        self.errors: list[Exception] = []

    @contextlib.contextmanager
    def around_submit(self, job: Job) -> Iterator[None]:
        job.options.setdefault("params", {})["tenant"] = "acme"
        try:
            yield
        except Exception as error:
            self.errors.append(error)
            raise


def test_a_row_has_what_a_direct_submit_sends(new_client: Callable[..., Any]) -> None:
    ship = TaskTracker("shop").job("ship", priority=5)(lambda order: None)
    table, recorder = list[str](), RecordingTransport()
    client = new_client(outbox=insert, middleware=[Tenant()])
    assert client.submit(ship, {"to": "订"}, transaction=table, max_retries=3) is None
    with recorder:
        client.submit(ship, {"to": "订"}, max_retries=3)
    (row,) = map(json.loads, table)
    assert row["task_id"] and row == {**recorder.jobs()[0].all, "task_id": row["task_id"], "payload": {"to": "订"}}
    assert table[0] == JobClient(middleware=[Tenant()]).outbox_json(ship, {"to": "订"}, max_retries=3, task_id=row["task_id"])


def test_a_batch_is_checked_before_its_first_insert(new_client: Callable[..., Any]) -> None:
    table, client = list[str](), new_client(outbox=insert)
    with pytest.raises(Rejected, match="job 1: kind"):
        client.submit_many([Job("first"), Job("")], transaction=table)
    assert table == []
    assert client.submit_many((Job(kind) for kind in "abc"), transaction=table) is None
    assert [json.loads(row)["kind"] for row in table] == ["a", "b", "c"]
    assert len({json.loads(row)["task_id"] for row in table}) == 3


def test_an_error_of_the_insert_reaches_middleware_and_the_caller_once(new_client: Callable[..., Any]) -> None:
    error, calls, tenant, recorder = ConnectionError("closed"), list[str](), Tenant(), RecordingTransport()

    def fail(_: object, row: str) -> None:
        calls.append(row)
        raise error

    with pytest.raises(ConnectionError) as raised:
        new_client(outbox=fail, middleware=[tenant], transport=recorder).submit("k", transaction="tx")
    assert raised.value is error and tenant.errors == [error]
    assert len(calls) == 1 and recorder.jobs() == []


@pytest.mark.parametrize(
    ("outbox", "options", "field"),
    [
        (None, {"transaction": []}, "outbox"),
        (insert, {"transaction": None}, "transaction"),
        (insert, {"transaction": [], "request_id": "r"}, "request_id"),
    ],
)
def test_a_mistake_never_becomes_a_direct_submit(new_client: Callable[..., Any], outbox: Any, options: Any, field: str) -> None:
    client = new_client(outbox=outbox)
    for call, jobs in ((client.submit, "k"), (client.submit_many, [Job("k")])):
        with pytest.raises(Rejected, match=field) as raised:
            call(jobs, **options)
        assert (raised.value.reason, list(raised.value.fields)) == ("INVALID_ARGUMENT", [field])
    assert not options["transaction"]


def test_only_the_async_client_takes_an_async_function() -> None:
    table, recorder = list[str](), RecordingTransport()
    client = AsyncJobClient(outbox=insert_async, transport=recorder)
    with pytest.raises(TypeError, match="AsyncJobClient"):
        client.client.submit("k", transaction=table)
    assert (table, recorder.jobs()) == ([], [])
    asyncio.run(client.submit("k", transaction=table))
    asyncio.run(AsyncJobClient(outbox=insert, transport=recorder).submit("k", transaction=table))
    assert len(table) == 2
    with pytest.raises(TypeError, match="invalid outbox"):
        JobClient(outbox="postgres://shop")  # type: ignore[call-overload]


@pytest.mark.parametrize("outbox", [None, insert])
def test_a_recorded_job_has_its_transaction_and_runs(new_client: Callable[..., Any], outbox: Any) -> None:
    table, recorder, tracker, failures = list[str](), RecordingTransport(), TaskTracker(), list[tuple[Any, RunFailure]]()

    @tracker.job("mail")
    def mail(to: dict[str, float]) -> None:
        raise ValueError("bad address")

    @tracker.failure_handler(mail)
    def mail_failed(ctx: JobContext, failure: RunFailure) -> None:
        failures.append((ctx.payload, failure))

    client = new_client(outbox=outbox, transport=recorder)
    client.submit(mail, b'{"total": 12.50}', transaction=table)
    client.submit("direct", node_group="elsewhere")
    with pytest.raises(Rejected, match=r"debounce\.delay"):
        client.submit(mail, task_id="t", debounce=0, transaction=table)
    first, second = recorder.jobs()
    assert first.transaction is table and second.transaction is None and len(table) == (1 if outbox else 0)
    recorder.run(tracker)
    ((payload, failure),) = failures
    assert (payload, failure.message) == (b'{"total": 12.50}', "ValueError: bad address") and "Traceback" in failure.error


def post(cluster: DevCluster, row: str) -> Any:
    with contextlib.closing(http.client.HTTPConnection(cluster.addresses, timeout=TIMEOUT)) as connection:
        connection.request("POST", "/v1/jobs", row.encode(), {"Content-Type": "application/json"})
        return json.load(connection.getresponse())


def test_a_payload_is_readable_and_arrives_unchanged(raftsman_cluster: DevCluster) -> None:
    embedded = ['{"b":12.50, "a":9007199254740993}', '[1e999,\n"订<\\ud800"]', '{"a":1,"a":2}', f"[{'7' * 5000}]"]
    texts = ["", "订单", '"quoted"', "null", "7", " {}", "[]\n", "[NaN]", '{"a":1},"priority":{}', '["\0"]', "[" * 500_000 + "]"]
    tracker = TaskTracker("outbox-payloads")

    @tracker.job("echo")
    def echo(ctx: JobContext) -> int:
        return payloads.index(ctx.payload)

    payloads, table = [*(text.encode() for text in embedded + texts), b'["\xff"]'], list[str]()
    client = JobClient(raftsman_cluster.addresses, node_group="outbox-payloads", outbox=insert)
    client.submit_many([Job("echo", payload) for payload in payloads], transaction=table)
    for row, text in zip(table, embedded + [json.dumps(text, ensure_ascii=False) for text in texts], strict=False):
        assert f'"payload":{text}' in row and "payload_base64" not in row
    assert "payload" not in json.loads(table[-1]) and decode_field(json.loads(table[-1]), "payload") == payloads[-1]
    with tracker:
        results = [client.job(post(raftsman_cluster, row)["job_id"]).result(TIMEOUT) for row in table]
    assert results == list(range(len(payloads)))


def numbered(count: int) -> dict[str, str]:
    return {str(number): "" for number in range(count)}


GATE = Gate("g", concurrency=1)
#: A field, options at its limit, and options beyond it.
LIMITS: list[tuple[str, dict[str, Any], dict[str, Any]]] = [
    ("payload", {"payload": bytes(MIB)}, {"payload": "订" * (MIB // 3 + 1)}),
    ("task_id", {"task_id": "😀" * 256}, {"task_id": "t" * 257}),
    ("task_id", {"task_id": "\xa0\u200b\u2028"}, {"task_id": "\x85"}),
    ("task_id", {"task_id": " "}, {"task_id": ""}),
    ("task_id", {"task_id": "7"}, {"task_id": 7}),
    ("node_group", {"node_group": "订" * 64}, {"node_group": "g" * 65}),
    ("kind", {"kind": "订" * 64}, {"kind": ""}),
    ("kind", {"kind": "", "steps": Steps(Step("k"))}, {"kind": "k\n"}),
    ("content_type", {"content_type": "c" * 64}, {"content_type": "c" * 65}),
    ("owner", {"owner": ""}, {"owner": "o" * 65}),
    ("submit_node_group", {"feedback": ""}, {"feedback": "f" * 65}),
    ("description", {"description": "\n" * 1024}, {"description": "订" * 342}),
    ("trace.traceparent", {"traceparent": "t" * 1024}, {"traceparent": "t" * 1025}),
    ("params", {"params": numbered(128)}, {"params": numbered(128), "secret_params": {"s": ""}}),
    ("params", {"params": {"p": "订" * 21845}}, {"params": {"pp": "订" * 21845}}),
    ("params", {"params": {"user": "7"}}, {"params": {"user": 7}}),
    ("tags", {"tags": [*numbered(16), "0"]}, {"tags": [*numbered(17)]}),
    ("tags", {"tags": {"urgent"}}, {"tags": "urgent"}),
    ("tags[1]", {"tags": ["a", "订" * 64]}, {"tags": ["a", ""]}),
    ("gate.name", {"gate": Gate("订" * 64, concurrency=1)}, {"gate_key": "k"}),
    ("gate.key", {"gate": GATE, "gate_key": "k" * 256}, {"gate": GATE, "gate_key": "订" * 86}),
    ("gate.key", {"gate": GATE, "gate_key": ""}, {"gate": GATE, "gate_key": "\t"}),
    ("debounce.delay", {"debounce": 0.001}, {"debounce": "0.9ms"}),
    ("debounce.delay", {"debounce": "3660d"}, {"debounce_max_wait": 5}),
    ("debounce.max_wait", {"debounce": 60, "debounce_max_wait": "1 min"}, {"debounce": 60, "debounce_max_wait": 59.999}),
    ("debounce", {"delay": 0}, {"debounce": 1, "delay": 1}),
    ("on_conflict", {"debounce": 1, "on_conflict": "REPLACE"}, {"debounce": 1, "on_conflict": "IGNORE"}),
    ("retry.retries_max", {"max_retries": 10_000}, {"max_retries": 10_001}),
    ("retry.retries_max", {"max_retries": "3"}, {"max_retries": -1}),
    ("retry.fixed", {"retry_delay": " 4w 2d"}, {"retry_delay": "30d1ms"}),
    ("retry.exponential.initial", {"retry_delay": 0}, {"retry_delay": 0, "retry_delay_max": 1}),
    ("retry.exponential.max", {"retry_delay_max": 1}, {"retry_delay_max": 0.999}),
    ("retry.exponential.max", {"retry_delay_max": "720 hours"}, {"retry_delay_max": "720.5 hours"}),
    ("at_most_once", {"at_most_once": True, "max_retries": 0}, {"at_most_once": True, "max_retries": 1}),
    ("reclaims_max", {"reclaims_max": 1000}, {"reclaims_max": 1001}),
    ("reclaims_max", {"reclaims_max": None}, {"reclaims_max": -1}),
    ("failure_handler", {"failure_handler": ""}, {"failure_handler": "k"}),
    ("failure_handler", {"failure_handler": "h" * 64}, {"failure_handler": "sh"}),
    ("run_timeout", {"run_timeout": "3660d"}, {"run_timeout": "3660d1ms"}),
    ("run_timeout", {"run_timeout": "1h30m"}, {"run_timeout": "30m1h"}),
    ("start_deadline", {"start_deadline": "0.001s"}, {"start_deadline": 0}),
    ("misfire_after", {"misfire_after": 0}, {"misfire_after": "soon"}),
    ("trigger_delay", {"delay": "9999w"}, {"delay": -1}),
    ("repeat.interval", {"every": "3660d"}, {"every": 0}),
    ("spread", {"every": "2d", "spread": "24h"}, {"every": "2d", "spread": "25h"}),
    ("notify.finish_within", {"notify_finish_within": None}, {"notify_finish_within": 0}),
]


@pytest.mark.parametrize("index", range(len(LIMITS)), ids=[field for field, _, _ in LIMITS])
def test_a_row_has_the_limits_of_the_cluster(raftsman_cluster: DevCluster, index: int) -> None:
    field, *cases = LIMITS[index]
    valid, invalid = ({"kind": "k", "task_id": f"limit-{index}", **options} for options in cases)
    client, table = JobClient(raftsman_cluster.addresses, node_group="outbox-limits", outbox=insert), list[str]()
    with pytest.raises(Rejected) as direct:
        client.submit(**invalid)
    with pytest.raises(Rejected) as checked:
        client.submit(**invalid, transaction=table)
    assert (checked.value.reason, list(checked.value.fields), table) == (direct.value.reason, [field], [])
    assert field in str(direct.value)
    client.submit(**valid, transaction=table)
    response = post(raftsman_cluster, table[0])
    assert "job_id" in response, response
    client.job(response["job_id"]).cancel()


@pytest.mark.parametrize(
    "job",
    [
        Job(Steps(*(Step("k", name=f"s{number}", payload="x" * MIB) for number in range(5)))),
        Job(Steps(*(Step("k", name=f"s{number}", payload=bytes(MIB)) for number in range(3)))),
        Job("k", labels={"os": "\ud800"}),
    ],
)
def test_a_row_that_the_cluster_cannot_read_is_rejected(job: Job) -> None:
    with pytest.raises(Rejected) as raised:
        JobClient().outbox_json(job.kind, **job.options)
    assert list(raised.value.fields) == ["job"]
