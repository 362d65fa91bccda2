"""Tests of one worker for several node groups."""

from __future__ import annotations

import contextlib
import os
import sys
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from jobtracker import Leader, error_body, jobtracker
from python_kit import Process, wait_until
from raftsman import Access, Job, JobClient, JobContext, NotAllowed, TaskTracker, Worker
from raftsman._runtime._fail_store import FailStore
from raftsman.dev import DevCluster
from workers import SEARCH_PATH, TIMEOUT


class Shop:
    """A worker whose jobs each wait for a permit."""

    def __init__(self, names: list[str], concurrency: int, **settings: Any) -> None:
        self.permits, self.lock = threading.Semaphore(0), threading.Lock()
        self.started: list[JobContext] = []
        self.finished_groups: set[str] = set()
        self.running = self.running_max = 0
        self.worker = Worker([TaskTracker(name, **settings) for name in names], concurrency=concurrency)
        for tracker in self.worker.trackers:
            tracker.job("k")(self.work)

    def work(self, ctx: JobContext) -> None:
        with self.lock:
            self.started.append(ctx)
            self.running += 1
            self.running_max = max(self.running_max, self.running)
        self.permits.acquire()
        with self.lock:
            self.running -= 1
            self.finished_groups.add(ctx.node_group)

    @contextlib.contextmanager
    def open(self) -> Iterator[Shop]:
        self.worker.start(TIMEOUT)
        try:
            yield self
        finally:
            self.permits.release(10**6)
            self.worker.stop()

    def wait_until_limited(self) -> None:
        """Waits until every group but the first has returned a run."""
        wait_until(lambda: all(session._sent_offer == 0 for session in self.worker._sessions[1:]))


def test_fourteen_groups_share_four_slots(raftsman_cluster: DevCluster) -> None:
    names, client = [f"queue-{number}" for number in range(14)], JobClient()
    with Shop(names, 4).open() as shop:
        client.submit_many([Job("k", node_group=names[0]) for _ in range(1000)])
        wait_until(lambda: shop.running == 4)
        jobs = [client.submit("k", node_group=name) for name in names[1:]]
        shop.wait_until_limited()

        def have_all_finished() -> bool:
            if shop.running == 4:
                shop.permits.release(4)
            return shop.finished_groups == set(names)

        wait_until(have_all_finished)
        wait_until(lambda: shop.running == 4)  # The first group still has a backlog, and gets all slots again.
        assert {(ended.state, ended.attempts) for ended in (job.wait(TIMEOUT) for job in jobs)} == {("SUCCEEDED", 1)}
        assert all(tracker.healthy for tracker in shop.worker.trackers)
    assert (shop.running_max, {ctx.attempt for ctx in shop.started}) == (4, {1})


def test_a_full_worker_gets_no_runs_but_takes_part_in_broadcasts(raftsman_cluster: DevCluster) -> None:
    client = JobClient(node_group="full-b")
    with Shop(["full-a", "full-b"], 1).open() as shop:
        client.submit("k", node_group="full-a")
        wait_until(lambda: shop.running)
        waiting, session = client.submit("k"), shop.worker._sessions[1]
        shop.wait_until_limited()
        broadcast = client.submit("k", broadcast=True)

        def has_quiet_poll() -> bool:
            number, returned = session._poll_number, len(session._ended)
            wait_until(lambda: session._poll_number >= number + 2)
            return len(session._ended) == returned

        wait_until(has_quiet_poll)
        assert waiting.info().state == "READY"
        shop.permits.release(3)
        assert waiting.wait(TIMEOUT).state == broadcast.wait(TIMEOUT).state == "SUCCEEDED"


