"""Tests of reports that a proxy rejects for their content, and of threads that die. The conformance suite has the rest."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from typing import Any

import pytest

from jobtracker import TIMEOUT, Leader, Responder, jobtracker
from python_kit import wait_until
from raftsman import Access, JobContext, TaskTracker
from raftsman._runtime._execution import StopCause


@contextlib.contextmanager
def behind(proxy: Responder) -> Iterator[tuple[Leader, TaskTracker]]:
    leader = Leader(stop_working_after="60s")
    with jobtracker(lambda request: proxy(request) or leader.respond(request)) as server:
        tracker = TaskTracker(access=Access(server.address))

        @tracker.job("k")
        def work(ctx: JobContext, lines: list[str]) -> str:
            for line in lines:
                ctx.log("INFO", line)
            return "done"

        tracker.start(TIMEOUT)
        try:
            yield leader, tracker
        finally:
            tracker.stop()


def test_log_lines_are_split_until_they_pass_a_size_limit() -> None:
    lines = [str(number) * 1000 for number in range(8)]
    with behind(lambda request: len(str(request.body)) > 3000 and (413, "too large")) as (leader, _):
        leader.push(1, payload=lines)
        leader.wait(lambda: leader.results)
        assert [line["text"] for line in leader.lines] == lines


def test_a_blocked_log_line_delays_only_its_own_result(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("raftsman._runtime._reporter._LOG_WAIT", 10 * TIMEOUT)
    with behind(lambda request: "forbidden" in str(request.body) and (403, "blocked")) as (leader, _):
        leader.push(1, payload=["forbidden"])
        leader.push(2, payload=["fine"])
        leader.wait(lambda: leader.results)
        monkeypatch.setattr("raftsman._runtime._reporter._LOG_WAIT", 0)
        leader.wait(lambda: leader.results[1:])
    assert [(result["execution"], result["result"]) for result in leader.results] == [("2", '"done"'), ("1", '"done"')]
    assert [line["text"] for line in leader.lines] == ["fine", "this log line could not be delivered"]


@pytest.mark.parametrize("method", ["_reporter.Reporter._complete", "_session.Session._replace_blocked"])
def test_a_dead_thread_fails_liveness(monkeypatch: pytest.MonkeyPatch, method: str) -> None:
    def fail(*_: Any) -> None:
        raise MemoryError("out of memory")

    with behind(lambda _: None) as (leader, tracker):
        monkeypatch.setattr(f"raftsman._runtime.{method}", fail)
        leader.push(1, payload=[])
        wait_until(lambda: not tracker.health.live)
        assert (tracker.health.ready, tracker.health.reason) == (False, "stopped with an error: out of memory")


def test_an_interrupted_execution_whose_return_is_lost_never_starts_again(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("raftsman._runtime._session._ENDED_MAX", 1)
    starts = []
    with behind(lambda _: None) as (leader, tracker):

        @tracker.job("risky")
        def risky(ctx: JobContext) -> None:
            starts.append(ctx.fencing_token)
            tracker._sessions[0]._running["1"].stop(StopCause.CUT_OFF, "", TIMEOUT)
            ctx.sleep(TIMEOUT)

        leader.push(1, "risky")
        leader.wait(lambda: leader.returned)
        # Other jobs end before the cluster delivers the execution again.
        leader.push(2, payload=[])
        leader.wait(lambda: leader.results and not leader.polls[-1]["running"])
        leader.returned.clear()
        leader.push(1, "risky")
        assert leader.wait(lambda: leader.returned)[0] == ("1", "INTERRUPTED")
    assert starts == [1]
