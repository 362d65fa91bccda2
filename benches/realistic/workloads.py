"""The workloads and their parameters. Changing a parameter makes new figures incomparable with published ones."""

from dataclasses import dataclass, replace

from .scenarios.availability import HangingDisk, KilledLeader, StoppedMember
from .scenarios.backlog import Backlog
from .scenarios.base import Scenario
from .scenarios.cron_burst import CronBurst
from .scenarios.fleet import FleetRatio, IdleFleet, SerialJobs
from .scenarios.flow import Flow, SteadyRate, WriteAmplification
from .scenarios.frozen_leader import FrozenLeader
from .scenarios.overload import Overload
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

JOB_VARIANTS = {
    "uuids": Workload("As batched, with UUIDs", Flow(40_000, UUIDS)),
    "logs": Workload(
        "As uuids, with 5 log lines and a 1 KiB result",
        Flow(15_000, UUIDS, behaviour=Behaviour(slots=512, log_lines=5, result_bytes=1024)),
    ),
    "retries": Workload(
        "As uuids, and each job fails once",
        Flow(
            20_000,
            replace(UUIDS, more_fields={"retry": {"retries_max": 1, "fixed": "10ms"}}),
            behaviour=Behaviour(slots=512, failures_per_job=1),
        ),
    ),
    "groups": Workload(
        "As uuids, in 300 groups with 5 kinds and one TaskTracker each",
        Flow(20_000, replace(UUIDS, groups=300, kinds=5), tasktrackers=300, behaviour=Behaviour(slots=16)),
    ),
    "single": Workload(
        "One submit per call from 64 callers, and 16 TaskTrackers with 8 slots",
        Flow(8000, UUIDS, SINGLE_SUBMITS, tasktrackers=16, behaviour=Behaviour(slots=8)),
    ),
    "single-follower": Workload(
        "As single, with every call sent to a follower",
        Flow(
            8000,
            UUIDS,
            replace(SINGLE_SUBMITS, connects_to="follower"),
            tasktrackers=16,
            behaviour=Behaviour(slots=8, connects_to="follower"),
        ),
    ),
    "retention-ascending": Workload("Retention of 5,000 runs, with ascending ids", Flow(50_000, limits=SHORT_HISTORY, settle_seconds=1)),
}

FLEETS = {
    "fleet-10": Workload("10 idle TaskTrackers of 40 kinds", SerialJobs(idle=10, kinds=40), "leader_cpu_us"),
    "fleet-100": Workload("100 idle TaskTrackers of 40 kinds", SerialJobs(idle=100, kinds=40), "leader_cpu_us"),
    "fleet-one-kind": Workload("1,000 idle TaskTrackers of one kind", SerialJobs(idle=1000, kinds=1), "leader_cpu_us"),
    "long-jobs": Workload(
        "One TaskTracker that also runs 2,000 long jobs", SerialJobs(idle=0, kinds=1, endless_jobs=2000), "leader_cpu_us"
    ),
    "idle": Workload("1,000 TaskTrackers and no jobs", IdleFleet(1000), "leader_cores"),
}

BURSTS = {
    "backlog": Workload("A backlog of 100,000 beside a run that lost one TaskTracker", Backlog(100_000, losses=1)),
    "poison-10k": Workload("A backlog of 10,000 beside a suspected poison job", Backlog(10_000, losses=2)),
    "poison-100k": Workload("A backlog of 100,000 beside a suspected poison job", Backlog(100_000, losses=2)),
    "crons": Workload("5,000 cron jobs in one second", CronBurst(5000), "start_p99_ms"),
    "crons-16k": Workload("As crons, with payloads of 16 KiB", CronBurst(5000, payload_bytes=16_384), "start_p99_ms"),
}

NETWORKS = {
    "rtt-2": Workload("Batches, with a 2 ms round trip between nodes", Flow(30_000, round_trip_ms=2), "jobs_per_second"),
    "rtt-30": Workload("Batches, with a 30 ms round trip between nodes", Flow(20_000, round_trip_ms=30), "jobs_per_second"),
    "rtt-30-16-slots": Workload(
        "As rtt-30, with one TaskTracker of 16 slots",
        Flow(600, tasktrackers=1, behaviour=Behaviour(slots=16), round_trip_ms=30),
        "jobs_per_second",
    ),
    "rtt-30-64k": Workload(
        "As rtt-30, with payloads of 64 KiB",
        Flow(1000, Jobs(payload_bytes=65_536), Submitter(batch=8, callers=8), round_trip_ms=30),
        "jobs_per_second",
    ),
    "rtt-30-steady": Workload(
        "200 single submits per second, with a 30 ms round trip", SteadyRate(200, seconds=3, round_trip_ms=30), "start_p50_ms"
    ),
    "rtt-10-backlog": Workload(
        "As backlog, with 10,000 jobs and a 10 ms round trip", Backlog(10_000, losses=1, round_trip_ms=10), "jobs_per_second"
    ),
    "rtt-10-poison": Workload("As poison-10k, with a 10 ms round trip", Backlog(10_000, losses=2, round_trip_ms=10), "jobs_per_second"),
    "rtt-150-frozen": Workload("As frozen-leader, with a 150 ms round trip", FrozenLeader(round_trip_ms=150), "job_start_ms"),
    "rtt-150-steady": Workload(
        "100 single submits per second, with a 150 ms round trip", SteadyRate(100, seconds=20, round_trip_ms=150), "start_p50_ms"
    ),
}

FAULTS = {
    "hanging-disk": Workload("All syncs of the leader hang", HangingDisk(log_hangs=True, delays_syncs=True), "job_gap_ms"),
    "hanging-state": Workload("Only the leader's state database hangs", HangingDisk(log_hangs=False, delays_syncs=True), "job_gap_ms"),
    "killed-leader": Workload("The leader receives SIGKILL", KilledLeader(), "job_gap_ms"),
    "slow-election": Workload("As killed-leader, with 1 s syncs on every node", KilledLeader(1000, delays_syncs=True), "new_leader_ms"),
    "stopped-member": Workload("A follower of an idle cluster is down for a minute", StoppedMember(60), "log_lines_per_minute"),
}

LONG = {"overload": Workload("Small, typical and large jobs at full load for 30 minutes", Overload(1800), "elections")}

WORKLOADS = MAIN | JOB_VARIANTS | FLEETS | BURSTS | NETWORKS | FAULTS | LONG