def test_a_group_whose_offer_grows_gets_its_waiting_run(raftsman_cluster: DevCluster) -> None:
    client, other_ends = JobClient(node_group="grow-a"), threading.Event()
    shop = Shop(["grow-a", "grow-b"], 2)
    shop.worker.trackers[1].job("other")(lambda: other_ends.wait(TIMEOUT))
    with shop.open():
        client.submit("k")
        other = client.submit("other", node_group="grow-b")
        wait_until(lambda: all(session._running for session in shop.worker._sessions))
        client.submit("k")
        session = shop.worker._sessions[0]
        wait_until(lambda: session._sent_offer == 1)
        number = session._poll_number
        wait_until(lambda: session._poll_number > number)  # The cluster's backoff after the return has passed.
        other_ends.set()
        other.wait(TIMEOUT)
        wait_until(lambda: shop.running == 2)


@pytest.mark.parametrize(("names", "stored_in"), [(["a", "b"], ""), (["b"], "group-b.d")])
def test_stored_results_follow_a_tracker_that_joins_or_leaves_a_worker(tmp_path: Path, names: list[str], stored_in: str) -> None:
    with contextlib.closing(FailStore(tmp_path / stored_in)) as store:
        store.identity("earlier")
        store.save({"execution": "7", "run_id": "7.0/0", "action": "EXECUTE_SUCCESS"}, [])
    leaders = {name: Leader("60s") for name in names}
    with jobtracker(lambda request: leaders[request.body["node_group"]].respond(request)) as server:
        shop = Shop(names, 1, access=Access(server.address), results_dir=tmp_path)
        with shop.open():
            wait_until(lambda: not list(tmp_path.rglob("*.json")))
    assert [(result["execution"], result["resent"]) for result in leaders["b"].results] == [("7", True)]
    assert leaders["b"].polls[0]["identity"] == "earlier"


def test_a_rejected_group_ends_the_whole_worker() -> None:
    leader, denied = Leader(), (403, error_body("PERMISSION_DENIED", "node group b"))
    with jobtracker(lambda request: denied if request.body["node_group"] == "b" else leader.respond(request)) as server:
        worker = Shop(["a", "b"], 1, access=Access(server.address)).worker
        with pytest.raises(NotAllowed, match="node group b"):
            worker.start(TIMEOUT)
    assert leader.polls[-1]["leave"] and not worker.health.live


@pytest.mark.parametrize(
    "command",
    [
        "-m raftsman worker app:mail app:reports --pool processes --concurrency 1 --results-dir results",
        "-m raftsman worker app:worker --pool processes --concurrency 1 --results-dir results",
        "app.py",
    ],
)
def test_groups_share_one_process_pool(raftsman_cluster: DevCluster, tmp_path: Path, command: str) -> None:
    app = """
import os
from raftsman import TaskTracker, Worker
mail, reports = TaskTracker("mail"), TaskTracker("reports")
worker = Worker([mail, reports], concurrency=4)
mail.job("where")(lambda: ["mail", os.getpid()])
reports.job("where")(lambda: ["reports", os.getpid()])
mail.on_process_start(reports.on_process_start(lambda: print("the hook ran")))
if __name__ == "__main__":
    Worker([mail, reports], pool="processes", concurrency=1, results_dir="results").run()
"""
    (tmp_path / "app.py").write_text(app, encoding="utf-8")
    process = Process(
        tmp_path / "log", sys.executable, *command.split(), cwd=tmp_path, env={**os.environ, "PYTHONPATH": SEARCH_PATH}
    )
    try:
        pids = dict(JobClient().submit("where", node_group=name).result(TIMEOUT) for name in ("mail", "reports"))
        assert pids["mail"] == pids["reports"] != process.pid
        process.terminate()
        assert process.wait(TIMEOUT) == 0
        assert process.output().count("the hook ran") == 1
        assert len(list(tmp_path.glob("results/*/identity"))) == 2
    finally:
        process.stop()
        print(process.output())


def test_wrong_trackers_are_rejected() -> None:
    with pytest.raises(ValueError, match="two TaskTrackers serve node group 'a'"):
        Worker([TaskTracker("a"), TaskTracker("a")])
    with pytest.raises(ValueError, match="has 0 TaskTrackers"):
        Worker([])
    with pytest.raises(TypeError, match="use a list of TaskTrackers"):
        Worker(["a"])  # type: ignore[list-item]
