"""Three real JobTrackers on ports of loopback, whose leader can be killed. They speak TLS and ask for tokens, as in production."""

from __future__ import annotations

import json
import os
import socket
import ssl
import subprocess
import sys
import time
import urllib.error
import urllib.request
from pathlib import Path
from typing import Any, Self

Json = dict[str, Any]
JOBTRACKERS = 3
PATIENCE = 60.0


def reserve_port() -> int:
    """Returns a free port on loopback. On Linux, only a listener that names the port can take it until this process exits.

    The reservation is a socket with `SO_REUSEADDR` that is bound and never listens, as in tests/ports/mod.rs.
    """
    with socket.socket() as reservation:
        reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        reservation.bind(("127.0.0.1", 0))
        port: int = reservation.getsockname()[1]
        if sys.platform == "linux":
            reservation.detach()
        return port


class RealCluster:
    """Ends with its `with`."""

    def __init__(self, raftsman: Path, folder: Path) -> None:
        self.raftsman, self.folder = raftsman, folder
        self.clients = [f"127.0.0.1:{reserve_port()}" for _ in range(JOBTRACKERS)]
        self.peers = [f"127.0.0.1:{reserve_port()}" for _ in range(JOBTRACKERS)]
        # An empty file, so that none of this machine is read.
        (folder / "raftsman.toml").write_text("# all defaults\n")
        self.token = ""
        self.processes: list[subprocess.Popen[bytes]] = []

    @property
    def environment(self) -> dict[str, str]:
        """For programs that shall find it. Node trusts what its own variable names."""
        authority = str(self.folder / "ca.pem")
        return {"RAFTSMAN_ADDR": ",".join(f"https://{address}" for address in self.clients), "RAFTSMAN_CA_FILE": authority,
                "NODE_EXTRA_CA_CERTS": authority, "RAFTSMAN_TOKEN": self.token}

    def __enter__(self) -> Self:
        for words in ("ca create", "cert create 127.0.0.1"):
            self.ask("tls", *words.split(), "--directory", str(self.folder))
        self.processes = [self.start(number) for number in range(JOBTRACKERS)]
        self.token = json.loads(self.until(self.init, "there is a cluster"))["token"]
        return self

    def init(self) -> str:
        """The first token is given by the JobTracker that makes the cluster, and by no other."""
        asked = (self.ask("cluster", "init", "-o", "json", "--addr", f"https://{address}") for address in self.clients)
        return next(filter(None, asked), "")

    def ask(self, *words: str) -> str:
        """What a command prints; nothing if it fails."""
        environment = {**os.environ, **self.environment}
        done = subprocess.run([str(self.raftsman), *words], capture_output=True, check=False, text=True, env=environment)
        return done.stdout if done.returncode == 0 else ""

    def __exit__(self, *_: object) -> None:
        for process in self.processes:
            process.kill()
            process.wait()

    def start(self, number: int) -> subprocess.Popen[bytes]:
        name = f"n{number + 1}"
        words = [self.raftsman, "jobtracker", "--config", self.folder / "raftsman.toml", "--node-name", name, "--data-dir", self.folder / name,
                 "--join", ",".join(self.peers), "--listen-client", self.clients[number], "--listen-peer", self.peers[number],
                 # A full disk is no matter here.
                 "--set", "limits.disk_free_min_percent=0", "--set", "auth.mode=token"]
        for key, value in {"client_mode": "require", "peer_mode": "require", "ca_file": self.folder / "ca.pem",
                           "cert_file": self.folder / "127.0.0.1.pem", "key_file": self.folder / "127.0.0.1-key.pem"}.items():
            words += ["--set", f"tls.{key}={value}"]
        with (self.folder / f"{name}.log").open("ab") as log:
            return subprocess.Popen([str(word) for word in words], stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def until(self, wanted: Any, what: str) -> Any:
        until = time.monotonic() + PATIENCE
        while not (found := wanted()):
            if time.monotonic() > until:
                raise TimeoutError(f"not within {PATIENCE:.0f} s: {what}")
            time.sleep(0.05)
        return found

    def get(self, path: str) -> Json:
        """From whichever JobTracker answers."""
        trusted = ssl.create_default_context(cafile=self.folder / "ca.pem")

        def asked() -> Json | None:
            for address in self.clients:
                request = urllib.request.Request(f"https://{address}{path}", headers={"authorization": f"Bearer {self.token}"})
                try:
                    with urllib.request.urlopen(request, timeout=5, context=trusted) as answer:
                        return dict(json.load(answer))
                except (OSError, urllib.error.URLError):
                    continue
            return None

        return dict(self.until(asked, path))

    def leader(self) -> int | None:
        status = self.get("/v1/cluster")
        leaders = [node["client_address"] for node in status["nodes"] if node.get("role") == "LEADER"]
        return self.clients.index(leaders[0]) if leaders else None

    def kill_leader(self) -> None:
        """By SIGKILL; it comes back once another one leads."""
        leader = self.until(lambda: [at for at in [self.leader()] if at is not None], "somebody leads")[0]
        self.processes[leader].kill()
        self.processes[leader].wait()
        self.until(lambda: self.leader() not in (None, leader), "another one leads")
        self.processes[leader] = self.start(leader)
