"""Three real JobTrackers on ports of loopback, whose leader can be killed. They speak TLS and ask for tokens, as in production."""

from __future__ import annotations

import itertools
import json
import os
import ssl
import urllib.request
from pathlib import Path
from typing import Any, Self

from python_kit import (
    CommandError,
    Process,
    Processes,
    reserve_address,
    run,
    wait_until,
)

Json = dict[str, Any]
JOBTRACKERS = 3
TIMEOUT = 60.0


class RealCluster:
    """Stops its processes at the end of its `with` block."""

    def __init__(self, raftsman: Path, folder: Path) -> None:
        self.raftsman, self.folder = raftsman, folder
        self.clients = [reserve_address() for _ in range(JOBTRACKERS)]
        self.peers = [reserve_address() for _ in range(JOBTRACKERS)]
        # An empty file, so that none of this machine is read.
        (folder / "raftsman.toml").write_text("# all defaults\n")
        self.token = ""
        self.processes = Processes(folder)
        self.jobtrackers: list[Process] = []

    @property
    def environment(self) -> dict[str, str]:
        """For programs that shall find it. Node trusts what its own variable names."""
        authority = str(self.folder / "ca.pem")
        return {"RAFTSMAN_ADDR": ",".join(f"https://{address}" for address in self.clients), "RAFTSMAN_CA_FILE": authority,
                "NODE_EXTRA_CA_CERTS": authority, "RAFTSMAN_TOKEN": self.token}

    def __enter__(self) -> Self:
        for words in ("ca create", "cert create 127.0.0.1"):
            self.command("tls", *words.split(), "--directory", str(self.folder))
        try:
            self.jobtrackers = [self.start(number) for number in range(JOBTRACKERS)]
            self.token = self.initialize()
        except BaseException:
            self.processes.stop()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self.processes.stop()

    def initialize(self) -> str:
        """Returns the first token. Only the JobTracker that creates the cluster issues it, so this tries each in turn."""
        addresses = itertools.cycle(self.clients)
        output = wait_until(lambda: self.command("cluster", "init", "-o", "json", "--addr", f"https://{next(addresses)}"),
                            "the cluster is initialized", timeout_seconds=TIMEOUT, tolerate=(CommandError,),
                            check=self.processes.check_running)
        return str(json.loads(output)["token"])

    def command(self, *arguments: str) -> str:
        return run(self.raftsman, *arguments, timeout_seconds=TIMEOUT, env={**os.environ, **self.environment})

    def start(self, number: int) -> Process:
        name = f"n{number + 1}"
        words = [self.raftsman, "jobtracker", "--config", self.folder / "raftsman.toml", "--node-name", name, "--data-dir", self.folder / name,
                 "--join", ",".join(self.peers), "--listen-client", self.clients[number], "--listen-peer", self.peers[number],
                 # A full disk is no matter here.
                 "--set", "limits.disk_free_min_percent=0", "--set", "auth.mode=token"]
        for key, value in {"client_mode": "require", "peer_mode": "require", "ca_file": self.folder / "ca.pem",
                           "cert_file": self.folder / "127.0.0.1.pem", "key_file": self.folder / "127.0.0.1-key.pem"}.items():
            words += ["--set", f"tls.{key}={value}"]
        return self.processes.spawn(name, *words)

    def get(self, path: str) -> Json:
        """From whichever JobTracker answers."""
        trusted = ssl.create_default_context(cafile=self.folder / "ca.pem")

        def asked() -> Json | None:
            for address in self.clients:
                request = urllib.request.Request(f"https://{address}{path}", headers={"authorization": f"Bearer {self.token}"})
                try:
                    with urllib.request.urlopen(request, timeout=5, context=trusted) as answer:
                        return dict(json.load(answer))
                except OSError:
                    continue
            return None

        return wait_until(asked, f"a JobTracker responds to {path}", timeout_seconds=TIMEOUT, check=self.processes.check_running)

    def leader(self) -> int | None:
        status = self.get("/v1/cluster")
        leaders = [node["client_address"] for node in status["nodes"] if node.get("role") == "LEADER"]
        return self.clients.index(leaders[0]) if leaders else None

    def kill_leader(self) -> None:
        """Sends SIGKILL to the leader, and restarts it once another node leads."""
        [leader] = wait_until(lambda: [at for at in [self.leader()] if at is not None], "there is a leader", timeout_seconds=TIMEOUT)
        self.jobtrackers[leader].kill()
        self.processes.wait_for_exit(self.jobtrackers[leader])
        wait_until(lambda: self.leader() not in (None, leader), "another node leads", timeout_seconds=TIMEOUT)
        self.jobtrackers[leader] = self.start(leader)
