"""Takes workers of the SDKs and of Celery through leader pauses behind the manual's nginx, with a third of the jobs at most once.

No result may be discarded, no run may be stuck, and no failure handler may run for a job that succeeded.
"""

import argparse
import contextlib
import itertools
import json
import random
import shutil
import signal
import ssl
import sys
import tempfile
import threading
import time
import urllib.request
from collections import Counter, defaultdict
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import quote

from applications import CELERY, Application, CeleryApplication, DriverApplication
from cluster_cases.nginx import Nginx
from ledger import Entry, Json, has_lost_its_dispatch, problems
from python_kit import TIMEOUT_SECONDS, WaitTimeoutError, exit_on_signals, wait_until
from suite.driver import Sdk
from suite.real import JOBTRACKERS, RealCluster

#: Each application submits a job at this interval, so that results are in flight whenever a leader wakes up.
SUBMIT_INTERVAL_SECONDS = 0.25
#: The share of the pauses that the pause of the successor follows at once.
DOUBLE_PAUSES = 0.25
#: This exceeds the minute for which a run may be out of contact.
SETTLE_SECONDS = 90
CASES_SHOWN = 5


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("raftsman", type=Path, help="the server binary")
    parser.add_argument("sdk", type=Path, nargs="+", help="a folder with a conformance.json, whose driver is built")
    parser.add_argument("--pauses", type=int, default=30, help="how often a leader is paused")
    parser.add_argument("--seed", type=int, default=7, help="chooses the jobs and the lengths of the pauses")
    arguments = parser.parse_intermixed_args()
    exit_on_signals()
    folder = Path(tempfile.mkdtemp(prefix="raftsman-balancer-"))
    print(f"balancer: {arguments.pauses} pauses with seed {arguments.seed}; unless they pass, the logs stay in {folder}", flush=True)
    sdks = [Sdk.at(sdk.resolve()) for sdk in arguments.sdk]
    with RealCluster(arguments.raftsman.resolve(), folder) as cluster, contextlib.ExitStack() as stack:
        nginx = Nginx(cluster, [*(sdk.name for sdk in sdks), CELERY])
        applications: list[Application] = [stack.enter_context(DriverApplication(sdk, nginx)) for sdk in sdks]
        applications.append(stack.enter_context(CeleryApplication(nginx)))
        with load(applications, random.Random(arguments.seed)):
            pause_leaders(cluster, applications, arguments.pauses, random.Random(arguments.seed))
        found = verify(cluster, applications)
    for problem, cases in found.items():
        print(f"FAILED balancer: {problem}, {len(cases)} times", *cases[:CASES_SHOWN], sep="\n  ")
    if found:
        return 1
    shutil.rmtree(folder)
    print("balancer: ok")
    return 0


@contextlib.contextmanager
def load(applications: list[Application], rng: random.Random) -> Iterator[None]:
    """Submits jobs in the background. Most are short, a few outlast a pause, and a tenth fail, so that handlers do run."""
    stop = threading.Event()

    def submit() -> None:
        for number in itertools.count():
            for application in applications:
                seconds = rng.uniform(1, 3) if rng.random() < 0.05 else rng.uniform(0, 0.1)
                application.submit(Entry(f"job-{number}", is_at_most_once=number % 3 == 0, fails=number % 10 == 9, seconds=seconds))
                if stop.wait(SUBMIT_INTERVAL_SECONDS / len(applications)):
                    return

    thread = threading.Thread(target=submit)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()


def pause_leaders(cluster: RealCluster, applications: list[Application], pauses: int, rng: random.Random) -> None:
    leader, follows_at_once, started_at = cluster.wait_for_leader(), False, time.monotonic()
    for number in range(1, pauses + 1):
        if not follows_at_once:
            wait_for_progress(applications)
            leader = cluster.wait_for_leader()
        # Most pauses end before nginx has marked the node as failed, so that it still gets results of its successor's executions.
        leader = pause_until_replaced(cluster, leader, rng.uniform(1, 3) if rng.random() < 0.2 else rng.uniform(0, 1))
        follows_at_once = not follows_at_once and rng.random() < DOUBLE_PAUSES
        if number % 10 == 0:
            print(f"balancer: {number} pauses, {time.monotonic() - started_at:.0f} s", flush=True)


