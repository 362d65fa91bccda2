"""Usage: faults.py RAFTSMAN WORK_DIRECTORY APPLICATION...

Takes the example applications through four faults under continuous orders, and checks that no job is lost or applied twice.
The applications share one cluster and one database server. scripts/test/test-examples.sh builds them and runs this program.
"""

import contextlib
import functools
import os
import signal
import subprocess
import sys
import time
from pathlib import Path

from applications import APPLICATIONS
from deployment import TIMEOUT, Commit, Deployment
from python_kit import exit_on_signals, time_limit
from suite.real import RealCluster
from verification import schedules, verify

from outbox import outbox_configuration

#: The exit statuses of a worker that has drained. The JVM reports SIGTERM as 143 even after a clean shutdown.
_DRAINED = (0, 143)
#: The scenario takes about two minutes on an idle host.
_TIME_LIMIT = 1200.0


def main(raftsman: Path, work: Path, names: list[str]) -> int:
    (work / "cluster").mkdir()
    configuration = outbox_configuration(work, "spring-shop", "spring-shop", "order.fulfil") if "spring" in names else ""
    with RealCluster(raftsman, work / "cluster", configuration) as cluster, contextlib.ExitStack() as stack:
        shops = [stack.enter_context(Deployment(APPLICATIONS[name](work), cluster)) for name in names]
        try:
            with time_limit("the scenario", _TIME_LIMIT):
                violations = run_scenario(cluster, shops)
        except BaseException:
            print(*(shop.log_tails() for shop in shops), sep="\n", file=sys.stderr)
            raise
    for violation in violations:
        print(f"FAILED {violation}", file=sys.stderr)
    return 1 if violations else 0


def run_scenario(cluster: RealCluster, shops: list[Deployment]) -> list[str]:
    schedule_ids = {}
    for step in (start, crash_database, kill_workers, redeploy_workers, kill_leader):
        started_at = time.monotonic()
        step(cluster, shops)
        for shop in shops:
            shop.wait_for_progress()
            if shop not in schedule_ids:
                shop.wait_until("the schedule is registered", functools.partial(schedules, cluster, shop))
                schedule_ids[shop] = schedules(cluster, shop)[0][1]
        print(f"{step.__name__}: new orders are fulfilled after {time.monotonic() - started_at:.1f} s", flush=True)
    for shop in shops:
        shop.stop_ordering()
    return [violation for shop in shops for violation in verify(cluster, shop, schedule_ids[shop])]


def start(_: RealCluster, shops: list[Deployment]) -> None:
    for shop in shops:
        shop.start_web()
    for shop in shops:
        shop.wait_until("the first order is accepted", shop.accepted.copy)
        shop.install_commit_hooks()
        shop.start_worker()


def crash_database(_: RealCluster, shops: list[Deployment]) -> None:
    """The held commits fail. Jobs must be retried, and rows that were already submitted must not become second jobs."""
    _hold_jobs_and_relays(shops)
    subprocess.run([os.environ["POSTGRES_RESTART"], "immediate"], check=True, timeout=TIMEOUT)
    for shop in shops:
        shop.release_commits()


def kill_workers(_: RealCluster, shops: list[Deployment]) -> None:
    """The held commits succeed after the kill. Jobs run again after their commit, and deleted rows must already have jobs."""
    _hold_jobs_and_relays(shops)
    for shop in shops:
        shop.signal_worker(signal.SIGKILL)
        shop.wait_for_worker_exit()
        shop.release_commits()
        shop.start_worker()


def redeploy_workers(_: RealCluster, shops: list[Deployment]) -> None:
    """Workers receive SIGTERM while jobs run. Their successors register the schedule again."""
    for shop in shops:
        shop.hold(Commit.SHIPMENT)
        shop.signal_worker(signal.SIGTERM)
    for shop in shops:
        shop.release_commits()
    for shop in shops:
        if (status := shop.wait_for_worker_exit()) not in _DRAINED:
            raise AssertionError(f"{shop.name}: the worker exited with status {status} after SIGTERM")
        shop.start_worker()


def kill_leader(cluster: RealCluster, shops: list[Deployment]) -> None:
    """Jobs that one leader has dispatched report their results to the next."""
    for shop in shops:
        shop.hold(Commit.SHIPMENT)
    cluster.kill_leader()
    for shop in shops:
        shop.release_commits()


def _hold_jobs_and_relays(shops: list[Deployment]) -> None:
    for commit in (Commit.SHIPMENT, Commit.OUTBOX_DELETE):
        for shop in shops:
            shop.hold(commit)


if __name__ == "__main__":
    exit_on_signals()
    sys.exit(main(Path(sys.argv[1]), Path(sys.argv[2]), sys.argv[3:]))
