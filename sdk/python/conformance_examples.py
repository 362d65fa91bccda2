"""Example jobs that together set every field of the API's `Job` through the SDK's typed API."""

from datetime import UTC, datetime, timedelta
from typing import Any

from raftsman import Breaker, Condition, Gate, Job, JobClient, Rejected, Step, Steps


def submit_examples(client: JobClient, node_group: str) -> dict[str, Any]:
    """Submits the examples to a node group, and raises the first rejection."""
    client.node_group = node_group
    for result in client.submit_many([*_plain_jobs(), *_scheduled_jobs(), *_workflows(node_group)]):
        if isinstance(result, Rejected):
            raise result
    return {}


def _plain_jobs() -> list[Job]:
    limits = Gate("limits", concurrency=2, total_concurrency=9, rate="5/s", burst=2, total_rate="50/s", total_burst=7, hold="RUN")
    return [
        Job(
            "plain",
            {"order": 7},
            task_id="plain",
            on_conflict="REJECT",
            params={"region": "eu"},
            secret_params={"key": "example"},
            priority=5,
            traceparent="00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01",
            tracestate="shop=1",
            max_retries=3,
            retry_delay=7,
            reclaims_max=1,
            failure_handler="plain.failed",
            run_timeout=60,
            start_deadline="2h",
            feedback="shop",
            description="An example",
            owner="billing",
            tags=["eu"],
            labels={"gpu": "a100"},
            sticky_key="model-7",
            may_spawn=[("resize", "images")],
            gate=limits,
            gate_key="acme",
        ),
        Job("backoff", max_retries=2, retry_delay=2, retry_delay_max=90, retry_jitter_percent=35),
        Job("secret", {"link": "example"}, secret_payload=True),
        Job("hook", gate=Gate("webhooks", breaker=Breaker(5, probe_delay=2, probe_delay_max=90, give_up_after="1h"))),
        Job("risky", at_most_once=True),
        Job("ordered", gate=Gate("ledger", ordered=True, halt_on_failure=True), gate_key="acme"),
        Job("debounced", task_id="debounced", debounce=600, debounce_max_wait=900),
    ]


def _scheduled_jobs() -> list[Job]:
    tomorrow = datetime.now(UTC) + timedelta(days=1)
    return [
        Job("manual", on_demand=True),
        Job("at", at=tomorrow),
        Job("delay", task_id="delay", delay="1h"),
        Job("every", every="1h", count=5, first_time=tomorrow, misfire="SKIP"),
        Job("poll", every="1h", fixed_delay=True, count_runs=True, first_time=tomorrow),
        Job(
            "cron",
            cron="0 0 9 25 * ?",
            time_zone="Asia/Shanghai",
            dst="SKIP_FIRST",
            calendar="office",
            shift=-1,
            allow_overlap=True,
            misfire=3,
            misfire_after=120,
            close_failures="ON_SUCCESS",
            start_time=tomorrow,
            end_time=tomorrow + timedelta(days=200),
            spread="10 min",
            notify_on_failure=False,
            notify_failures_in_a_row=3,
            notify_on_recovery=False,
            notify_running_longer_than="1h",
            notify_no_success_for=timedelta(days=40),
            notify_finish_within=timedelta(hours=4),
            notify_report_on="OUTPUT",
        ),
    ]


def _workflows(node_group: str) -> list[Job]:
    split = Step(
        "split",
        "text",
        node_group=node_group,
        params={"mode": "lines"},
        priority=7,
        max_retries=2,
        run_timeout=60,
        start_deadline="2h",
        delay=5,
        labels={"disk": "ssd"},
        may_spawn=["resize"],
        need_feedback=True,
    )
    steps = (
        Steps(split, on_failure="STOP")
        .each("count", parallel=4, tolerate=1, sticky=True, gate=Gate("hosts", concurrency=2), gate_key_from_item=True)
        .add("publish", payload_from=split)
        .add(None, name="review", approvers=["ann"], after=split)
        .add(None, signal="packed")
        .add("pay", at_most_once=True)
        .add("page", when="FAILURE", after=split)
        .add("announce", only_if=Condition(param="env", not_equals="test"), optional=True, secrets=["key"])
        .add("migrate", only_if=Condition(result_of=split, field="changed", equals="true"))
        .add("shard", shards=3)
        .add("auto", shards="auto")
        .add("everywhere", broadcast=True)
        .add(Steps(Step("inner"), on_failure="STOP"), name="nested")
    )
    return [
        Job(steps, secret_params={"key": "example"}, feedback="shop", delay="1h"),
        Job("sharded", shards=4, parallel=2, tolerate=1, delay="1h"),
        Job("auto", shards="auto", delay="1h"),
        Job("everywhere", broadcast=True, delay="1h"),
    ]
