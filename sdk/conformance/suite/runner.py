"""Runs one case with its own driver, proxy and mock cluster.

A step is an object whose first key names a `do_` method of `Runner`. Its other keys are that method's keyword arguments.
"""

import contextlib
import itertools
import json
import tempfile
import threading
import time
from base64 import b64encode
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

from proxy import http1
from proxy.faults import FAULTS
from proxy.injector import Injection, Injector
from proxy.link import Link
from proxy.listener import Listener
from python_kit import FakeDns, log_tail, read_log
from scripted.cluster import CONNECTION_CALLS, Cluster, normalise
from scripted.values import milliseconds, parse_request

from .case import Case, Part
from .driver import Driver, Json, Sdk
from .mutants import MUTANT_TIMEOUT, Mutant
from .origin_rules import origin_problem
from .patterns import match, substitute

# This only ends a step that hangs. No step checks how quickly an SDK acts.
STEP_TIMEOUT = 90.0
# Each wait has its own deadline. This limit also ends a case that is blocked on a driver that does not read its input.
CASE_TIMEOUT = 600.0
# A waiting step checks this often whether the case has already failed.
CHECK_INTERVAL = 0.25
# The `call` numbers that the runner chooses start above those that stories use.
FIRST_OWN_CALL = 1000
BURST_JOBS = 24
# A notification shows the first 512 bytes of an error, to which a workflow adds a prefix.
ERROR_EXCERPT_BYTES = 400
# A driver uses most of its CPU time to start. Many starts at once would delay the running cases beyond the SDKs' own timeouts.
STARTUP_PERMITS = threading.Semaphore(2)



class Violation(Exception):
    """The SDK broke a rule."""


class Failure(NamedTuple):
    # This is None if the case failed outside its parts.
    part: Part | None
    message: str


def run_case(case: Case, sdk: Sdk, mutant: Mutant, timeout: float = STEP_TIMEOUT) -> Failure | None:
    with tempfile.TemporaryDirectory(prefix="raftsman-conformance-") as folder:
        runner = Runner(case, sdk, Path(folder), mutant, timeout)
        started = time.monotonic()
        try:
            runner.run()
        except Exception as error:  # noqa: BLE001 (a case that cannot run has failed too)
            stderr = log_tail(runner.log) if runner.log.exists() else ""
            message = str(error) if isinstance(error, Violation) else repr(error)
            return Failure(runner.part, f"{message}\n  after {time.monotonic() - started:.1f} s\n{stderr}")
    return None


