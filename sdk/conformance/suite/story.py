"""Plays one story: what the cluster does, what the driver is told, and what both must say.

A step is an object whose first member is its verb; the methods of `Player` that begin with `do_` are all there are.
"""

from __future__ import annotations

import json
import tempfile
import threading
import time
from base64 import b64encode
from dataclasses import dataclass, field
from itertools import pairwise
from pathlib import Path
from typing import Any

from python_kit import log_tail
from scripted.cluster import Cluster, Fault
from scripted.values import milliseconds

from .driver import Driver, Json, Sdk
from .mutants import Mutant
from .patterns import filled, fits

STORIES = Path(__file__).parent.parent / "stories"
PATIENCE = 30.0
# Each wait has its own deadline. This limit also ends a scenario that is blocked on a driver that does not read its input.
TIME_LIMIT = 300.0


class Broken(Exception):
    """The SDK did not keep the rule."""


@dataclass
class Story:
    """One file of `stories`; its name is the rule."""

    name: str
    steps: list[Json]
    # What an SDK must have for it, beside the least.
    needs: list[str] = field(default_factory=list)
    # Some rules are about one protocol.
    only: str = ""
    jobtrackers: int = 1
    stop_working_after: str = "7s"
    environment: dict[str, str] = field(default_factory=dict)
    # Played once, before the steps are played for each case: names, and what they stand for.
    first: list[Json] = field(default_factory=list)
    cases: list[Json] = field(default_factory=lambda: [{}])
    # What must have come exactly so often when all is over.
    in_all: list[Json] = field(default_factory=list)

    def fits(self, sdk: Sdk) -> bool:
        return self.only in ("", sdk.speaks) and not set(self.needs) & set(sdk.lacks)


def stories() -> list[Story]:
    return [Story(path.stem.replace("-", " "), **json.loads(path.read_text())) for path in sorted(STORIES.glob("*.json"))]


