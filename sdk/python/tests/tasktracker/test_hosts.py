"""Tests the SDK inside host applications: an asyncio server, multiprocessing, Django and pytest."""

from __future__ import annotations

import asyncio
import os
import signal
import subprocess
import sys
import textwrap
import threading
from pathlib import Path
from typing import Any

import pytest

from jobtracker import HANG_UP, TIMEOUT, Request, jobtracker
from raftsman import AsyncJobClient, JobClient, TaskTracker
from raftsman.dev import DevCluster

PRELUDE = """
import asyncio, multiprocessing, os, signal, time, raftsman
tracker = raftsman.TaskTracker(f"host-{os.getpid()}")
client = raftsman.JobClient()

@tracker.job("terminate")
async def terminate():
    os.kill(os.getpid(), signal.SIGTERM)
    await asyncio.sleep(0.1)
    print("job finished", flush=True)
"""


def run(program: str, directory: Path) -> tuple[int, list[str]]:
    """Runs a program and returns its exit status and output lines."""
    environment = {**os.environ, "PYTHONPATH": os.pathsep.join(path for path in sys.path if path)}
    command = [sys.executable, "-c", PRELUDE + textwrap.dedent(program)]
    ran = subprocess.run(command, check=False, cwd=directory, env=environment, stdout=subprocess.PIPE, text=True, timeout=50)
    return ran.returncode, ran.stdout.splitlines()


@pytest.mark.parametrize(
    "install",
    ["signal.signal(signal.SIGTERM, lambda *_: loop.call_soon_threadsafe(leave.set))", "loop.add_signal_handler(15, leave.set)"],
)
def test_run_async_forwards_sigterm_to_the_host(raftsman_cluster: DevCluster, tmp_path: Path, install: str) -> None:
    program = f"""
        async def serve():
            leave, loop = asyncio.Event(), asyncio.get_running_loop()
            {install}
            task = asyncio.create_task(tracker.run_async())
            client.submit(terminate)
            await leave.wait()
            task.cancel()
            await asyncio.gather(task, return_exceptions=True)
        asyncio.run(serve())
    """
    assert run(program, tmp_path) == (0, ["job finished"])


def test_a_host_without_a_handler_is_terminated_after_the_drain(raftsman_cluster: DevCluster, tmp_path: Path) -> None:
    program = """
        async def serve():
            task = asyncio.create_task(tracker.run_async())
            client.submit(terminate)
            await asyncio.Event().wait()
        asyncio.run(serve())
    """
    assert run(program, tmp_path) == (-signal.SIGTERM, ["job finished"])


def test_awaited_trackers_all_drain_and_return_on_sigterm(raftsman_cluster: DevCluster, tmp_path: Path) -> None:
    program = """
        other = raftsman.TaskTracker("other")
        other.job("k")(print)
        async def main():
            client.submit(terminate)
            await asyncio.gather(tracker.run_async(), other.run_async())
            print(signal.getsignal(signal.SIGTERM) == signal.SIG_DFL)
        asyncio.run(main())
    """
    assert run(program, tmp_path) == (0, ["job finished", "True"])


def test_a_forked_child_does_not_inherit_the_handler(raftsman_cluster: DevCluster, tmp_path: Path) -> None:
    program = """
        @tracker.job("fork")
        def fork():
            child = multiprocessing.get_context("fork").Process(target=time.sleep, args=[10])
            child.start()
            child.terminate()
            child.join()
            print(child.exitcode)
            os.kill(os.getpid(), signal.SIGTERM)
        client.submit(fork)
        tracker.run()
    """
    assert run(program, tmp_path) == (0, [str(-signal.SIGTERM)])


def test_django_recovers_from_a_dropped_connection(raftsman_cluster: DevCluster, tmp_path: Path) -> None:
    program = """
        import django
        from asgiref.sync import sync_to_async
        from django.conf import settings
        settings.configure(DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": "db.sqlite"}})
        django.setup()
        from django.db import connection

        @tracker.job("plain")
        def query_then_drop():
            with connection.cursor() as cursor:
                value = cursor.execute("select 1").fetchone()[0]
            connection.connection.close()
            return value

        @tracker.job("async")
        async def awaited():
            return await sync_to_async(query_then_drop)()

        with tracker:
            print([client.submit(job).result(30) for job in [query_then_drop] * 5 + [awaited] * 2])
    """
    assert run(program, tmp_path) == (0, [str([1] * 7)])


def test_a_cancelled_await_frees_its_connection(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("raftsman._api._async_transport._REQUESTS_MAX", 1)
    monkeypatch.setattr("raftsman._api._job_operations._WAIT_POLL_TIMEOUT", 10 * TIMEOUT)
    release = threading.Event()

    def hold(_: Request) -> Any:
        release.wait()
        return HANG_UP

    async def program() -> None:
        async with AsyncJobClient(server.address, request_timeout=10 * TIMEOUT) as client:
            waiting = asyncio.create_task(client.job("1.0").result())
            await asyncio.to_thread(server.next)
            waiting.cancel()
            second = asyncio.create_task(client.job("2.0").result())
            assert "2.0" in (await asyncio.to_thread(server.next)).path
            second.cancel()

    with jobtracker(hold) as server:
        try:
            asyncio.run(program())
        finally:
            release.set()


def test_an_existing_client_uses_the_test_cluster(raftsman_cluster: DevCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    with jobtracker(lambda _: {"job_id": "real", "outcome": "ACCEPTED", "revision": 1}) as real:
        monkeypatch.setenv("RAFTSMAN_ADDR", real.address)
        module_level, explicit = JobClient(), JobClient(real.address)
        with DevCluster() as cluster:
            job = module_level.submit("k", task_id="isolated")
            assert real.requests.empty()
            assert cluster.client().task("isolated").id == job.id
            assert explicit.submit("k").id == "real"
        assert module_level.submit("k").id == "real"


def test_a_job_that_the_closing_loop_cancels_runs_again(raftsman_cluster: DevCluster, tmp_path: Path) -> None:
    program = """
        @tracker.job("long")
        async def long(ctx):
            if ctx.attempt == 1:
                started.set()
                await asyncio.Event().wait()
        async def serve():
            global started
            started = asyncio.Event()
            task = asyncio.create_task(tracker.run_async())
            await started.wait()
        job = client.submit(long)
        asyncio.run(serve())
        with tracker:
            print(job.wait(40).state)
    """
    assert run(program, tmp_path) == (0, ["SUCCEEDED"])


def test_the_drain_is_shielded_from_a_cancel_scope(raftsman_cluster: DevCluster, tmp_path: Path) -> None:
    program = """
        import contextlib, sys, types
        @contextlib.contextmanager
        def scope(shield):
            yield
            print(shield)
        sys.modules["anyio"] = types.SimpleNamespace(CancelScope=scope)
        async def serve():
            task = asyncio.create_task(tracker.run_async())
            await asyncio.to_thread(tracker.wait_until_ready)
            task.cancel()
            await asyncio.wait([task])
        asyncio.run(serve())
    """
    assert run(program, tmp_path) == (0, ["True"])


def test_run_async_logs_the_error_that_ends_it(caplog: pytest.LogCaptureFixture) -> None:
    with pytest.raises(TypeError):
        asyncio.run(TaskTracker().run_async())
    assert "the TaskTracker stopped: the TaskTracker has no jobs" in caplog.text
