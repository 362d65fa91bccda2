"""The whole, for all SDKs at once: real work on a real cluster whose leaders and TaskTrackers are killed, and a ledger of what ran.

The ledger has each execution that began and how it was told to end. Nothing may be lost: each job that was accepted succeeds with the
result of its function. Nothing may be doubled: one run a job, one successful execution a run.
"""

from __future__ import annotations

import threading
import time
from base64 import b64encode
from collections import Counter
from datetime import datetime
from pathlib import Path

from python_kit import time_limit, wait_until

from .driver import Driver, Json, Sdk
from .real import TIMEOUT, RealCluster

JOBS_BEFORE = 30
JOBS_MEANWHILE = 15
# These run until the fault is over.
HELD = 4
# The test takes about a minute on an idle host.
TIME_LIMIT = 600.0


class Work:
    """One SDK at work: a JobClient and two TaskTrackers, each in a process."""

    def __init__(self, sdk: Sdk, cluster: RealCluster, folder: Path) -> None:
        self.sdk, self.cluster, self.folder = sdk, cluster, folder
        self.lock = threading.Lock()
        self.began: list[tuple[Driver, Json]] = []
        self.succeeded: list[tuple[Driver, Json]] = []
        self.held: list[tuple[Driver, Json]] = []
        self.holds, self.killed = 0, set[Driver]()
        self.jobs: dict[int, Json] = {}
        self.client = self.driver("client")
        self.trackers = [self.tracker("t1"), self.tracker("t2")]
        if "feedback" not in sdk.lacks:
            self.client.tell({"do": "listen", "group": sdk.name})
        self.submit("cron", cron="* * * * * ?")

    def driver(self, name: str) -> Driver:
        driver = Driver(self.sdk, self.cluster.environment, self.folder / f"{self.sdk.name}-{name}.log", lambda line: [line])
        threading.Thread(target=self.obey, args=(driver,), daemon=True).start()
        return driver

    def tracker(self, name: str) -> Driver:
        driver = self.driver(name)
        driver.tell({"do": "tasktracker", "node_group": self.sdk.name, "identity": f"{self.sdk.name}-{name}", "slots": 2 * HELD, "kinds": ["k"],
                     "results_dir": str(self.folder / f"{self.sdk.name}-{name}")})
        return driver

    def submit(self, how: str, **more: str) -> None:
        call = len(self.jobs) + 1
        job = {"task_id": f"{how}-{call}", "node_group": self.sdk.name, "kind": "k", "params": {"how": how}, "max_retries": 3,
               "retry_delay": "100ms", "payload_base64": b64encode(f"订单 {call}".encode()).decode(), **more}
        if "feedback" not in self.sdk.lacks and how != "cron":
            job["feedback_group"] = self.sdk.name
        self.jobs[call] = job
        self.client.tell({"do": "submit", "call": call, "timeout": "60s", "job": job})

    def obey(self, driver: Driver) -> None:
        """Does for a driver's functions what their jobs say."""
        for line in driver.lines():
            if line.get("event") == "began":
                self.begin(driver, line)
            if line.get("event") == "feedback":
                driver.tell({"do": "heard", "run_id": line["run_id"]})

    def begin(self, driver: Driver, line: Json) -> None:
        how = line["params"]["how"]
        with self.lock:
            self.began.append((driver, line))
            if how == "held" and self.holds:
                self.held.append((driver, line))
                return
        if how == "later" and line["attempt"] == 1:
            self.end(driver, line, action="EXECUTE_LATER", retry_after="100ms")
        else:
            self.end(driver, line, action="EXECUTE_SUCCESS", result_base64=line["payload_base64"])

    def end(self, driver: Driver, line: Json, **how: str) -> None:
        if how["action"] == "EXECUTE_SUCCESS":
            self.succeeded.append((driver, line))
        try:
            driver.tell({"do": "end", "execution": line["execution"], **how})
        except OSError:
            self.killed.add(driver)

    def begin_work(self) -> None:
        """Jobs of all sorts, some of which run on until `finish`."""
        self.holds = len(self.held) + HELD
        for number in range(JOBS_BEFORE):
            self.submit("held" if number < HELD else "later" if number % 5 == 0 else "now")

    def until_held(self) -> None:
        wait_until(lambda: len(self.held) >= self.holds, f"the jobs of {self.sdk.name} run", timeout_seconds=TIMEOUT)
        for _ in range(JOBS_MEANWHILE):
            self.submit("now")

    def finish(self) -> None:
        with self.lock:
            self.holds, held, self.held = 0, self.held, []
        for driver, line in held:
            self.end(driver, line, action="EXECUTE_SUCCESS", result_base64=line["payload_base64"])

    def kill_tracker(self) -> None:
        self.killed.add(self.trackers[0])
        self.trackers[0].signal("KILL")
        self.trackers[0] = self.tracker("t1")

    # -- the ledger

    def answer(self, call: int) -> Json:
        def found() -> Json | None:
            return next((line for line in self.client.heard if line.get("answer") == call), None)

        with self.client.news:
            return self.client.news.wait_for(found, TIMEOUT) or {"error": "no answer came"}

    def problems(self) -> list[str]:
        """What was lost or doubled."""
        found = []
        runs = Counter((line["run_id"], line["execution"]) for _, line in self.began)
        found += [f"{run} was begun {times} times" for run, times in runs.items() if times > 1]
        ids = {}
        for call, job in self.jobs.items():
            submitted = self.answer(call)
            if submitted.get("outcome") != "ACCEPTED":
                found.append(f"the submit of {job['task_id']} came to {submitted}")
            else:
                ids[call] = submitted["job_id"]
        self.client.tell({"do": "cancel", "call": 100_000, "job_id": ids.pop(1, "")})
        self.answer(100_000)
        for call, job_id in ids.items():
            self.client.tell({"do": "result", "call": 200_000 + call, "job_id": job_id, "timeout": f"{TIMEOUT:.0f}s"})
        for call, job_id in ids.items():
            ended = self.answer(200_000 + call)
            if ended.get("state") != "SUCCEEDED" or ended["result_base64"] != self.jobs[call]["payload_base64"]:
                found.append(f"job {job_id} ({self.jobs[call]['task_id']}) came to {ended}")
            else:
                found += self.doubled(job_id)
        return found + self.missed_instants() + (self.unheard(set(ids.values())) if "feedback" not in self.sdk.lacks else [])

    def doubled(self, job_id: str) -> list[str]:
        """One that was killed, or had to stop, may have done it without being able to say so."""
        ran = [(driver, line) for driver, line in self.succeeded if line["run_id"] == f"{job_id}/0"]
        stopped = {line["execution"] for tracker in {driver for driver, _ in ran} for line in tracker.heard if line.get("event") == "asked_to_stop"}
        sure = [line["execution"] for driver, line in ran if driver not in self.killed and line["execution"] not in stopped]
        return [f"run {job_id}/0 was done by {sure}"] if len(sure) > 1 else []

    def missed_instants(self) -> list[str]:
        """Each second has had its run, or a reason why not."""
        runs = self.cluster.get(f"/v1/groups/{self.sdk.name}/tasks/cron-1/runs?page_size=500")["runs"]
        times = [datetime.fromisoformat(run["planned_time"]) for run in runs]
        seconds = round((max(times) - min(times)).total_seconds()) + 1
        # One row may tell of several instants that were skipped.
        told = sum(run["count"] for run in runs)
        doubled = [str(time) for time, count in Counter(times).items() if count > 1]
        return [f"of {seconds} instants of a cron {told} are known"] * (told < seconds) + [f"the instant {time} came twice" for time in doubled]

    def unheard(self, jobs: set[str]) -> list[str]:
        wanted = {f"{job}/0" for job in jobs}
        with self.client.news:
            self.client.news.wait_for(lambda: wanted <= self.heard().keys(), TIMEOUT)
        heard = self.heard()
        return [f"the end of {run} was heard {heard[run]} times" for run in wanted if heard[run] != 1]

    def heard(self) -> Counter[str]:
        return Counter(line["run_id"] for line in self.client.heard if line.get("event") == "feedback")

    def stop(self) -> None:
        for driver in [self.client, *self.trackers]:
            driver.signal("KILL")


