"""The rules of docs/guides/tasktracker-over-http.md, against a JobTracker that breaks what it can."""

from __future__ import annotations

import asyncio
import logging
import threading
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from jobtracker import HANG_UP, Leader, jobtracker, refusal
from raftsman import Access, Conflict, Failed, JobContext, Later, NotAllowed, Stopped, TaskTracker, current_job


@dataclass
class Order:
    order_id: int
    carrier: str = "顺丰"


@pytest.fixture
def leader() -> Iterator[Leader]:
    leader = Leader()
    with jobtracker(leader.answer) as tracker:
        leader.address = tracker.address  # type: ignore[attr-defined]
        yield leader


def tracker_of(leader: Leader, **options: Any) -> TaskTracker:
    return TaskTracker("trade", identity="w1", access=Access(leader.address), **options)  # type: ignore[attr-defined]


def result(leader: Leader, execution: int) -> dict[str, Any]:
    def told() -> Any:
        return next((one for one in leader.results if one["execution"] == str(execution)), None)

    found: dict[str, Any] = leader.wait(told)
    return found


def test_four_outcomes_and_values_by_their_types(leader: Leader) -> None:
    tracker = tracker_of(leader)

    @tracker.job("ship")
    def ship(order: Order, ctx: JobContext) -> dict[str, Any]:
        assert ctx.fencing_token == 1
        assert ctx.params == {"who": "安"}
        return {"label": f"{order.carrier} {order.order_id}"}

    @tracker.job("later")
    async def later() -> None:
        raise Later("busy", after="5s")

    @tracker.job("fail")
    def fail(payload: bytes) -> None:
        raise Failed(payload.decode())

    @tracker.job("throw")
    def throw(anything: Any) -> None:
        raise ValueError(f"no {anything}")

    with tracker:
        leader.push(1, "ship", {"order_id": 7, "newer": True}, params={"who": "安"})
        assert result(leader, 1)["action"] == "EXECUTE_SUCCESS"
        assert result(leader, 1)["result"] == '{"label":"顺丰 7"}'
        leader.push(2, "later")
        assert (result(leader, 2)["action"], result(leader, 2)["retry_after"]) == ("EXECUTE_LATER", "5s")
        leader.push(3, "fail", "订单")
        assert (result(leader, 3)["action"], result(leader, 3)["error"]) == ("EXECUTE_FAILED", "订单")
        leader.push(4, "throw", 17)
        assert result(leader, 4)["action"] == "EXECUTE_EXCEPTION"
        first, *trace = result(leader, 4)["error"].splitlines()
        assert first == "ValueError: no 17"
        assert "in throw" in "".join(trace)
        assert "_execution.py" not in "".join(trace)
        leader.push(5, "ship", "half an order")
        assert result(leader, 5)["action"] == "EXECUTE_FAILED"
        assert (
            result(leader, 5)["error"] == 'the payload cannot be read: it is no Order: it is "half an order", which is no Order'
        )


def test_an_execution_that_comes_again_begins_once_and_is_named_until_its_result_is_known(leader: Leader) -> None:
    tracker, begun, go_on = tracker_of(leader), [], threading.Event()

    @tracker.job("k")
    def work() -> None:
        begun.append(1)
        go_on.wait(20)

    leader.before["complete"] = [HANG_UP, (503, refusal("NO_LEADER")), (429, refusal("BUSY"))]
    with tracker:
        leader.push(1)
        leader.wait(lambda: any("1" in poll["running"] for poll in leader.polls))
        leader.push(1)
        leader.push(1)
        go_on.set()
        result(leader, 1)
        leader.push(1)
        leader.wait(lambda: any("1" in poll["owed"] for poll in leader.polls) or len(leader.polls) > 10)
        del leader.jobs["1"]
    assert begun == [1]
    assert len(leader.results) == 1
    last = leader.polls[-1]
    assert (last["leave"], last["running"], last["owed"]) == (True, [], [])
    numbers = [poll["poll_number"] for poll in leader.polls]
    assert numbers == list(range(1, len(numbers) + 1))
    assert len({poll["start_number"] for poll in leader.polls}) == 1


def test_a_repeated_poll_keeps_its_number(leader: Leader) -> None:
    tracker = tracker_of(leader)
    tracker.job("k")(print)
    polls: list[dict[str, Any]] = []

    def answer(asked: Any) -> Any:
        polls.append(asked.body)
        return HANG_UP if len(polls) < 4 else leader.answer(asked)

    with jobtracker(answer) as unsteady:
        tracker._access = Access(unsteady.address)
        with tracker:
            pass
    assert [poll["poll_number"] for poll in polls[:5]] == [1, 1, 1, 1, 2]


