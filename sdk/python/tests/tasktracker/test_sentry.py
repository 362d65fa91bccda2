"""Runs the guide's Sentry recipe with the real SDK, against a mock on the loopback interface."""

from __future__ import annotations

import gzip
import http.server
import importlib.metadata
import json
import re
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from workers import TIMEOUT, worker_command

GUIDE = (Path(__file__).parents[2] / "docs/failures.md").read_text(encoding="utf-8")
(APP,) = (block for block in re.findall(r"```python\n(.*?)```", GUIDE, re.DOTALL) if "sentry_sdk.init()" in block)
APP += """
import asyncio, ctypes, resource
resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
@tracker.job("succeed")
def succeed():
    sentry_sdk.set_user({"id": "previous"})
@tracker.job("own_user")
def own_user():
    sentry_sdk.set_user({"id": "ann"})
    raise ValueError("bad image")
@tracker.job("divide")
def divide():
    1 / 0
@tracker.job("hang")
def hang(ctx):
    ctx.sleep(600)
@tracker.job("hang_async")
async def hang_async():
    await asyncio.sleep(600)
@tracker.job("hold_the_gil")
def hold_the_gil():
    while True:
        ctypes.PyDLL(None).sleep(600)
@tracker.job("crash")
def crash():
    ctypes.string_at(0)
"""


@pytest.fixture
def events(monkeypatch: pytest.MonkeyPatch) -> Iterator[list[dict[str, Any]]]:
    """The events that the mock has received. SENTRY_DSN points to it."""
    received: list[dict[str, Any]] = []

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            envelope = gzip.decompress(self.rfile.read(int(self.headers["content-length"])))
            items = [json.loads(line) for line in envelope.splitlines()[1:]]
            received.extend(item for header, item in zip(items[::2], items[1::2], strict=False) if header["type"] == "event")
            self.send_response(200)
            self.end_headers()

        def log_message(self, *_: Any) -> None:
            pass

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        monkeypatch.setenv("SENTRY_DSN", f"http://key@127.0.0.1:{server.server_port}/1")
        monkeypatch.setenv("no_proxy", "127.0.0.1")
        yield received
        server.shutdown()


@pytest.mark.parametrize("pool", ["threads", "processes"])
def test_each_failure_is_one_event_without_the_previous_user(tmp_path: Path, events: list[dict[str, Any]], pool: str) -> None:
    causes = {"own_user": "error", "divide": "error", "hang": "timeout", "hang_async": "timeout"}
    if pool == "processes":
        causes.update(hold_the_gil="timeout", crash="crash")
    (tmp_path / "app.py").write_text(APP, encoding="utf-8")
    with worker_command(tmp_path, "app:tracker", "--pool", pool, "--concurrency", "1") as worker:
        for kind, cause in causes.items():
            worker.leader.limits = {"terminate_grace": "1s" if kind == "hold_the_gil" else "600s"}
            assert worker.run("succeed")["action"] == "EXECUTE_SUCCESS"
            worker.run(kind, **({"run_timeout": "1s"} if cause == "timeout" else {}))
        worker.process.terminate()
        assert worker.process.wait(TIMEOUT) == 0
    assert sorted((event["tags"]["kind"], event["tags"]["cause"]) for event in events) == sorted(causes.items())
    for event in events:
        kind = event["tags"]["kind"]
        assert event.get("user", {}).get("id") == ("ann" if kind == "own_user" else None)
        assert kind in [frame["function"] for frame in event["exception"]["values"][-1]["stacktrace"]["frames"]]


def test_the_advised_option_keeps_a_secret_payload_out_of_events(tmp_path: Path, events: list[dict[str, Any]]) -> None:
    major = importlib.metadata.version("sentry-sdk").partition(".")[0]
    (option,) = re.findall(rf"`([^`]+)`\sin\ssentry-sdk\s{major}\b", GUIDE)
    app = APP.replace("sentry_sdk.init()", f"sentry_sdk.init({option})") + 'tracker.job("reset")(lambda link: 1 / 0)'
    (tmp_path / "app.py").write_text(app, encoding="utf-8")
    with worker_command(tmp_path, "app:tracker") as worker:
        worker.run("reset", "hunter2", secret_payload=True)
        worker.process.terminate()
        assert worker.process.wait(TIMEOUT) == 0
    assert len(events) == 1 and "hunter2" not in json.dumps(events)
