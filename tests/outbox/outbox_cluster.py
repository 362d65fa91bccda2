"""A cluster with the outbox `shop`, and the jobs that its rows submit."""

import contextlib
import json
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from databases import Connection, Server
from python_harness.cluster import Cluster, ClusterOptions, Node
from python_kit import wait_until

SETTINGS = ("outbox.node_groups=shop=orders+mail", "outbox.kinds=shop=ship+bill", "outbox.lag_max=1s")
QUICK_ALARMS = ("alarms.evaluate_every=100ms", "alarms.recover_after=100ms")


def job(task_id: str, **fields: object) -> str:
    """No worker takes the job, and a second submit replaces it. Its revision is therefore the number of its submits."""
    return json.dumps({"task_id": task_id, "node_group": "orders", "kind": "ship", "on_conflict": "REPLACE", **fields})


class OutboxCluster(Cluster):
    def __init__(self, binary: Path, folder: Path, url: str, nodes: int) -> None:
        self.url_file = folder / "shop.url"
        self.url_file.write_text(f"{url}\n")
        settings = (f"outbox.url_files=shop={self.url_file}", *SETTINGS, *QUICK_ALARMS)
        super().__init__(binary, folder, ClusterOptions(nodes=nodes, settings=settings))

    def restart(self, number: int) -> None:
        self.kill(number)
        self.start_again(number)

    def restart_with(self, *settings: str) -> None:
        self.kill(0)
        self.start_again(0, *(f"--set={setting}" for setting in settings))

    def start_again(self, number: int, *flags: str) -> None:
        command: Any = self.jobtrackers[number].args
        self.jobtrackers[number] = self.processes.spawn(self.nodes[number].name, *command, *flags, env=self._environment)
        self.processes.wait_for_port(self.nodes[number].client_port)

    def jobs(self) -> list[dict[str, Any]]:
        """Returns all jobs, in the order of their first submit."""
        jobs: list[dict[str, Any]] = []
        token = ""
        while True:
            page = self.call(f"jobs?page_size=1000&page_token={token}")
            jobs += page["jobs"]
            if not (token := page.get("next_page_token", "")):
                return sorted(jobs, key=lambda each: tuple(map(int, each["job_id"].split("."))))

    def submits(self) -> dict[str, int]:
        """Returns the number of submits of each task id."""
        return {each["spec"]["task_id"]: int(each["revision"]) for each in self.jobs()}

    def wait_for_submits(self, *task_ids: str) -> None:
        wait_until(lambda: self.submits().keys() >= set(task_ids), f"{task_ids[-1]} is submitted")
        assert self.submits() == dict.fromkeys(task_ids, 1), self.submits()

    def state(self, node: Node) -> str:
        return next(series.split('state="')[1].split('"')[0] for series in self.metrics(node) if series.startswith("raftsman_outbox_info"))

    def wait_for_state(self, state: str) -> None:
        wait_until(lambda: any(self.state(node) == state for node in self.nodes), f"the outbox is {state}", tolerate=(OSError,))

    def alarms(self) -> dict[str, str]:
        """Returns the text of each raised alarm about the outbox."""
        return {each["rule"]: each["text"] for each in self.call("alarms?raised_only=true")["alarms"] if each["subject"] == "shop"}

    def wait_for_alarm(self, rule: str) -> str:
        return wait_until(lambda: self.alarms().get(rule), f"{rule} is raised")

    def passes_health_check(self, *flags: str) -> bool:
        command = [str(self.binary), "--addr", self.addresses, "node", "check", *flags]
        return subprocess.run(command, capture_output=True, env=self._environment, check=False, timeout=120).returncode == 0

    def doctor(self) -> str:
        """Returns the findings about the outbox. The command fails in any case, because the jobs have no worker."""
        command = [str(self.binary), "--addr", self.addresses, "--output", "json", "doctor"]
        output = subprocess.run(command, capture_output=True, text=True, env=self._environment, check=False, timeout=120).stdout
        return "\n".join(f"{each['state']}: {each['found']}" for each in json.loads(output) if each["check"] == "outbox")


@contextlib.contextmanager
def running[C: Cluster](cluster: C) -> Iterator[C]:
    try:
        cluster.start()
        cluster.initialize()
        yield cluster
    except BaseException:
        print(cluster.processes.log_tails())
        raise
    finally:
        cluster.stop()


@contextlib.contextmanager
def outbox_cluster(binary: Path, url: str, nodes: int = 1) -> Iterator[OutboxCluster]:
    with tempfile.TemporaryDirectory(prefix="raftsman-outbox-") as name, running(OutboxCluster(binary, Path(name), url, nodes)) as cluster:
        yield cluster


@contextlib.contextmanager
def shop(server: Server) -> Iterator[tuple[OutboxCluster, Connection, str]]:
    """Yields a single JobTracker that drains a new database, a connection to that database, and its name."""
    name = server.create_database()
    with outbox_cluster(server.binary, server.url(name)) as cluster, server.connect(name) as sql:
        cluster.wait_for_state("draining")
        yield cluster, sql, name


def wait_until_empty(sql: Connection) -> None:
    wait_until(lambda: sql.rows_left() == 0, "the table is empty")