def judged(sdks: list[Sdk], raftsman: Path, folder: Path) -> int:
    """How many SDKs lost or doubled something; what it was is shown."""
    began = time.monotonic()

    def say(what: str) -> None:
        print(f"whole: {what}, {time.monotonic() - began:.0f} s", flush=True)

    with time_limit("the test on a real cluster", TIME_LIMIT), RealCluster(raftsman, folder) as cluster:
        works = [Work(sdk, cluster, folder) for sdk in sdks]
        try:
            for what, fault in (("a leader was killed", cluster.kill_leader), ("TaskTrackers were killed", None),
                                ("another leader was killed", cluster.kill_leader)):
                for work in works:
                    work.begin_work()
                for work in works:
                    work.until_held()
                for act in [fault] if fault else [work.kill_tracker for work in works]:
                    act()
                for work in works:
                    work.finish()
                say(what)
            wrong = 0
            for work in works:
                problems = work.problems()
                wrong += bool(problems)
                for problem in problems[:10]:
                    print(f"FAILED {work.sdk.name}: {problem}", flush=True)
                say(f"{work.sdk.name} ran {len(work.began)} executions of {len(work.jobs)} jobs, {len(problems) or 'nothing'} lost or doubled")
            return wrong
        finally:
            for work in works:
                work.stop()

