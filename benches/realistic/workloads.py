"""The workloads and their parameters. Changing a parameter makes new figures incomparable with published ones."""

from dataclasses import dataclass, replace

from .scenarios.availability import HangingDisk, KilledLeader, StoppedMember
from .scenarios.base import Scenario
from .scenarios.cron_burst import CronBurst
from .scenarios.cron_retention import CronRetention
from .scenarios.fleet import FleetRatio
from .scenarios.flow import Flow, SteadyRate, WriteAmplification
from .scenarios.frozen_leader import FrozenLeader
from .scenarios.lost_site import LostSite
from .scenarios.overload import Overload
from .scenarios.search import SearchDelay
from .submitter import Jobs, Submitter
from .tasktracker import Behaviour


@dataclass(frozen=True)
class Workload:
    description: str
    scenario: Scenario
    #: The figure that the summary shows.
    measure: str = "cluster_cpu_us"


UUIDS = Jobs(random_ids=True)
SINGLE_SUBMITS = Submitter(batch=1, callers=64)
#: A history this small stays in memory, so the workloads understate the cost of purging a large one.
SHORT_HISTORY = {"finished_runs_max": 5000}

#: These run by default.
MAIN = {
    "typical": Workload(
        "One submit per call, 50 groups, 2 KiB payloads, 5 log lines and a 1 KiB result",
        Flow(
            5000,
            replace(UUIDS, groups=50, payload_bytes=2048),
            SINGLE_SUBMITS,
            tasktrackers=50,
            behaviour=Behaviour(slots=8, log_lines=5, result_bytes=1024),
        ),
    ),
    "retention": Workload(
        "Retention of 5,000 runs, with UUIDs and 5 log lines",
        Flow(25_000, UUIDS, behaviour=Behaviour(slots=512, log_lines=5), limits=SHORT_HISTORY, settle_seconds=1),
    ),
    "payload-8k": Workload(
        "Payloads of 8 KiB",
        WriteAmplification(10_000, replace(UUIDS, payload_bytes=8192), Submitter(batch=100, window=1000), settle_seconds=1),
        "written_per_payload_byte",
    ),
    "payload-64k": Workload(
        "Payloads of 64 KiB",
        WriteAmplification(1500, replace(UUIDS, payload_bytes=65_536), Submitter(batch=16, window=200), settle_seconds=1),
        "written_per_payload_byte",
    ),
    "fleet": Workload(
        "1,000 idle TaskTrackers of 40 kinds in the job's group, against 1,000 in another group",
        FleetRatio(idle=1000, kinds=40),
        "leader_cpu_ratio",
    ),
    "timers": Workload("A timer behind another group's 50,000 cron jobs", CronBurst(50_000), "timer_wait_entries"),
    "frozen-leader": Workload("The leader is frozen three times", FrozenLeader(), "job_start_ms"),
    "batched": Workload("Batches of 500, ascending ids and 200-byte payloads", Flow(40_000)),
}

JOB_VARIANTS = {"uuids": Workload("As batched, with UUIDs", Flow(40_000, UUIDS))}

HISTORY = {
    "cron-retention": Workload("1,000 cron runs per second, with retention of 30 runs per schedule", CronRetention(1000, 30)),
    "cron-kept": Workload("As cron-retention, with 5 runs per schedule, so that schedule_runs_min keeps more", CronRetention(1000, 5)),
    "search": Workload("Single jobs beside a search of 100,000 runs, against none", SearchDelay(100_000), "start_p50_ratio"),
}

NETWORKS = {
    "rtt-30": Workload("Batches, with a 30 ms round trip between nodes", Flow(20_000, round_trip_ms=30), "jobs_per_second"),
    "rtt-150-frozen": Workload("As frozen-leader, with a 150 ms round trip", FrozenLeader(round_trip_ms=150), "job_start_ms"),
    "rtt-150-steady": Workload(
        "100 single submits per second, with a 150 ms round trip", SteadyRate(100, seconds=20, round_trip_ms=150), "start_p50_ms"
    ),
}


def across_sites(round_trip_ms: int) -> dict[str, Workload]:
    one_slot = Flow(150, tasktrackers=1, behaviour=Behaviour(slots=1), round_trip_ms=round_trip_ms)
    scenarios: list[tuple[str, str, Scenario, str]] = [
        ("batches", "Batches", Flow(20_000, round_trip_ms=round_trip_ms), "jobs_per_second"),
        ("single", "64 callers of single submits", Flow(3000, submitter=SINGLE_SUBMITS, round_trip_ms=round_trip_ms), "jobs_per_second"),
        ("slot", "A backlog for one slot", one_slot, "jobs_per_second"),
        ("start", "100 single submits per second", SteadyRate(100, seconds=4, round_trip_ms=round_trip_ms), "start_p50_ms"),
        ("frozen", "As frozen-leader", FrozenLeader(round_trip_ms=round_trip_ms), "job_start_ms"),
    ]
    return {
        f"sites-{round_trip_ms}-{name}": Workload(f"{description}, with a {round_trip_ms} ms round trip", scenario, measure)
        for name, description, scenario, measure in scenarios
    }


SITES = across_sites(0) | across_sites(10) | across_sites(60)
SITES["lost-site"] = Workload("A recovery of 100,000 jobs on a learner", LostSite(100_000, round_trip_ms=60), "recovery_ms")

FAULTS = {
    "hanging-disk": Workload("All syncs of the leader hang", HangingDisk(log_hangs=True, delays_syncs=True), "job_gap_ms"),
    "hanging-state": Workload("Only the leader's state database hangs", HangingDisk(log_hangs=False, delays_syncs=True), "job_gap_ms"),
    "killed-leader": Workload("The leader receives SIGKILL", KilledLeader(), "job_gap_ms"),
    "slow-election": Workload("As killed-leader, with 1 s syncs on every node", KilledLeader(1000, delays_syncs=True), "new_leader_ms"),
    "stopped-member": Workload("A follower of an idle cluster is down for a minute", StoppedMember(60), "log_lines_per_minute"),
}

LONG = {"overload": Workload("Small, typical and large jobs at full load for 30 minutes", Overload(1800), "elections")}

WORKLOADS = MAIN | JOB_VARIANTS | HISTORY | NETWORKS | SITES | FAULTS | LONG