class Runner:
    def __init__(self, case: Case, sdk: Sdk, folder: Path, mutant: Mutant, timeout: float) -> None:
        self.case, self.sdk, self.mutant = case, sdk, mutant
        self.timeout = self.default_timeout = timeout
        self.log, self.token_file = folder / "stderr.log", folder / "token"
        self.cluster = Cluster(case.stop_working_after)
        self.injector = Injector(self.cluster, mutant)
        serve = http1.serve
        if sdk.speaks == "grpc":
            # Only gRPC needs packages beyond the standard library.
            from proxy import grpc_calls

            serve = grpc_calls.serve
        self.link = Link()
        handlers = [partial(serve, self.injector, node + 1) for node in range(case.jobtrackers)]
        # The link hides for a moment that a caller has gone, so only the cases that need it use it.
        has_link = any("link" in step for part in case.parts for step in part.steps)
        self.listeners = [Listener(partial(self.link.serve, handler) if has_link else handler) for handler in handlers]
        self.cluster.addresses = [listener.address for listener in self.listeners]
        self.dns = FakeDns(folder) if case.has_host_names else None
        if self.dns:
            self.cluster.addresses = [f"n{node}.test:{listener.port}" for node, listener in enumerate(self.listeners, 1)]
        self.variables: Json = {"dir": str(folder / "results"), "hold_file": str(folder / "released"), "token_file": str(self.token_file)}
        self.drivers: list[Driver] = []
        self.part: Part | None = None
        # The indexes of the driver's lines that a step has matched.
        self.consumed: set[int] = set()
        # The length of the request log at the start of each step, and at the end of the previous part.
        self.step_starts, self.part_start = [0], 0
        # The job id of each call that `start_waits` has made.
        self.waits: dict[int, str] = {}
        self.own_calls, self.token_numbers = itertools.count(FIRST_OWN_CALL), itertools.count(1)

    def run(self) -> None:
        STARTUP_PERMITS.acquire()
        threading.Thread(target=self.release_startup_permit, daemon=True).start()
        watchdog = threading.Timer(CASE_TIMEOUT, self.kill_drivers)
        watchdog.start()
        try:
            self.write_new_token()
            if self.case.starts_driver:
                self.do_start(True)
            self.run_steps(self.case.setup)
            shared = set(self.variables)
            for part in self.case.parts:
                self.part = part
                self.run_steps([*part.steps, {"clear_faults": True}])
                self.check_forbidden()
                self.variables = {name: self.variables[name] for name in shared}
                self.part_start = len(self.cluster.requests)
            self.part, self.part_start = None, 0
            self.driver.end()
            for total in self.case.totals:
                self.do_expect_total(total)
            self.check_invariants()
        finally:
            watchdog.cancel()
            self.kill_drivers()
            with self.cluster.changed:
                self.cluster.stop()
            for listener in self.listeners:
                listener.close()

    def release_startup_permit(self) -> None:
        with self.cluster.changed:
            self.cluster.changed.wait_for(lambda: self.cluster.requests or self.cluster.jobs.stopped)
        STARTUP_PERMITS.release()

    def kill_drivers(self) -> None:
        for driver in self.drivers:
            driver.signal("KILL")

    def run_steps(self, steps: list[Json]) -> None:
        for step in steps:
            (name, argument), *rest = substitute(step, self.variables).items()
            options = dict(rest)
            if options.pop("only", self.sdk.speaks) != self.sdk.speaks:
                continue
            self.step_starts.append(len(self.cluster.requests))
            text = json.dumps(step, ensure_ascii=False)[:400]
            self.timeout = MUTANT_TIMEOUT if self.mutant.must_fail(text) else self.default_timeout
            try:
                getattr(self, f"do_{name}")(argument, **options)
            except (Violation, OSError) as error:
                raise Violation(f"{text}\n  {error}") from None

    def wait[T](self, changed: threading.Condition, condition: Callable[[], T]) -> T:
        """Returns the condition's first true value, or its last value after the timeout."""
        deadline = time.monotonic() + self.timeout
        with changed:
            while not (value := changed.wait_for(condition, CHECK_INTERVAL)) and time.monotonic() < deadline:
                self.check_forbidden()
        return value

    @property
    def driver(self) -> Driver:
        return self.drivers[-1]

    def do_define(self, name: str, size: int) -> None:
        """Binds a variable to the Base64 text of `size` bytes."""
        self.variables[name] = b64encode(b"\xff" * size).decode()

    # Steps for the driver

    def do_start(self, _: bool) -> None:
        environment = {"RAFTSMAN_ADDR": ",".join(self.cluster.addresses), **substitute(self.case.environment, self.variables)}
        if self.dns:
            environment.update(self.dns.environment)
        self.drivers.append(Driver(self.sdk, environment, self.log, self.mutant.output))
        self.consumed.clear()

    def do_send(self, command: Json) -> None:
        # A draining worker may exit before it reads the command. If the exit was wrong, a later step fails.
        with contextlib.suppress(BrokenPipeError):
            self.driver.send(command)

    def do_expect(self, pattern: Json, alternative: Json | None = None) -> Json:
        # A call has only one response, so a wrong one fails the step at once.
        selector = {"answer": pattern["answer"]} if "answer" in pattern else pattern
        output = self.driver.output

        def candidates() -> list[int]:
            return [index for index, line in enumerate(output) if index not in self.consumed and match(selector, line, {}) is not None]

        self.wait(self.driver.changed, lambda: bool(candidates()) or any("exits" in line for line in output[-1:]))
        if not (found := candidates()):
            raise Violation(f"no such line arrived; the driver wrote {excerpt(output)}\n  the proxy received {excerpt(self.cluster.requests)}")
        line = output[found[0]]
        variables = match(pattern, line, self.variables)
        if variables is None and alternative:
            variables = match(alternative, line, self.variables)
        if variables is None:
            raise Violation(f"the response was {excerpt([line])}")
        self.variables = variables
        self.consumed.add(found[0])
        return line

    def do_submit_concurrently(self, bad_job: Json, others: Json | None = None, error: Json | None = None,
                               alternative: Json | None = None) -> None:
        """Repeats bursts of submits until the one with the fields of `bad_job` has shared a request. Only that one may get the `error`."""
        deadline = time.monotonic() + self.timeout
        while time.monotonic() < deadline:
            calls = [next(self.own_calls) for _ in range(BURST_JOBS)]
            bad_call, start = calls[BURST_JOBS // 2], len(self.cluster.requests)
            for call in calls:
                job = {"task_id": f"t{call}", "node_group": "g", "kind": "k", **(bad_job if call == bad_call else others or {})}
                self.do_send({"do": "submit", "call": call, "job": job})
            for call in calls:
                expected = {"error": error} if error and call == bad_call else {"outcome": "ACCEPTED"}
                response = self.do_expect({"answer": call, **expected}, alternative=alternative)
                if response.get("job_id") and self.cluster.jobs.get(response["job_id"]).spec["task_id"] != f"t{call}":
                    raise Violation(f"call {call} got the id of another job")
            batches = [[job["task_id"] for job in request["jobs"]] for request in self.cluster.requests[start:] if "is_shared" in request]
            if any(len(batch) > 1 and f"t{bad_call}" in batch for batch in batches):
                return
        raise Violation("concurrent submits never shared a request with the header x-raftsman-shared")

    def do_start_waits(self, count: int) -> None:
        """Awaits the results of new jobs, which stay unfinished, until some of the waits share a request."""
        for call in itertools.islice(self.own_calls, count):
            self.do_cluster({"submit": {"task_id": f"t{call}", "payload_base64": b64encode(f"{call}".encode()).decode()}})
            self.waits[call] = self.variables["last_job"]
            self.do_send({"do": "result", "call": call, "job_id": self.waits[call], "timeout": "300s"})
        requests = self.cluster.requests
        if not self.wait(self.cluster.changed, lambda: any(len(each.get("ids", [])) >= count // 2 for each in requests[self.part_start:])):
            raise Violation(f"the waits share no request; the proxy received {excerpt(requests)}")

    def do_finish_waits(self, _: bool) -> None:
        """Finishes the jobs of `start_waits`. Each wait must return the result of its own job."""
        while self.waits:
            call, job_id = self.waits.popitem()
            with self.cluster.changed:
                job = self.cluster.jobs.get(job_id)
                job.state, job.result = "SUCCEEDED", job.payload
                self.cluster.changed.notify_all()
            self.do_expect({"answer": call, "state": "SUCCEEDED", "result_base64": b64encode(job.payload).decode()})

    def do_expect_no(self, pattern: Json) -> None:
        if found := matching(pattern, self.driver.output):
            raise Violation(f"the driver wrote {excerpt(found)}")

    def do_expect_logged(self, text: str, times: int = 1) -> None:
        self.wait(self.driver.changed, lambda: read_log(self.driver.log).count(text) >= times)
        if (found := read_log(self.driver.log).count(text)) != times:
            raise Violation(f"the driver logged {text!r} {found} times")

    def do_expect_health(self, expected: Json) -> None:
        """Readiness may take a while to change, but liveness must never fail in between."""
        deadline = time.monotonic() + self.timeout
        while True:
            call = next(self.own_calls)
            self.do_send({"do": "health", "call": call})
            health = self.do_expect({"answer": call, **({"live": True} if expected["live"] else {})})
            if not health["ready"] and not health.get("reason"):
                raise Violation(f"the worker gives no reason: {excerpt([health])}")
            if all(health[name] == value for name, value in expected.items()):
                return
            if time.monotonic() > deadline:
                raise Violation(f"the health is still {excerpt([health])}")
            time.sleep(CHECK_INTERVAL)

    def do_release(self, file: str) -> None:
        """Creates the file for which a script's `hold` waits."""
        Path(file).touch()

    def do_signal(self, name: str) -> None:
        self.driver.signal(name)

    def do_kill(self, _: bool) -> None:
        """The cluster notices the crash at once, so that the next process can use the same identity."""
        self.driver.signal("KILL")
        self.driver.process.wait(self.timeout)
        self.mutant.after_kill(self.variables["dir"])
        with self.cluster.changed:
            for session in self.cluster.trackers.sessions.values():
                session.gone = session.killed = True

    def do_revoke_token(self, fault: str) -> None:
        """From now on, every request with the current token meets the fault. The token file gets a new token."""
        with self.cluster.changed:
            self.injector.revocations.append(Injection(FAULTS[fault], "all", times=None, containing=self.variables["token"]))
        self.write_new_token()

    def write_new_token(self) -> None:
        self.variables["token"] = f"token-{next(self.token_numbers):04}"
        staged = self.token_file.with_suffix(".new")
        staged.write_text(self.variables["token"] + "\n")
        staged.replace(self.token_file)

    # Steps for the proxy

    def do_link(self, change: Json) -> None:
        self.link.bytes_per_second = change.get("bytes_per_second", 0)
        if change.get("silence"):
            self.link.silence()

    def do_dns(self, state: str, move_to: str = "") -> None:
        """With `move_to`, all JobTrackers leave their IP address for that one."""
        assert self.dns
        for listener in self.listeners if move_to else []:
            listener.close()
            listener.host = self.dns.address = move_to
            listener.open()
        self.dns.set_state(state)

    def do_expect_lookups(self, _: bool) -> None:
        dns, names = self.dns, {address.split(":")[0] for address in self.cluster.addresses}
        assert dns
        if not self.wait(self.cluster.changed, lambda: names <= dns.answered_names()):
            raise Violation(f"the driver has not looked up {sorted(names - dns.answered_names())}")

    def do_expect_connections(self, limits: Json) -> None:
        counts = {"opened_max": self.link.connections, "dead_used_max": len(self.link.dead_connections_used)}
        for name, limit in limits.items():
            if counts[name] > limit:
                raise Violation(f"{counts[name]} connections exceed {name}")

    def do_inject(self, fault: str, times: int | str = 1, **options: Any) -> None:
        injection = Injection(FAULTS[fault], times=None if times == "always" else int(times), **options)
        with self.cluster.changed:
            self.injector.injections.append(self.mutant.injection(injection))

    def do_expect_faults(self, _: bool) -> None:
        for injection in self.injector.injections:
            if not self.wait(self.cluster.changed, injection.is_proven):
                raise Violation(f"the fault {injection.fault.name!r} was injected into {injection.call} only {injection.delivered} times; "
                                f"the proxy received {excerpt(self.cluster.requests)}")

    def do_clear_faults(self, _: bool, then: Json | None = None) -> None:
        """`then` is an `inject` step that takes effect before any further request arrives."""
        self.do_expect_faults(True)
        with self.cluster.changed:
            self.injector.injections.clear()
            self.run_steps([then] if then else [])
            self.cluster.changed.notify_all()

    def do_pause(self, duration: str) -> None:
        time.sleep(milliseconds(duration) / 1000)

    def do_expect_request(self, pattern: Json, times: int = 1, new: int = 0, same: list[str] | None = None, apart: str = "") -> None:
        start = self.step_starts[-2] if new else self.part_start
        requests = self.cluster.requests
        self.wait(self.cluster.changed, lambda: len(matching(pattern, requests[start:])) >= (new or times))
        found = matching(pattern, requests[start:])
        if len(found) < (new or times):
            raise Violation(f"{len(found)} such requests arrived; the proxy received {excerpt(requests)}")
        self.variables = match(pattern, found[0], self.variables) or self.variables
        for name in same or []:
            if any(each.get(name) != found[0].get(name) for each in found):
                raise Violation(f"{name} differs between the requests: {excerpt([{name: each.get(name)} for each in found])}")
        for before, after in itertools.pairwise(found):
            if after["time"] - before["time"] < milliseconds(apart) / 1000:
                raise Violation(f"the retry after {after['time'] - before['time']:.3f} s was too early")

    # Steps for the cluster

    def do_expect_order(self, task_id: str, count: int, keys: int) -> None:
        """The cluster must have accepted each job of a burst once, in call order for each key."""
        indexes = [int(job["params"]["index"]) for job in self.cluster.jobs.accepted if job["task_id"].startswith(f"{task_id}-")]
        for key in range(keys):
            if (found := [index for index in indexes if index % keys == key]) != list(range(key, count, keys)):
                raise Violation(f"the jobs of key {key} were accepted as {found}")

    def do_expect_row(self, text: str, fields: Json, contains: str = "") -> None:
        """An outbox row must be a body of `POST /v1/jobs` that matches the pattern, and its text must have `contains`."""
        if contains not in text or match(fields, normalise(parse_request(text, ("payload",))), self.variables) is None:
            raise Violation(f"the row is {text}")

    def do_expect_in_excerpt(self, text: str, error: str) -> None:
        if text.encode() not in error.encode()[:ERROR_EXCERPT_BYTES]:
            raise Violation(f"a notification would show only {error[:ERROR_EXCERPT_BYTES]!r}")

    def do_expect_origin(self, origin: Json, **expected: Any) -> None:
        if problem := origin_problem(origin, **expected):
            raise Violation(f"{problem}: {origin}")

    def do_expect_samples(self, counts: Json, slots: int) -> None:
        """The samples of t1 must add up to these counts. A minute may have ended between two executions."""
        samples = self.cluster.trackers.sessions["t1"].samples

        def totals() -> Json:
            return {name: sum(int(sample.get(name, 0)) for sample in samples.values()) for name in counts}

        if not self.wait(self.cluster.changed, lambda: totals() == counts):
            raise Violation(f"the samples add up to {totals()}, not to {counts}")
        for sample in samples.values():
            if int(sample.get("slots", 0)) != slots or not int(sample.get("memory_bytes", 0)) or not sample.get("minute"):
                raise Violation(f"a sample lacks its slots, memory or minute: {sample}")

    def do_expect_acknowledged(self, run_id: str) -> None:
        if not self.wait(self.cluster.changed, lambda: self.cluster.feedback.items[run_id].acknowledged):
            raise Violation(f"the feedback was not acknowledged; the proxy received {excerpt(self.cluster.requests)}")

    def do_jobtrackers(self, change: Json) -> None:
        (action, selection), = change.items()
        cluster = self.cluster
        with cluster.changed:
            for node in self.nodes(selection):
                listener = self.listeners[node - 1]
                match action:
                    case "start":
                        cluster.down.remove(node)
                        listener.open()
                    case "kill":
                        cluster.down.add(node)
                        listener.close()
                    case "disconnect":
                        listener.drop_connections()
                    case "freeze":
                        cluster.frozen.add(node)
                    case "resume":
                        cluster.frozen.remove(node)
                    case "elect":
                        cluster.fixed_leader = node
                    case _:
                        raise ValueError(f"unknown action {action}")
            cluster.changed.notify_all()

    def nodes(self, selection: str | list[int]) -> list[int]:
        every = list(range(1, len(self.listeners) + 1))
        last = [request["node"] for request in self.cluster.requests if request["call"] not in CONNECTION_CALLS][-1:]
        named = {"all": every, "last used": last, "killed": sorted(self.cluster.down)}
        return named[selection] if isinstance(selection, str) else selection

    def do_cluster(self, change: Json) -> None:
        (action, value), = change.items()
        cluster = self.cluster
        with cluster.changed:
            match action:
                case "submit" | "submit_finished":
                    job_id = cluster.jobs.submit({"jobs": [{"node_group": "g", "kind": "k", **value}]})["results"][0]["job_id"]
                    job = cluster.jobs.get(job_id)
                    self.variables.update(last_job=job_id, last_run=job.run_id)
                    if action == "submit_finished":
                        job.state, job.result = "SUCCEEDED", job.payload
                case "cancel":
                    cluster.jobs.cancel({"job_id": cluster.jobs.find_task({"task_id": value}).job_id})
                case "dispatch_again":
                    self.variables[f"{value['task_id']}_again"] = cluster.jobs.dispatch_again(value).id
                case "redeliver":
                    cluster.trackers.redelivered.add(value)
                case "discard_result":
                    cluster.trackers.discarded.add(value)
                case "redeliver_feedback":
                    cluster.feedback.items[value].acknowledged = False
                case "retry_feedback_after_failure":
                    cluster.feedback.items[value].is_retried = True
                case "drain" | "drain_without_leaving":
                    cluster.trackers.sessions[value].drain = {"draining": True, "leave": action == "drain", "reason": "host replacement"}
                case "reject":
                    cluster.trackers.rejected.add(value)
                case "open_session":
                    cluster.trackers.session(value)
                case "close_session":
                    cluster.trackers.sessions[value].gone = True
                case "stop_working_after":
                    cluster.trackers.stop_working_after = value
                case "heartbeat_lease":
                    cluster.trackers.heartbeat_lease = value
                case "holds_polls":
                    cluster.trackers.holds_polls = value
                case "limits":
                    cluster.trackers.limits = {name: limit for name, limit in (cluster.trackers.limits | value).items() if limit is not None}
                case "has_majority":
                    cluster.has_majority = value
                case _:
                    raise ValueError(f"unknown action {action}")
            cluster.changed.notify_all()

    # Checks of the whole case

    def check_forbidden(self) -> None:
        for total in self.case.totals:
            if total.get("times") == 0:
                self.do_expect_total(total)

    def do_expect_total(self, total: Json) -> None:
        if "request" in total:
            found = matching(total["request"], self.cluster.requests[self.part_start:])
        else:
            found = matching(total["output"], [line for driver in self.drivers for line in driver.output])
        if (len(found) > total["times_max"]) if "times_max" in total else (len(found) != total["times"]):
            raise Violation(f"{json.dumps(total, ensure_ascii=False)} occurred {len(found)} times: {excerpt(found)}")

    def check_invariants(self) -> None:
        for driver in self.drivers:
            started = [line["execution"] for line in driver.output if line.get("event") == "began"]
            if len(started) != len(set(started)):
                raise Violation(f"an execution was started twice: {started}")
            for line in driver.output:
                if "invalid_json" in line or (line.get("event") == "began" and line["fencing_token"] != line["execution"]):
                    raise Violation(f"invalid driver output: {line}")


def matching(pattern: Json, lines: list[Json]) -> list[Json]:
    return [line for line in lines if match(pattern, line, {}) is not None]


def excerpt(lines: list[Json]) -> str:
    """Formats the last lines. Of consecutive requests of the same call with the same fault, only the last is shown."""
    groups = itertools.groupby(lines, lambda line: (line.get("call") or id(line), line.get("fault")))
    last = [{name: value for name, value in list(group)[-1].items() if name != "time"} for _, group in groups][-8:]
    return "".join(f"\n    {json.dumps(line, ensure_ascii=False)[:300]}" for line in last) or "nothing"
