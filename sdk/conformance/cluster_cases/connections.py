"""Connects the SDKs through a relay that delays or cuts TLS handshakes, as a load balancer does under load or during a restart."""

from __future__ import annotations

import contextlib
import itertools
import socket
import time
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path

from proxy.link import Link
from proxy.listener import Listener
from suite.driver import Json, Sdk
from suite.real import RealCluster

from .program import Program
from .report import run_cases

# Every SDK allows at least 3 s. On a busy host some attempts take longer than that, and the SDK tries again.
HANDSHAKE_DELAY_SECONDS = 1.5
HANDSHAKES_CUT = 3
RECEIVE_BYTES = 65536


def run(sdks: list[Sdk], raftsman: Path, folder: Path) -> bool:
    with RealCluster(raftsman, folder) as cluster:
        cases = {}
        for sdk in sdks:
            relays = {"slow": partial(relay_slowly, cluster.clients[0]), "cut": partial(cut_at_first, itertools.count(), cluster.clients[0])}
            for fault, serve in relays.items():
                cases[f"{sdk.name}: {fault} TLS handshakes"] = partial(check_job_succeeds, sdk, cluster, f"{sdk.name}-{fault}", serve)
        return run_cases("connections", cases, concurrency=len(cases))


def check_job_succeeds(sdk: Sdk, cluster: RealCluster, group: str, serve: Callable[[socket.socket], None]) -> None:
    def succeed(worker: Program, event: Json) -> None:
        if event["event"] == "began":
            worker.send("end", execution=event["execution"], action="EXECUTE_SUCCESS")

    listener = Listener(serve)
    environment = {**cluster.environment, "RAFTSMAN_ADDR": f"https://{listener.address}"}
    with contextlib.closing(listener), Program(sdk, environment, cluster.folder / f"{group}.log", succeed) as program:
        submitted = program.call("submit", job={"node_group": group, "task_id": "job", "kind": "work"})
        assert "job_id" in submitted, f"the submit returned {submitted}"
        program.start_worker(group, kinds=["work"])
        result = program.call("result", job_id=submitted["job_id"])
        assert result.get("state") == "SUCCEEDED", f"the result is {result}"


def relay_slowly(address: str, client: socket.socket) -> None:
    time.sleep(HANDSHAKE_DELAY_SECONDS)
    Link().relay(address, client)


def cut_at_first(numbers: Iterator[int], address: str, client: socket.socket) -> None:
    if next(numbers) < HANDSHAKES_CUT:
        client.recv(RECEIVE_BYTES)
    else:
        Link().relay(address, client)