class Player:
    """One story with one driver and a cluster of its own."""

    def __init__(self, story: Story, sdk: Sdk, folder: Path, mutant: Mutant) -> None:
        self.story, self.sdk, self.mutant = story, sdk, mutant
        self.log = folder / "stderr.log"
        self.patience = mutant.patience or PATIENCE
        self.cluster = Cluster(story.stop_working_after, mutant.wire())
        self.jobtrackers = self.open(story.jobtrackers)
        self.names: Json = {"dir": str(folder / "results")}
        self.drivers: list[Driver] = []
        self.used: set[int] = set()
        # How much had been said to the cluster when each step began.
        self.marks = [0]

    def open(self, count: int) -> list[Any]:
        if self.sdk.speaks == "grpc":
            from scripted.grpc_api import JobTracker as OverGrpc

            return [OverGrpc(self.cluster, number + 1) for number in range(count)]
        from scripted.http_api import JobTracker

        return [JobTracker(self.cluster, number + 1) for number in range(count)]

    def play(self) -> None:
        watchdog = threading.Timer(TIME_LIMIT, self.kill_drivers)
        watchdog.start()
        try:
            self.do_start(True)
            for step in self.story.first:
                self.step(step)
            for case in self.story.cases:
                self.names.update({name: value_of(value) for name, value in case.items()})
                for step in self.story.steps:
                    self.step(step)
                for name in self.names.keys() - {"dir"}:
                    del self.names[name]
            self.driver.end()
            for count in self.story.in_all:
                self.check_count(count)
            self.check_always()
        finally:
            watchdog.cancel()
            self.cluster.end()
            self.kill_drivers()
            for jobtracker in self.jobtrackers:
                jobtracker.down()

    def kill_drivers(self) -> None:
        for driver in self.drivers:
            driver.signal("KILL")

    def step(self, step: Json) -> None:
        verb, said = next(iter(step.items()))
        self.marks.append(len(self.cluster.said))
        try:
            getattr(self, f"do_{verb}")(filled(said, self.names), **{name: step[name] for name in step if name != verb})
        except (Broken, OSError) as problem:
            raise Broken(f"{json.dumps(step, ensure_ascii=False)[:400]}\n  {problem}") from None

    @property
    def driver(self) -> Driver:
        return self.drivers[-1]

    # -- the driver

    def do_start(self, _: bool) -> None:
        addresses = ",".join(jobtracker.address for jobtracker in self.jobtrackers)
        environment = {"RAFTSMAN_ADDR": addresses, **self.story.environment}
        self.drivers.append(Driver(self.sdk, environment, self.log, self.mutant.heard))
        self.used.clear()

    def do_tell(self, line: Json) -> None:
        self.driver.tell(line)

    def do_hear(self, pattern: Json, within: str = "") -> None:
        """Waits for a line that fits and was not heard yet."""
        driver = self.driver

        def found() -> int | None:
            for at, line in enumerate(driver.heard):
                names = fits(pattern, line, self.names) if at not in self.used else None
                if names is not None:
                    self.names = names
                    return at + 1
            return None

        with driver.news:
            at = driver.news.wait_for(found, milliseconds(within) / 1000 if within else self.patience)
            if at is None:
                raise Broken(f"did not come; the driver said {shown(driver.heard)}")
            self.used.add(at - 1)

    def do_unheard(self, pattern: Json) -> None:
        """By now it might have come, if it came."""
        for line in self.driver.heard:
            if fits(pattern, line, self.names) is not None:
                raise Broken(f"came: {shown([line])}")

    def do_signal(self, name: str) -> None:
        self.driver.signal(name)

    def do_kill(self, _: bool) -> None:
        """The cluster has noticed that its TaskTracker is gone before the next one starts."""
        self.driver.signal("KILL")
        self.driver.process.wait(self.patience)
        self.mutant.killed(self.names["dir"])
        with self.cluster.news:
            for session in self.cluster.trackers.sessions.values():
                session.gone = True

    # -- what the SDK says to the cluster

    def matching(self, pattern: Json, since: int = 0) -> list[Json]:
        return [said for said in self.cluster.said[since:] if fits(pattern, said, self.names) is not None]

    def do_asked(self, pattern: Json, times: int = 1, more: int = 0, alike: list[str] | None = None, apart: str = "") -> None:
        """Waits until it was said so often, or so often since the step before; it is alike in these members, and comes so far apart."""
        since = self.marks[-2] if more else 0
        with self.cluster.news:
            if not self.cluster.news.wait_for(lambda: len(self.matching(pattern, since)) >= (more or times), self.patience):
                found = len(self.matching(pattern, since))
                raise Broken(f"was said {found} times; the cluster was told {shown(self.cluster.said)}")
            said = self.matching(pattern, since)
        self.names = fits(pattern, said[0], self.names) or self.names
        for name in alike or []:
            if any(each.get(name) != said[0].get(name) for each in said):
                raise Broken(f"{name} is not always the same: {shown([{name: each.get(name)} for each in said])}")
        for before, after in pairwise(said) if apart else []:
            if after["time"] - before["time"] < milliseconds(apart) / 1000:
                raise Broken(f"came again after {after['time'] - before['time']:.3f} s, too early")

    # -- the cluster

    def do_jobtracker(self, fault: Json) -> None:
        """Goes wrong from now on: `loses the answer`, `breaks off`, `keeps silent`, `refuses`; or `answers` again."""
        with self.cluster.news:
            if fault["does"] == "answers":
                self.cluster.faults.clear()
            else:
                refusal = {name: fault[name] for name in fault if name not in ("to", "does", "times")}
                self.cluster.faults.append(Fault(fault["to"], fault["does"], fault.get("times", 1), refusal))

    def do_jobtrackers(self, change: Json) -> None:
        for word, which in change.items():
            numbers = self.numbers(which)
            for number in numbers if word in ("up", "down") else []:
                getattr(self.jobtrackers[number - 1], word)()
            with self.cluster.news:
                if word == "silent":
                    self.cluster.silent |= set(numbers)
                if word == "speaking":
                    self.cluster.silent -= set(numbers)
                if word == "lead":
                    self.cluster.leader = numbers[0]
                self.cluster.news.notify_all()

    def numbers(self, which: Any) -> list[int]:
        """`all`, the one that was `asked last`, the `others`, or their numbers."""
        every = list(range(1, len(self.jobtrackers) + 1))
        last = [said["at"] for said in self.cluster.said][-1:] or [1]
        named = {"all": every, "asked last": last, "others": [number for number in every if number not in last]}
        return named[which] if isinstance(which, str) else list(which)

    def do_cluster(self, act: Json) -> None:
        with self.cluster.news:
            if "submits" in act:
                self.cluster.jobs.submit({"jobs": [{"node_group": "g", "kind": "k", **act["submits"]}]})
            if "stops" in act:
                job = next(job for job in self.cluster.jobs.all.values() if job.execution and job.execution.id == act["stops"])
                self.cluster.jobs.terminate({"run_id": job.run_id, "reason": act.get("reason")})
            if "repeats" in act:
                self.cluster.trackers.repeated.add(act["repeats"])
            if "drains" in act:
                self.cluster.trackers.sessions[act["drains"]].drain = {"draining": True, "leave": True, "reason": "new machine"}
            if "tells_again" in act:
                self.cluster.feedback.items[act["tells_again"]].heard = False
            if "lets_go" in act:
                self.cluster.trackers.sessions[act["lets_go"]].gone = True
            if "knows" in act:
                self.cluster.trackers.session(act["knows"])
            self.cluster.news.notify_all()

    # -- when all is over

    def check_count(self, count: Json) -> None:
        lines = [line for driver in self.drivers for line in driver.heard]
        said = self.cluster.said if "asked" in count else lines
        pattern = count.get("asked") or count["heard"]
        found = [each for each in said if fits(pattern, each, {}) is not None]
        if len(found) != count["times"]:
            raise Broken(f"{json.dumps(count, ensure_ascii=False)}\n  came {len(found)} times: {shown(found)}")

    def check_always(self) -> None:
        """What holds in every story."""
        for driver in self.drivers:
            begun = [line["execution"] for line in driver.heard if line.get("event") == "began"]
            if len(begun) != len(set(begun)):
                raise Broken(f"an execution was begun twice: {begun}")
            for line in driver.heard:
                if "no json" in line or (line.get("event") == "began" and line["fencing_token"] != line["execution"]):
                    raise Broken(f"the driver may not say {line}")


def value_of(value: Any) -> Any:
    """Bytes that are too many for a file are told by what they repeat."""
    if isinstance(value, dict) and "repeats" in value:
        return b64encode(value["repeats"].encode() * value["times"]).decode()
    return value


def shown(lines: list[Json]) -> str:
    """The last of them, shortened."""
    kept = [{name: value for name, value in line.items() if name != "time"} for line in lines[-12:]]
    return "".join(f"\n    {json.dumps(line, ensure_ascii=False)[:300]}" for line in kept) or "nothing"


def played(story: Story, sdk: Sdk, mutant: Mutant) -> str:
    """What was wrong; empty if all was right."""
    with tempfile.TemporaryDirectory(prefix="raftsman-story-") as name:
        player = Player(story, sdk, Path(name), mutant)
        began = time.monotonic()
        try:
            player.play()
        except Exception as problem:  # noqa: BLE001 (a story that cannot be played has failed as well)
            errors = log_tail(player.log) if player.log.exists() else ""
            return f"{problem or repr(problem)}\n  after {time.monotonic() - began:.1f} s\n{errors}"
    return ""