def test_lines_are_numbered_and_repeated_until_they_are_acknowledged(leader: Leader) -> None:
    tracker = tracker_of(leader)

    @tracker.job("k")
    def work(ctx: JobContext) -> None:
        ctx.logger.info("on its %s", "way")
        logging.getLogger("some.module").warning("半 \ud800")
        ctx.progress(0.4)
        thread = threading.Thread(target=ctx.logger.error, args=["of a thread"])
        thread.start()
        thread.join()
        assert current_job() is ctx

    leader.before["report"] = [HANG_UP, (503, refusal("NO_LEADER"))]
    with tracker:
        leader.push(1)
        result(leader, 1)
    assert [(line["number"], line["level"], line["text"]) for line in leader.lines] == [
        (1, "INFO", "on its way"),
        (2, "WARN", "半 \\ud800"),
        (3, "ERROR", "of a thread"),
    ]
    assert leader.progress == [{"execution": "1", "done": 40, "total": 100}]
    assert current_job() is None


def test_what_is_cut_off_stops_and_is_given_back(leader: Leader) -> None:
    leader._after = "300ms"
    tracker, seen = tracker_of(leader), threading.Event()

    @tracker.job("k")
    def work(ctx: JobContext) -> None:
        try:
            ctx.sleep(20)
        except Stopped:
            seen.set()
            raise

    with tracker:
        leader.push(1)
        leader.wait(lambda: any("1" in poll["running"] for poll in leader.polls))
        leader.is_silent = True
        assert seen.wait(20)
        leader.is_silent = False
        leader.wait(lambda: leader.returned == [("1", "INTERRUPTED")])
    assert leader.results == []


@pytest.mark.parametrize("kind", ["plain", "async", "deaf"])
def test_a_job_is_asked_to_stop_and_then_made_to(leader: Leader, kind: str) -> None:
    tracker = tracker_of(leader)

    @tracker.job("plain")
    def plain(ctx: JobContext) -> str:
        while not ctx.cancelled:
            threading.Event().wait(0.01)
        return ctx.stop_reason

    @tracker.job("async")
    async def sleeps() -> None:
        await asyncio.sleep(20)

    @tracker.job("deaf")
    def deaf() -> None:
        while True:
            threading.Event().wait(0.01)

    with tracker:
        leader.push(1, kind)
        leader.wait(lambda: any("1" in poll["running"] for poll in leader.polls))
        leader.stop(1, "too old")
        told = result(leader, 1)
        leader.push(2, "plain", run_timeout="100ms")
        assert result(leader, 2)["result"] == '"ran longer than its run timeout"'
    if kind == "plain":
        assert (told["action"], told["result"]) == ("EXECUTE_SUCCESS", '"terminated: too old"')
    else:
        assert (told["action"], told["error"]) == ("EXECUTE_EXCEPTION", "terminated: too old")


def test_what_it_cannot_take_is_given_back(leader: Leader) -> None:
    tracker, go_on = tracker_of(leader, slots=1), threading.Event()
    tracker.job("k")(lambda: go_on.wait(20) and None)
    with tracker:
        leader.push(1)
        leader.wait(lambda: any("1" in poll["running"] for poll in leader.polls))
        leader.push(2)
        leader.push(3, "what?")
        leader.wait(lambda: sorted(leader.returned) == [("2", "NO_SLOT"), ("3", "UNKNOWN_KIND")])
        go_on.set()


def test_a_result_that_is_refused_harms_no_other(leader: Leader) -> None:
    tracker, together = tracker_of(leader), threading.Barrier(3)

    @tracker.job("k")
    def work(payload: Any) -> Any:
        together.wait(20)
        return payload

    def refuse_odd(complete: dict[str, Any]) -> Any:
        if any(one.get("result") == '"odd"' for one in complete["results"]):
            return 400, refusal("INVALID_ARGUMENT", "too odd")
        return Leader._complete(leader, complete)

    leader._complete = refuse_odd  # type: ignore[method-assign]
    with tracker:
        for execution, payload in ((1, "odd"), (2, "even"), (3, "x" * 70_000)):
            leader.push(execution, payload=payload)
        assert result(leader, 2)["result"] == '"even"'
        assert result(leader, 1)["error"] == "the cluster refused the result: too odd"
        assert result(leader, 3)["error"] == "the result has 70002 bytes; at most 65536"


