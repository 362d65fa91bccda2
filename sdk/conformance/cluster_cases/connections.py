"""Connects the SDKs through a relay that delays every TLS handshake, as an overloaded load balancer does."""

from __future__ import annotations

import contextlib
import socket
import threading
import time
from functools import partial
from pathlib import Path

from proxy.listener import Listener, disconnect
from suite.driver import Json, Sdk
from suite.real import RealCluster

from .program import Program
from .report import run_cases

# Every SDK allows at least 3 s. On a busy host some attempts take longer than that, and the SDK tries again.
HANDSHAKE_DELAY_SECONDS = 1.5
RECEIVE_BYTES = 65536


def run(sdks: list[Sdk], raftsman: Path, folder: Path) -> bool:
    with RealCluster(raftsman, folder) as cluster, contextlib.closing(Listener(partial(relay_slowly, cluster.clients[0]))) as relay:
        environment = {**cluster.environment, "RAFTSMAN_ADDR": f"https://{relay.address}"}
        return run_cases("slow TLS handshakes", {sdk.name: partial(check_job_succeeds, sdk, environment, folder) for sdk in sdks})


def check_job_succeeds(sdk: Sdk, environment: dict[str, str], folder: Path) -> None:
    def succeed(worker: Program, event: Json) -> None:
        if event["event"] == "began":
            worker.send("end", execution=event["execution"], action="EXECUTE_SUCCESS")

    with Program(sdk, environment, folder / f"{sdk.name}.log", succeed) as program:
        program.start_worker(sdk.name, kinds=["work"])
        submitted = program.call("submit", job={"node_group": sdk.name, "task_id": "job", "kind": "work"})
        assert "job_id" in submitted, f"the submit returned {submitted}"
        result = program.call("result", job_id=submitted["job_id"])
        assert result.get("state") == "SUCCEEDED", f"the result is {result}"


def relay_slowly(address: str, client: socket.socket) -> None:
    time.sleep(HANDSHAKE_DELAY_SECONDS)
    host, port = address.rsplit(":", 1)
    with socket.create_connection((host, int(port))) as server:
        threading.Thread(target=forward, args=(server, client), daemon=True).start()
        forward(client, server)


def forward(source: socket.socket, destination: socket.socket) -> None:
    with contextlib.suppress(OSError):
        while data := source.recv(RECEIVE_BYTES):
            destination.sendall(data)
    disconnect(destination)
