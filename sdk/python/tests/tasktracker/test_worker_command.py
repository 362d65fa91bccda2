"""Tests of `python -m raftsman worker`."""

from __future__ import annotations

import http.client
import json
import re
from contextlib import closing
from pathlib import Path

import pytest

from python_kit import is_running, wait_until
from workers import TIMEOUT, worker_command

APP = """
import os, pathlib, time, raftsman
tracker = raftsman.TaskTracker("shop")
def create():
    return tracker
@tracker.job("version")
def version():
    return [1, os.getpid()]
@tracker.job("wait")
def wait():
    while not pathlib.Path("release").exists():
        time.sleep(0.02)
"""


@pytest.fixture
def project(tmp_path: Path) -> Path:
    (tmp_path / "app.py").write_text(APP, encoding="utf-8")
    (tmp_path / "script.py").write_text("import sys\nsys.exit(0)", encoding="utf-8")
    return tmp_path


def test_readiness_is_true_only_between_the_connection_and_the_drain(project: Path) -> None:
    options = ["--health-host", "127.0.0.1", "--health-port", "0", "--concurrency", "7", "--log-format", "<%(message)s>"]
    with worker_command(project, "app:create", *options, is_unreachable=True) as worker:
        port = int(wait_until(lambda: re.search(r"<serving .* on port (\d+)>", worker.output()))[1])

        def status(path: str) -> int:
            with closing(http.client.HTTPConnection("127.0.0.1", port, timeout=TIMEOUT)) as connection:
                connection.request("GET", path)
                return connection.getresponse().status

        assert (status("/readyz"), status("/livez"), status("/")) == (503, 200, 404)
        worker.leader.is_unreachable = False
        wait_until(lambda: status("/readyz") == 200)
        execution = worker.push("wait")
        wait_until(lambda: worker.leader.polls[-1]["running"])
        worker.process.terminate()
        wait_until(lambda: status("/readyz") == 503)
        assert status("/livez") == 200
        (project / "release").touch()
        assert worker.result(execution)["action"] == "EXECUTE_SUCCESS"
        assert worker.process.wait(TIMEOUT) == 0
        assert worker.leader.polls[0]["capacity"] == 7


def test_reload_survives_a_syntax_error_and_runs_the_new_code(project: Path) -> None:
    with worker_command(project, "app:tracker", "--reload", "--concurrency", "3") as worker:
        assert json.loads(worker.run("version")["result"])[0] == 1
        (project / "app.py").write_text("def broken(", encoding="utf-8")
        wait_until(lambda: "it restarts when a file changes" in worker.output())
        assert "SyntaxError" in worker.output()
        (project / "app.new").write_text(APP.replace("[1,", "[2,"), encoding="utf-8")
        (project / "app.new").replace(project / "app.py")
        version, pid = json.loads(worker.run("version")["result"])
        assert (version, worker.leader.polls[-1]["capacity"]) == (2, 3)
        worker.process.terminate()
        assert worker.process.wait(TIMEOUT) == 0
        assert worker.leader.polls[-1]["leave"] and not is_running(pid)


@pytest.mark.parametrize(
    ("arguments", "status", "message"),
    [
        (["app"], 1, "error: invalid target 'app'; use module:attribute"),
        (["shop.jobs:tracker"], 1, "error: cannot import shop.jobs"),
        (["app:missing"], 1, "there is no attribute 'missing'"),
        (["app:os"], 1, "its type is module; name a TaskTracker"),
        (["script:tracker"], 1, "error: cannot load script:tracker: it called sys.exit(0)"),
        (["app:tracker", "--concurrency", "0"], 2, "use a whole number of at least 1"),
    ],
)
def test_a_wrong_command_states_the_fix(project: Path, arguments: list[str], status: int, message: str) -> None:
    with worker_command(project, *arguments) as worker:
        assert worker.process.wait(TIMEOUT) == status
        assert message in worker.output() and "Traceback" not in worker.output()


def test_reload_does_not_wait_for_a_long_job(project: Path) -> None:
    (project / "app.py").write_text(APP.replace('"shop"', '"shop", drain_timeout=600'), encoding="utf-8")
    with worker_command(project, "app:tracker", "--reload") as worker:
        execution = worker.push("wait")
        wait_until(lambda: worker.leader.polls and worker.leader.polls[-1]["running"])
        (project / "other.py").touch()
        assert wait_until(lambda: worker.leader.returned) == [(str(execution), "INTERRUPTED")]
