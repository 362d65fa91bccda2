"""Makes the calls of the console's Overview, and measures the CPU time that they cost the server."""

import time
from datetime import UTC, datetime, timedelta
from typing import Any

from python_harness.cluster import Cluster
from python_harness.usage import cpu_seconds

#: The lists that the tiles count, as in console/components/job-counts.js.
TILES = ("queue=WAITING&retrying=true", "queue=WAITING", "queue=CRON", "queue=REPEAT", "queue=FINISHED&open_failures=true")
SERIES = "&".join(f"names={name}" for name in ("succeeded", "failed", "dead", "skipped", "waitP50", "waitP99"))


def load_overview(cluster: Cluster, *, is_release: bool = False) -> Any:
    """Returns the list of problems. The console of 0.1.2 asks neither for recovered schedules nor for pauses."""
    problems = cluster.call("problems?described_max=20" + ("" if is_release else "&separate_recovered=true"))
    since = (datetime.now(UTC) - timedelta(hours=1)).strftime("%Y-%m-%dT%H:%M:%SZ")
    for path in ("alarms?raised_only=true", "groups", "stats", f"series?{SERIES}&from_time={since}&step=60s"):
        cluster.call(path)
    if not is_release:
        cluster.call("pauses?jobs_max=5")
    for tile in TILES:
        page = cluster.call(f"jobs?{tile}&page_size=1")
        if "total" not in page and page.get("next_page_token"):
            cluster.call(f"jobs?{tile}&page_size=100")
    return problems


def overview_cpu_seconds(cluster: Cluster, *, is_release: bool = False, loads: int = 20) -> float:
    """The first node's CPU time for one load, without what the node uses at rest."""
    pid = cluster.jobtrackers[0].pid
    load_overview(cluster, is_release=is_release)
    began, before = time.monotonic(), cpu_seconds(pid)
    for _ in range(loads):
        load_overview(cluster, is_release=is_release)
    took, loaded = time.monotonic() - began, cpu_seconds(pid)
    time.sleep(took)
    return (loaded - before - (cpu_seconds(pid) - loaded)) / loads
