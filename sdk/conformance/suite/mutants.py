"""SDKs that break a rule, made of right ones by changing what is said on the way: the suite must see each.

`Mutant()` changes nothing.
"""

from __future__ import annotations

import itertools
import shutil
from dataclasses import dataclass
from typing import Any

from scripted.cluster import Wire
from scripted.values import encoded

Json = dict[str, Any]
_numbers = itertools.count(1)


@dataclass
class Mutant:
    """What it does, the story that must see it, and a word of what the suite then says."""

    does: str = ""
    story: str = ""
    sees: str = ""
    patience: float = 0.0

    def wire(self) -> Wire:
        return Wire(self.said, self.told, self.refused) if self.does else Wire()

    def said(self, call: str, said: Json) -> Json:
        """What reaches the cluster."""
        does = self.does
        if does == "has a new key for each try" and "key" in said:
            return {**said, "key": f"key-{next(_numbers)}"}
        if does == "changes payloads" and call == "submit":
            return {**said, "jobs": [{**job, "payload_base64": encoded(b"{}")} for job in said["jobs"]]}
        if does == "numbers each report from 1" and call == "report":
            logs = [{**of, "lines": [{**line, "number": at + 1} for at, line in enumerate(of["lines"])]} for of in said.get("logs", [])]
            return {**said, "logs": logs}
        if does == "does not name what runs" and call == "poll":
            return {**said, "running": [], "owed": []}
        if does == "completes what it interrupted" and call == "return":
            return {**said, "reason": "NO_SLOT"}
        return said

    def told(self, call: str, told: Json) -> Json:
        """What reaches the SDK."""
        if self.does == "does not stop when cut off" and "stop_working_after" in told:
            return {**told, "stop_working_after": "1h"}
        if self.does == "does not hear who is to stop" and "stop" in told:
            return {**told, "stop": []}
        dropped = {"ignores the run timeout": "run_timeout", "drops the trace context": "trace"}.get(self.does)
        if dropped and "jobs" in told:
            return {**told, "jobs": [{name: job[name] for name in job if name != dropped} for job in told["jobs"]]}
        return told

    def refused(self, after: int | None) -> int | None:
        """When the SDK is told to come again."""
        return None if self.does == "comes too early" else after

    def heard(self, line: Json) -> list[Json]:
        """What its driver says of it."""
        again = {"begins what comes again": "began", "forgets who heard": "feedback"}.get(self.does, "")
        if again and line.get("event") == again:
            return [line, line]
        if self.does == "rounds the fencing token" and line.get("event") == "began":
            return [{**line, "fencing_token": str(int(float(line["fencing_token"])))}]
        return [line]

    def killed(self, results: str) -> None:
        if self.does == "keeps no result":
            shutil.rmtree(results, ignore_errors=True)


# Long enough for what has to come, since each of these waits for what never does.
PATIENCE = 8.0

MUTANTS = [Mutant(does, story, sees, PATIENCE) for does, story, sees in (
    ("has a new key for each try", "a submit whose answer was lost is sent again with the same key and body", "EXISTS"),
    ("changes payloads", "payloads and results come as the bytes that were sent", "payload_base64"),
    ("numbers each report from 1", "lines whose answer was lost keep their numbers", '"number": 2'),
    ("does not name what runs", "each poll names what runs", "running"),
    ("comes too early", "after 429 a call waits as long as it is told", "too early"),
    ("does not stop when cut off", "cut off from the cluster the work is stopped and given back", "asked_to_stop"),
    ("completes what it interrupted", "cut off from the cluster the work is stopped and given back", "INTERRUPTED"),
    ("does not hear who is to stop", "a terminated run is told the reason and ends", "asked_to_stop"),
    ("begins what comes again", "an execution that comes again is begun once", "times"),
    ("rounds the fencing token", "a function is told all that the cluster says of its run", "may not say"),
    ("keeps no result", "a result is kept on disk and told after a restart", "SUCCEEDED"),
    ("ignores the run timeout", "a job is stopped at its run timeout", "asked_to_stop"),
    ("drops the trace context", "the trace context goes from the submit to the job", "traceparent"),
    ("forgets who heard", "feedback is handled once though it comes again", "times"),
)]
