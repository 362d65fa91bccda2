"""Turns two readings of a cluster's usage into costs per job."""

from .driver import Usage
from .tasktracker import Fleet

#: The results of one run. Each name ends with its unit.
Figures = dict[str, float]


def costs_per_job(fleet: Fleet, before: Usage, after: Usage, runs: int | None = None) -> Figures:
    """If jobs run repeatedly, `runs` is the number of runs between the readings."""
    jobs = len(fleet.succeeded) if runs is None else runs
    leader_us = (after.leader_cpu_seconds - before.leader_cpu_seconds) / jobs * 1e6
    follower_us = (after.follower_cpu_seconds - before.follower_cpu_seconds) / jobs * 1e6
    return {
        "jobs": jobs,
        "jobs_per_second": jobs / max(fleet.last_completion_epoch_seconds - before.epoch_seconds, 1e-3),
        "cluster_cpu_us": leader_us + 2 * follower_us,
        "leader_cpu_us": leader_us,
        "follower_cpu_us": follower_us,
        "entries_per_1000_jobs": (after.last_log_index - before.last_log_index) / jobs * 1000,
        "written_bytes": (after.follower_written_bytes - before.follower_written_bytes) / jobs,
        "elections": after.term - before.term,
    }


def start_delays(fleet: Fleet) -> Figures:
    """The time from a job's due time to its arrival at a TaskTracker."""
    delays = sorted(fleet.delays_ms)
    return {f"start_p{percent}_ms": delays[len(delays) * percent // 100] for percent in (50, 99)}