def test_a_result_outlives_its_process_in_a_directory(leader: Leader, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("raftsman._session._LITTLE_TIME", 0.1)
    first = tracker_of(leader, results_dir=tmp_path, drain_timeout=0.1)
    first.identity = None

    @first.job("k")
    def work(ctx: JobContext) -> str:
        ctx.logger.info("shipped")
        return "done"

    leader.before["complete"] = leader.before["report"] = [HANG_UP] * 1000
    first.start()
    leader.push(1)
    leader.wait(lambda: any("1" in poll["owed"] for poll in leader.polls))
    first.stop()
    assert leader.results == []
    leader.before.clear()
    second = tracker_of(leader, results_dir=tmp_path)
    second.identity = None
    second.job("k")(work)
    with second:
        told = result(leader, 1)
    assert (told["result"], told["resent"]) == ('"done"', True)
    assert [line["text"] for line in leader.lines] == ["shipped"]
    assert second.identity == first.identity
    assert list(tmp_path.glob("*.json")) == []


def test_one_directory_has_one_tasktracker(leader: Leader, tmp_path: Path) -> None:
    first, second = (tracker_of(leader, results_dir=tmp_path) for _ in range(2))
    first.job("k")(print)
    second.job("k")(print)
    with first, pytest.raises(Exception, match="another live TaskTracker has"):
        second.run()


def test_another_that_has_the_identity_is_waited_for_and_then_told(leader: Leader, monkeypatch: pytest.MonkeyPatch) -> None:
    in_use = (409, refusal("IDENTITY_IN_USE", "another live TaskTracker has this identity"))
    monkeypatch.setattr("raftsman._session._LITTLE_TIME", 0.01)
    tracker = tracker_of(leader)
    tracker.job("k")(print)
    leader.before["poll"] = [in_use] * 3
    with tracker:
        pass
    monkeypatch.setattr("raftsman._session._PREDECESSOR", 0.05)
    leader.before["poll"] = [in_use] * 1000
    with pytest.raises(Conflict, match="give each TaskTracker an identity of its own"):
        tracker.run()


def test_a_token_that_does_not_count_ends_the_start_and_later_is_waited_for(
    leader: Leader, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("raftsman._session._LITTLE_TIME", 0.01)
    monkeypatch.setattr("raftsman._teller._TOKEN_PAUSE", 0.01)
    tracker, revoked = tracker_of(leader), (401, refusal("UNAUTHENTICATED"))
    tracker.job("k")(lambda: "done")
    with tracker:
        leader.before["poll"] = [revoked] * 3
        leader.before["complete"] = [revoked] * 3
        leader.push(1)
        assert result(leader, 1)["result"] == '"done"'
    leader.before["poll"] = [revoked]
    with pytest.raises(NotAllowed, match="RAFTSMAN_TOKEN_FILE"):
        tracker.run()


def test_drain_lets_jobs_end_and_interrupts_what_takes_too_long(leader: Leader) -> None:
    tracker, go_on = tracker_of(leader), threading.Event()
    tracker.job("k")(lambda: str(go_on.wait(20)))

    @tracker.job("long")
    def long(ctx: JobContext) -> None:
        ctx.sleep(20)

    tracker.start()
    leader.push(1)
    leader.push(2, "long")
    leader.wait(lambda: any({"1", "2"} <= set(poll["running"]) for poll in leader.polls))
    stopping = threading.Thread(target=tracker.stop, args=[1.0])
    stopping.start()
    leader.wait(lambda: leader.polls[-1]["draining"])
    go_on.set()
    stopping.join(20)
    assert [one["execution"] for one in leader.results] == ["1"]
    assert leader.returned == [("2", "INTERRUPTED")]
    assert leader.polls[-1]["leave"]


def test_it_ends_although_nobody_hears_its_good_bye(leader: Leader, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("raftsman._session._LITTLE_TIME", 0.1)
    tracker = tracker_of(leader)
    tracker.job("k")(print)
    tracker.start()
    leader.is_silent = True
    tracker.stop()
    assert not leader.polls[-1]["leave"]


def test_what_runs_is_stopped_when_another_has_taken_its_name(leader: Leader, monkeypatch: pytest.MonkeyPatch) -> None:
    tracker, stopped = tracker_of(leader), threading.Event()

    @tracker.job("k")
    def work(ctx: JobContext) -> None:
        try:
            ctx.sleep(20)
        finally:
            stopped.set()

    tracker.start()
    leader.push(1)
    leader.wait(lambda: any("1" in poll["running"] for poll in leader.polls))
    monkeypatch.setattr("raftsman._session._PREDECESSOR", 0)
    leader.before["poll"] = [(409, refusal("IDENTITY_IN_USE"))] * 1000
    assert stopped.wait(20)


def test_a_tasktracker_shares_a_loop_that_runs(leader: Leader) -> None:
    tracker = tracker_of(leader)

    async def program() -> None:
        here = asyncio.get_running_loop()

        @tracker.job("k")
        async def work() -> bool:
            return asyncio.get_running_loop() is here

        running = asyncio.create_task(tracker.run_async())
        leader.push(1)
        told = await asyncio.to_thread(result, leader, 1)
        running.cancel()
        with pytest.raises(asyncio.CancelledError):
            await running
        assert told["result"] == "true"

    asyncio.run(program())
    assert leader.polls[-1]["leave"]


def test_functions_that_cannot_be_jobs_are_refused_at_once() -> None:
    tracker = TaskTracker()
    with pytest.raises(TypeError, match="has one and other, and a job has one payload"):
        tracker.job("k")(lambda one, other: None)
    with pytest.raises(TypeError, match="has no jobs"):
        tracker.run()
    with pytest.raises(TypeError, match="has no jobs"):
        tracker.start()
    tracker.job("k")(print)
    with pytest.raises(ValueError, match="already"):
        tracker.job("k")(print)
