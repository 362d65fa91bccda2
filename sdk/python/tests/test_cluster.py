"""End-to-end tests against a real cluster."""

from __future__ import annotations

import asyncio
import os
import queue
import re
import signal
import subprocess
import sys
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from raftsman import Failed, Job, JobClient, JobContext, JobFailed, Later, NotFinished, NotFound, Rejected, TaskTracker
from raftsman.dev import DevCluster

README = Path(__file__).parent.parent / "README.md"
TIMEOUT = 30


@pytest.fixture
def tracker(raftsman_cluster: DevCluster) -> Iterator[TaskTracker]:
    tracker = TaskTracker("订单", concurrency=8)

    @tracker.job("echo")
    def echo(ctx: JobContext, payload: Any) -> Any:
        ctx.logger.info("回声 %s", payload)
        ctx.progress(1, 3)
        return payload

    @tracker.job("bytes")
    def same(payload: bytes) -> bytes:
        return payload

    @tracker.job("third time")
    async def third(ctx: JobContext) -> int:
        if ctx.attempt < 3:
            raise Later("not yet", after=0.01)
        return ctx.attempt

    @tracker.job("fails")
    def fails(why: str) -> None:
        raise Failed(why)

    @tracker.job("waits")
    def waits(ctx: JobContext) -> None:
        ctx.sleep(TIMEOUT)

    with tracker:
        yield tracker


@pytest.fixture
def client(raftsman_cluster: DevCluster) -> JobClient:
    return raftsman_cluster.client(node_group="订单")


def test_quick_start_has_at_most_ten_lines_and_runs_in_an_empty_directory(raftsman_cluster: DevCluster, tmp_path: Path) -> None:
    install, program = re.findall(r"```(?:sh|python)\n(.*?)```", README.read_text(encoding="utf-8"), re.DOTALL)[:2]
    lines = [line for line in (install + program).splitlines() if line.strip()]
    assert len(lines) <= 10
    (tmp_path / "first.py").write_text(program, encoding="utf-8")
    path = os.pathsep.join(path for path in sys.path if path)
    environment = {**os.environ, "PYTHONPATH": path}
    ran = subprocess.run(
        [sys.executable, "first.py"], check=False, cwd=tmp_path, env=environment, capture_output=True, text=True, timeout=TIMEOUT
    )
    assert (ran.stdout, ran.stderr, ran.returncode) == ("hello ann\n", "", 0)


def test_examples_of_the_jobs_guide_work(raftsman_cluster: DevCluster, tmp_path: Path) -> None:
    blocks = re.findall(r"```python\n(.*?)```", (README.parent / "docs/jobs.md").read_text(encoding="utf-8"), re.DOTALL)
    replacements = {"/var/lib/shop/results": str(tmp_path), "tracker.run()": "tracker.start()", ").run()": ")"}
    for text, replacement in replacements.items():
        blocks = [block.replace(text, replacement) for block in blocks]

    class Printer:
        def is_ready(self) -> bool:
            return True

        def label(self, order: Any, fence: int) -> str:
            return f"label {order.order_id} {fence > 0}"

    received: queue.SimpleQueue[tuple[str, bool]] = queue.SimpleQueue()
    names: dict[str, Any] = {"printer": Printer(), "record": lambda *values: received.put(values)}
    exec("from dataclasses import dataclass\nfrom raftsman import *", names)
    for block in blocks:
        declares = "@tracker.job" in block or "tracker.cron" in block
        if declares and "tracker" in names:  # Jobs and schedules are declared before the start.
            names["tracker"].stop()
            head, _, block = block.partition("\n\n\n")
            exec(head, names)
            names["tracker"].start(TIMEOUT)
        exec(block, names)
    assert [order.order_id for order in asyncio.run(names["copy_twice"]())] == [1, 2]
    assert names["client"].task("invoices.sweep").cancel()
    assert names["label"] == "label 7 True"
    assert received.get(timeout=TIMEOUT) == ("order-7", True)
    assert names["client"].task("nightly").info().state == "SUSPENDED"
    names["tracker"].stop()


