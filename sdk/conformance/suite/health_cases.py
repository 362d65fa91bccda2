"""Generates the cases that put a worker into each state of rules/health.json."""

import json
from collections.abc import Iterator
from pathlib import Path

from scripted.trackers import LEADER_LEVEL

from .case import LONG_LEASE, Case, Part
from .driver import Json
from .steps import (
    CLEAR_FAULTS,
    EXPECT_FAULTS,
    NEVER_LEAVES,
    READY,
    TOKEN_FILE,
    end_job,
    inject,
    start_job,
    start_worker,
    succeeded,
)

RULES = json.loads((Path(__file__).parents[1] / "rules/health.json").read_text())
SHORT_LEASE = "4s"


def health_cases() -> Iterator[Case]:
    untested = set(RULES)

    def health(state: str) -> Json:
        untested.discard(state)
        return {"expect_health": {name: RULES[state][name] for name in ("live", "ready")}}

    def outage(fault: str, state: str) -> list[Json]:
        return [inject(fault, "poll", times="always"), EXPECT_FAULTS, health(state), CLEAR_FAULTS, health("connected")]

    lifecycle = [
        inject("502 page", "poll", times="always"), start_worker(slots=1, drain_timeout=LONG_LEASE), EXPECT_FAULTS, health("connecting"),
        CLEAR_FAULTS, READY, *start_job("t"), health("connected"),
        inject("502 page", "poll", times=2), *outage("502 page", "briefly disconnected"),
        {"signal": "TERM"}, {"expect_request": {"call": "poll", "draining": True}}, health("draining"),
    ]
    yield Case("health from startup to drain", [Part("", lifecycle)])

    parts = [Part(fault, outage(fault, "disconnected")) for fault in ("502 page", "200 empty object", "stall")]
    parts.append(Part("token", outage("UNAUTHENTICATED", "token rejected")))
    parts.append(Part("result", [*start_job("t"), inject("403 page", "complete", times="always"), end_job(), EXPECT_FAULTS,
                                 health("result undeliverable"), CLEAR_FAULTS, succeeded(), health("connected")]))
    parts.append(Part("old leader", [*elect(LEADER_LEVEL - 1), health("old leader"), *elect(LEADER_LEVEL), health("connected")]))
    yield Case("health during outages", parts, [start_worker(), READY, health("connected")], NEVER_LEAVES,
               stop_working_after=SHORT_LEASE, environment=TOKEN_FILE)

    rejected = [inject("INVALID_ARGUMENT", "poll", times="always"), start_worker(), {"expect": {"event": "left", "error": {}}}, health("failed")]
    yield Case("health after a fatal error", [Part("", rejected)])
    assert not untested, f"no case reaches these states of rules/health.json: {untested}"


def elect(level: int) -> list[Json]:
    """A gRPC worker learns the leader's level when it reconnects."""
    return [{"cluster": {"limits": {"leader_level": level}}}, {"jobtrackers": {"disconnect": "all"}, "only": "grpc"}]
