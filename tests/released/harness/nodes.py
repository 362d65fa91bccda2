"""Sandboxes with JobTrackers. The ports are fixed, because the data directories store them. A peer port is its client port plus one."""

import json
import re
from pathlib import Path

from .failure import CheckFailedError, require
from .sandbox import Sandbox, address

RESTORE = "snapshot restore cluster.snapshot --missed run-once"


class SingleNode(Sandbox):
    """The JobTracker n1, whose process is called `server`."""

    def __init__(self, binary: str, folder: Path, port: int) -> None:
        super().__init__(binary, folder)
        self.port = port
        self.env["RAFTSMAN_ADDR"] = address(port)

    def restore(self) -> None:
        """Restores the snapshot into the data directory `restored`."""
        self.rows(RESTORE, *_node_flags(self.folder, "n1", "restored", self.port))

    def start_server(self, data_dir: str, *flags: str) -> None:
        self.spawn("server", self.binary, "jobtracker", *_node_flags(self.folder, "n1", data_dir, self.port), *flags)
        self.wait_until_ready()

    def stop_workers(self) -> None:
        self.stop(*(self.processes.keys() - {"server"}))


class Cluster(Sandbox):
    """The voters n1, n2 and n3 on consecutive ports. The next port is for n4, or for the node `restored`."""

    VOTERS = ("n1", "n2", "n3")

    def __init__(self, binary: str, folder: Path, first_port: int) -> None:
        super().__init__(binary, folder)
        self.ports = {name: first_port + 2 * index for index, name in enumerate((*self.VOTERS, "n4"))}
        self.ports["restored"] = self.ports["n4"]
        self.env["RAFTSMAN_ADDR"] = address(*(self.ports[name] for name in self.VOTERS))

    def peer_address(self, *names: str) -> str:
        return address(*(self.ports[name] + 1 for name in names))

    def start_node(self, name: str, *flags: str, binary: str | None = None) -> None:
        node = _node_flags(self.folder, name, name, self.ports[name])
        self.spawn(name, binary or self.binary, "jobtracker", *node, "--join", self.peer_address(*self.VOTERS), *flags)

    def start_voters(self) -> None:
        """Starts those that are not running. n1 and n2 snapshot often. n3 never does, so after SIGKILL it replays its whole log."""
        for name in self.VOTERS:
            if name not in self.processes:
                self.start_node(name, *(() if name == "n3" else ("--set=raft.snapshot_entries=50", "--set=raft.keep_entries=20")))

    def start_killed_node_alone(self, index: int) -> None:
        """n3 must read its log up to `index` before a leader can hide an unreadable entry by sending it again."""
        self.start_node("n3")
        self.wait_until("n3 has read its own log", lambda: (self.metric("n3", "raft_last_log_index") or 0) >= index)

    def restore(self) -> None:
        """Restores the snapshot as the node `restored`, and points the CLI and new workers at it."""
        self.rows(RESTORE, *self._restored_flags())
        self.env["RAFTSMAN_ADDR"] = address(self.ports["restored"])

    def start_restored(self) -> None:
        self.spawn("restored", self.binary, "jobtracker", *self._restored_flags())
        self.wait_until_ready()

    def make_leader(self, name: str) -> None:
        self.wait_until(f"{name} leads", lambda: address(self.ports[name]) in self.run("cluster transfer-leader --to", name).stdout)

    def level(self) -> int:
        """Returns the cluster's feature level, once its leader serves requests."""
        self.wait_until_ready()
        return int(json.loads(self.http(self.ports["n1"], "/v1/cluster"))["feature_level"])

    def metric(self, node: str, name: str) -> float | None:
        try:
            metrics = self.http(self.ports[node], "/metrics")
        except OSError, CheckFailedError:
            return None
        found = re.search(rf"^raftsman_{name} (\S+)", metrics, re.MULTILINE)
        return float(found[1]) if found else None

    def require_undamaged(self) -> None:
        """A repair would hide unreadable files."""
        for name in self.VOTERS:
            require(self.metric(name, "disk_damage_found") == 0, f"{name} takes its files for damaged")

    def require_equal_digests(self, *other_nodes: str) -> None:
        """Waits until the voters and the other nodes are at one index, and compares their states."""
        nodes = (*self.VOTERS, *other_nodes)

        def are_at_one_index() -> bool:
            replies = [self.run("-o jsonl cluster digest", RAFTSMAN_ADDR=address(self.ports[node])) for node in nodes]
            digests = [json.loads(reply.stdout) for reply in replies if reply.returncode == 0]
            if len(digests) < len(nodes) or len({digest["index"] for digest in digests}) > 1:
                return False
            require(len({digest["digest"] for digest in digests}) == 1, f"the replicas have diverged: {digests}")
            return True

        self.wait_until(f"{nodes} are at the same index", are_at_one_index)

    def _restored_flags(self) -> list[str]:
        return _node_flags(self.folder, "restored", "restored", self.ports["restored"])


def _node_flags(folder: Path, name: str, data_dir: str, port: int) -> list[str]:
    return [
        *("--config", str(folder / "node.toml"), "--node-name", name, "--data-dir", data_dir),
        *("--listen-client", address(port), "--listen-peer", address(port + 1)),
    ]