def test_results_log_lines_and_outcomes_reach_the_client(tracker: TaskTracker, client: JobClient) -> None:
    order = {"id": 7, "carrier": "顺丰", "price": 1e-7}
    job = client.submit("echo", order, task_id="订单 7/a", params={"who": "安"})
    assert job.result(TIMEOUT) == order
    lines = [line.text for line in job.logs() if line.type == "BIZ"]
    assert lines == [f"回声 {order}"]
    assert client.task("订单 7/a").info().state == "SUCCEEDED"
    for payload in (b"\x00\xff", b'{"a": 1.10}', b""):
        assert client.submit("bytes", payload).result(TIMEOUT, returns=bytes) == payload
    assert client.submit("third time", max_retries=2).result(TIMEOUT) == 3
    with pytest.raises(JobFailed, match="ended as FAILED after 1 attempt: 没有纸"):
        client.submit("fails", "没有纸").result(TIMEOUT)


def test_jobs_can_be_terminated_and_cancelled(tracker: TaskTracker, client: JobClient) -> None:
    job = client.submit("waits", task_id="w")
    assert client.submit("waits", task_id="w").outcome == "EXISTS"
    with pytest.raises(NotFinished, match="wait again"):
        job.result(0.01)
    while job.info().state != "EXECUTING":
        pass
    assert job.terminate("太旧") == "REQUESTED"
    with pytest.raises(JobFailed, match="terminated: 太旧"):
        job.result(TIMEOUT)
    other = client.submit("waits", delay="1h")
    assert other.cancel() == "CANCELLED"
    assert other.cancel() == "ALREADY_FINISHED"
    with pytest.raises(NotFound):
        client.job("99999.0").info()


def test_cron_job_can_be_replaced_updated_suspended_and_triggered(tracker: TaskTracker, client: JobClient) -> None:
    job = client.cron("echo", "0 0 2 * * ?", "nightly", task_id="nightly", time_zone="Asia/Shanghai")
    again = client.cron("echo", "0 0 3 * * ?", "nightly", task_id="nightly", time_zone="Asia/Shanghai")
    assert (again, again.outcome, again.revision) == (job, "REPLACED", 2)
    assert job.update(priority=5, time_zone="UTC", expected_revision=1) == "REVISION_CONFLICT"
    assert job.update(priority=5, time_zone="UTC", payload={"n": 1}, expected_revision=2) == "UPDATED"
    spec = job.info().all["spec"]
    assert (spec["priority"], spec["payload"], spec["cron"]["time_zone"]) == (5, {"n": 1}, "UTC")
    assert spec["cron"]["expression"] == "0 0 3 * * ?"
    assert (job.suspend("假期"), job.suspend()) == ("SUSPENDED", "ALREADY_SUSPENDED")
    assert (job.trigger(), job.resume()) == ("TRIGGERED", "RESUMED")
    assert [found.task_id for found in client.jobs(node_group="订单", queue="CRON")] == ["nightly"]
    assert job.cancel() in ("CANCELLED", "CANCEL_REQUESTED")


def test_batch_runs_valid_jobs_and_rejects_invalid_ones(tracker: TaskTracker, client: JobClient) -> None:
    jobs = [Job("echo", n) for n in range(300)]
    results = client.submit_many([*jobs, Job("echo", cron="never")])
    assert isinstance(results[-1], Rejected)
    assert results[-1].fields["cron.expression"]
    assert [job.result(TIMEOUT) for job in results[:-1] if not isinstance(job, Rejected)] == list(range(300))
    assert sum(1 for _ in client.jobs(node_group="订单", states=["SUCCEEDED", "FAILED"])) >= 300


def test_sigterm_lets_a_running_job_finish(raftsman_cluster: DevCluster, tmp_path: Path) -> None:
    program = """
import sys
from raftsman import TaskTracker
tracker = TaskTracker("drains")
@tracker.job("k")
def work():
    print("begun", flush=True)
    sys.stdin.readline()
    return "done"
tracker.run()
"""
    environment = {**os.environ, "PYTHONPATH": os.pathsep.join(path for path in sys.path if path)}
    pipes: Any = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True}
    with subprocess.Popen([sys.executable, "-c", program], env=environment, **pipes) as process:
        watchdog = threading.Timer(TIMEOUT, process.kill)
        watchdog.start()
        job = raftsman_cluster.client(node_group="drains").submit("k")
        assert process.stdout and process.stdout.readline() == "begun\n"
        process.send_signal(signal.SIGTERM)
        _, stderr = process.communicate("go on\n")
        watchdog.cancel()
    assert (process.returncode, stderr) == (0, "")
    assert job.result(TIMEOUT) == "done"
