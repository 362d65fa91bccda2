"""Takes calls to six endpoints through a leader kill and a worker deploy, and checks that deduplication by id leaves each call once.

Three endpoints are ordinary. One is slow, one fails before or after its work, and one limits its rate. Each fault happens while the slow
endpoint holds a call. The deploy also begins a key rotation.
"""

import argparse
import contextlib
import threading
import time
from collections import Counter
from typing import Any

from python_harness.arguments import executable, positive_int
from python_harness.cluster import Cluster, ClusterOptions, running_cluster
from python_kit import Process, wait_until
from receiver import GROUP, Call, new_key, request_job, serving
from standardwebhooks import Webhook, WebhookVerificationError

ENDPOINTS = 6
SLOW = 3
SLOW_SECONDS = 0.3
#: The limited endpoint needs about this many seconds for all its calls, which is several times as long as the others need.
LIMITED_SECONDS = 40
CALLS_MIN = 10 * ENDPOINTS
BATCH = 500
TIMEOUT_SECONDS = 600


def number_of(call: Call) -> int:
    return int(call.path.rpartition("=")[2])


class Application:
    """The six endpoints, which share one table of the ids that they have seen."""

    def __init__(self, key: str, rate: int) -> None:
        self.webhook, self.rate = Webhook(key), rate
        self.lock = threading.Lock()
        self.ids: set[str] = set()
        #: How often the work of each call was done, and how often it was skipped as a duplicate.
        self.done: Counter[int] = Counter()
        self.duplicates: Counter[int] = Counter()
        self.flaky_attempts: Counter[int] = Counter()
        self.admitted: Counter[int] = Counter()
        self.rate_limited = 0
        self.held_number = -1
        self.is_holding, self.released = threading.Event(), threading.Event()

    def ordinary(self, call: Call) -> int:
        try:
            self.webhook.verify(call.body, call.headers, json_parse=False)
        except WebhookVerificationError:
            return 401
        with self.lock:
            call_id = call.headers["webhook-id"]
            (self.duplicates if call_id in self.ids else self.done)[number_of(call)] += 1
            self.ids.add(call_id)
        return 200

    def slow(self, call: Call) -> int:
        status = self.ordinary(call)
        if number_of(call) == self.held_number and not self.is_holding.is_set():
            self.is_holding.set()
            self.released.wait(TIMEOUT_SECONDS)
        time.sleep(SLOW_SECONDS)
        return status

    def flaky(self, call: Call) -> int | None:
        with self.lock:
            self.flaky_attempts[number_of(call)] += 1
            is_first = self.flaky_attempts[number_of(call)] == 1
        failure = (200, 408, 500, None)[number_of(call) // ENDPOINTS % 4] if is_first else 200
        if failure == 408:
            return failure
        status = self.ordinary(call)
        return failure if status == 200 else status

    def limited(self, call: Call) -> int:
        with self.lock:
            second = int(time.monotonic())
            if self.admitted[second] >= self.rate:
                self.rate_limited += 1
                return 429
            self.admitted[second] += 1
        return self.ordinary(call)


def job(number: int, urls: list[str]) -> dict[str, Any]:
    shapes: list[dict[str, Any]] = [{"method": "GET"}, {"method": "PUT", "body": f"call {number}"}]
    shape = shapes[number % ENDPOINTS] if number % ENDPOINTS < len(shapes) else {"json": {"number": number}}
    request = shape | {"url": f"{urls[number % ENDPOINTS]}work?number={number}"}
    return request_job(f"call-{number}", request) | {"run_timeout": "600s", "retry": {"retries_max": 1000, "fixed": "0.2s"}}


def start_worker(cluster: Cluster, urls: list[str], keys: list[str]) -> Process:
    file = cluster.folder / f"{len(keys)}.keys"
    file.write_text("\n".join(keys))
    flags = [word for url in urls for word in ("--allow-url", url, "--url-signing-keys", f"{url}={file}")]
    return cluster.start_tasktracker("-g", GROUP, "--concurrency", "64", "--drain-timeout", "1s", *flags)


def submit_until_held(cluster: Cluster, application: Application, urls: list[str], numbers: range) -> None:
    """Submits the calls, and returns when the slow endpoint holds one from their middle."""
    application.held_number = next(number for number in numbers[len(numbers) // 2 :] if number % ENDPOINTS == SLOW)
    application.is_holding, application.released = threading.Event(), threading.Event()
    for first in range(0, len(numbers), BATCH):
        results = cluster.call("jobs/batch", {"jobs": [job(number, urls) for number in numbers[first : first + BATCH]]})["results"]
        assert all(result.get("job_id") for result in results), results
    wait_until(application.is_holding.is_set, "a call is held", timeout_seconds=TIMEOUT_SECONDS, check=cluster.processes.check_running)


def run_scenario(cluster: Cluster, application: Application, urls: list[str], key: str, calls: int) -> None:
    old_worker = start_worker(cluster, urls, [key])
    submit_until_held(cluster, application, urls, range(calls // 2))
    leader, term = cluster.leadership()
    cluster.kill(cluster.nodes.index(leader))
    # `Cluster.call` uses the first node.
    cluster.nodes.remove(leader)
    wait_until(lambda: cluster.leadership()[1] > term, "another node leads")
    application.released.set()

    submit_until_held(cluster, application, urls, range(calls // 2, calls))
    start_worker(cluster, urls, [new_key(), key])
    old_worker.terminate()
    assert cluster.processes.wait_for_exit(old_worker) == 0, old_worker.output()
    application.released.set()

    def has_ended() -> bool:
        counts = cluster.run_counts(GROUP)
        return counts["waiting"] + counts["ready"] + counts["executing"] == 0

    wait_until(has_ended, "all runs have ended", timeout_seconds=TIMEOUT_SECONDS, pause_seconds=1, check=cluster.processes.check_running)
    for state in ("failed", "dead"):
        unsuccessful = cluster.command("job", "list", "-g", GROUP, "--state", state)
        assert not unsuccessful, unsuccessful


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("raftsman", type=executable)
    parser.add_argument("--calls", type=positive_int, default=10_000)
    given = parser.parse_args()
    if given.calls < CALLS_MIN:
        parser.error(f"--calls must be at least {CALLS_MIN}")
    key = new_key()
    application = Application(key, rate=max(given.calls // ENDPOINTS // LIMITED_SECONDS, 2))
    with running_cluster(given.raftsman, ClusterOptions()) as cluster, contextlib.ExitStack() as servers:
        endpoints = [*[application.ordinary] * SLOW, application.slow, application.flaky, application.limited]
        run_scenario(cluster, application, [servers.enter_context(serving(each)) for each in endpoints], key, given.calls)
    wrong = {number: application.done[number] for number in range(given.calls) if application.done[number] != 1}
    assert not wrong, f"the work of these calls was not done exactly once: {wrong}"
    assert application.duplicates[application.held_number], "the call that the deploy interrupted was not repeated"
    assert application.rate_limited, "no call reached the rate limit"
    duplicates = application.duplicates.total()
    print(f"{given.calls} calls took effect once each; {duplicates} duplicates were dropped, and {application.rate_limited} got a 429")


if __name__ == "__main__":
    main()