def wait_for_progress(applications: list[Application]) -> None:
    """Waits until every worker has finished another job, so that each takes part in every pause."""
    before = {application: application.count_finished() for application in applications}
    for application, count in before.items():
        def has_progressed(application: Application = application, count: int = count) -> bool:
            return application.count_finished() > count

        wait_until(has_progressed, f"{application.name} finishes a job", pause_seconds=0.1, check=application.check_running)


def pause_until_replaced(cluster: RealCluster, leader: int, further_seconds: float) -> int:
    """Returns the successor."""
    cluster.jobtrackers[leader].send_signal(signal.SIGSTOP)
    try:
        successor = wait_for_successor(cluster, leader)
        time.sleep(further_seconds)
    finally:
        cluster.jobtrackers[leader].send_signal(signal.SIGCONT)
    return successor


def wait_for_successor(cluster: RealCluster, leader: int) -> int:
    """Subscribes to a follower, because its status would wait for the paused node."""
    request = urllib.request.Request(f"https://{cluster.clients[(leader + 1) % JOBTRACKERS]}/v1/leadership",
                                     headers={"authorization": f"Bearer {cluster.token}", "accept": "text/event-stream"})
    trusted, deadline = ssl.create_default_context(cafile=cluster.folder / "ca.pem"), time.monotonic() + TIMEOUT_SECONDS
    with urllib.request.urlopen(request, timeout=TIMEOUT_SECONDS, context=trusted) as events:
        for line in itertools.takewhile(lambda _: time.monotonic() < deadline, events):
            available = json.loads(line.removeprefix(b"data:")).get("available") if line.startswith(b"data:") else None
            if available and (successor := cluster.clients.index(available["leader"]["client_address"])) != leader:
                return successor
    raise AssertionError(f"no node has replaced n{leader + 1}")


def verify(cluster: RealCluster, applications: list[Application]) -> dict[str, list[str]]:
    """Waits until all jobs and handlers have ended, and returns the cases of each problem."""
    for application in applications:
        application.wait_for_submits()
    with contextlib.suppress(WaitTimeoutError):  # The rules name the stuck runs.
        wait_until(lambda: is_idle(cluster), timeout_seconds=SETTLE_SECONDS, pause_seconds=0.5)
    found = defaultdict(list)
    for application in applications:
        application.check_running()
        jobs, entries = stored_jobs(cluster, application.node_group), application.entries()
        counts: Counter[str] = Counter()
        for entry in entries:
            job = jobs.pop(entry.task_id, None)
            for problem in problems(entry, job):
                found[problem].append(f"{application.name}: {entry}; the cluster has {job and job['run']}")
            counts.update({"jobs": 1, "at most once": entry.is_at_most_once, "handler calls": entry.handler_calls,
                           "further attempts": len(entry.attempts[1:]), "lost dispatches": bool(job and has_lost_its_dispatch(entry, job))})
        for task_id, handler in jobs.items():
            if handler["state"] != "SUCCEEDED":
                found["stuck handler"].append(f"{application.name}: {task_id} is {handler['state']}")
        print(f"{application.name}:", ", ".join(f"{count:d} {label}" for label, count in counts.items()), flush=True)
    return found


def is_idle(cluster: RealCluster) -> bool:
    total = cluster.get("/v1/jobs/counts")["total"]
    return not any(int(total[state]) for state in ("waiting", "ready", "executing"))


def stored_jobs(cluster: RealCluster, node_group: str) -> dict[str, Json]:
    """Returns the jobs of a node group by their task ids."""
    jobs: dict[str, Json] = {}
    token = ""
    while True:
        page = cluster.get(f"/v1/jobs?node_group={node_group}&page_size=500&page_token={quote(token)}")
        for job in page.get("jobs", []):
            task_id = job["spec"]["task_id"]
            assert task_id not in jobs, f"the submit of {task_id} in {node_group} has created two jobs"
            jobs[task_id] = job
        if not (token := page.get("next_page_token", "")):
            return jobs


if __name__ == "__main__":
    sys.exit(main())
