"""Runs Celery's integration tests with both brokers at once, and fails unless every test that passes on Redis passes on Raftsman.

Usage: compare.py CELERY_SOURCE [PYTEST_ARGUMENT...]
"""

import json
import os
import sys
import tempfile
from collections import Counter
from pathlib import Path

from python_kit import HOST, Process, Processes, exit_on_signals
from servers import start_redis
from suite.real import RealCluster

FILES = [f"t/integration/test_{name}.py" for name in ("canvas", "tasks", "group_chains", "inspect")]
#: The cluster holds delayed tasks, so no worker lists them.
DIFFERENT_BY_DESIGN = "t/integration/test_inspect.py::test_Inspect::test_scheduled"
TIMEOUT_SECONDS = 2 * 3600


def start_suite(processes: Processes, broker: str, access: dict[str, str]) -> Process:
    port = start_redis(processes)
    redis = f"redis://{HOST}:{port}"
    urls = {"TEST_BROKER": "raftsman://" if access else redis, "TEST_BACKEND": redis, "REDIS_HOST": HOST, "REDIS_PORT": str(port)}
    environment = {**os.environ, **access, **urls, "OUTCOMES_FILE": str(processes.folder / f"{broker}.json")}
    plugins = ("-p", "celery.contrib.pytest", "-p", "upstream.plugin", "-p", "no:cacheprovider")
    command = (sys.executable, "-m", "pytest", "-v", "--tb=short", *plugins, *FILES, *sys.argv[2:])
    return processes.spawn(broker, *command, cwd=sys.argv[1], env=environment, start_new_session=True)


def main() -> int:
    exit_on_signals()
    logs = Path(tempfile.mkdtemp(prefix="raftsman-celery-"))
    print(f"The progress is in raftsman.log and redis.log in {logs}.", flush=True)
    with RealCluster(Path(os.environ["RAFTSMAN_BINARY"]), Path(sys.argv[1]).parent) as cluster, Processes(logs) as processes:
        for suite in [start_suite(processes, "raftsman", cluster.environment), start_suite(processes, "redis", {})]:
            suite.wait(TIMEOUT_SECONDS)
    ours, theirs = (json.loads((logs / f"{broker}.json").read_text()) for broker in ("raftsman", "redis"))
    print(f"Raftsman: {dict(Counter(ours.values()))}\nRedis: {dict(Counter(theirs.values()))}")
    required = [test for test, outcome in theirs.items() if outcome == "passed" and test != DIFFERENT_BY_DESIGN]
    failed = [test for test in required if ours.get(test) != "passed"]
    for test in failed:
        print(f"FAILED only on Raftsman: {test}")
    if len(required) * 2 <= len(theirs):
        print("FAILED: too few tests passed on Redis for a comparison")
        return 1
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
