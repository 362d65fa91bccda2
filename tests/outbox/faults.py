"""Usage: faults.py RAFTSMAN DATABASE. Checks that each commit gives exactly one job, and no rollback any, under faults.

Eight connections run 20,000 transactions, of which a third roll back. Each inserts an order and its job, so the table of orders shows
which have committed, even if a connection broke during the commit. Every fault happens while transactions run.
"""

import contextlib
import dataclasses
import queue
import sys
import tempfile
import threading
from collections.abc import Callable
from pathlib import Path

from databases import CONNECTION_ERRORS, Server, running_server
from outbox_cluster import OutboxCluster, job, running
from partition import PeerRelay
from python_kit import exit_on_signals, reserve_port, wait_until

TRANSACTIONS = 20_000
CONNECTIONS = 8
#: An unoptimised cluster on a busy host needs a part of this.
DRAIN_TIMEOUT_SECONDS = 300


class Application:
    def __init__(self, server: Server, database: str) -> None:
        self.server, self.database = server, database
        self.numbers: queue.Queue[int] = queue.Queue()
        self.begun = 0
        self.acknowledged: set[str] = set()
        for _ in range(CONNECTIONS):
            threading.Thread(target=self._work, daemon=True).start()

    def begin(self, count: int) -> None:
        """Hands further transactions to the connections."""
        for number in range(self.begun, self.begun + count):
            self.numbers.put(number)
        self.begun += count

    def wait_until_left(self, count: int) -> None:
        wait_until(lambda: self.numbers.unfinished_tasks <= count, "the transactions end", timeout_seconds=DRAIN_TIMEOUT_SECONDS)

    def _work(self) -> None:
        while True:
            connection = wait_until(lambda: self.server.connect(self.database), "the database is back", tolerate=CONNECTION_ERRORS)
            with contextlib.suppress(*CONNECTION_ERRORS), connection as sql:
                while True:
                    number = self.numbers.get()
                    try:
                        sql("BEGIN")
                        sql.insert(job(str(number), node_group=("orders", "mail")[number % 2]))
                        sql("INSERT INTO orders VALUES (%s)", number)
                        sql("COMMIT" if number % 3 else "ROLLBACK")
                        if number % 3:
                            self.acknowledged.add(str(number))
                    finally:
                        self.numbers.task_done()


class Faults:
    def __init__(self, cluster: OutboxCluster, relay: PeerRelay, application: Application) -> None:
        self.cluster, self.relay, self.application = cluster, relay, application

    def drainer(self, *, other_than: int | None = None, state: str = "draining") -> int:
        """Waits for the leader whose outbox has this state, and returns its position."""

        def find() -> list[int]:
            return [number for number, node in enumerate(self.cluster.nodes) if number != other_than and self.cluster.state(node) == state]

        return wait_until(find, f"a leader is {state}", tolerate=(OSError,), check=self.cluster.processes.check_running)[0]

    def kill_leader(self, count: int) -> None:
        leader = self.drainer()
        self.application.begin(count)
        self.application.wait_until_left(count // 2)
        self.cluster.restart(leader)

    def kill_leader_before_it_deletes(self, count: int) -> None:
        """A kill at a random time seldom falls between a submit and its deletion."""
        self.drainer()
        with self.application.server.connect(self.application.database) as sql:
            sql("REVOKE DELETE ON raftsman_outbox FROM drain")
            self.application.begin(count)
            self.cluster.restart(self.drainer(state="unreachable"))
            sql("GRANT DELETE ON raftsman_outbox TO drain")

    def partition_leader(self, count: int) -> None:
        """The old leader still reads rows, which it cannot commit."""
        leader = self.drainer()
        self.relay.isolate(self.cluster.jobtrackers[leader].pid, self.cluster.nodes[leader].peer_port)
        self.application.begin(count)
        self.drainer(other_than=leader)
        self.application.wait_until_left(0)
        self.relay.heal()
        wait_until(lambda: self.cluster.state(self.cluster.nodes[leader]) == "standby", "the old leader steps down")

    def crash_database(self, count: int) -> None:
        self.drainer()
        self.application.begin(count)
        self.application.wait_until_left(count // 2)
        self.application.server.crash_and_restart()

    def schedule(self) -> list[Callable[[int], None]]:
        kills = [self.kill_leader, self.kill_leader_before_it_deletes]
        return [*kills, self.partition_leader, *[*kills, self.crash_database] * 3, *kills]


def main() -> None:
    exit_on_signals()
    binary, kind = Path(sys.argv[1]), sys.argv[2]
    with running_server(binary, kind) as server, tempfile.TemporaryDirectory(prefix="raftsman-outbox-") as folder:
        database = server.create_database()
        with server.connect(database) as sql:
            sql("CREATE TABLE orders (id integer PRIMARY KEY)")
        cluster = OutboxCluster(binary, Path(folder), server.url(database), 3)
        cluster.nodes = [dataclasses.replace(node, proxy_port=reserve_port()) for node in cluster.nodes]
        relay = PeerRelay({node.advertised_port: node.peer_port for node in cluster.nodes})
        with running(cluster):
            application = Application(server, database)
            faults = Faults(cluster, relay, application).schedule()
            for position, fault in enumerate(faults):
                fault((TRANSACTIONS - application.begun) // (len(faults) - position))
                application.wait_until_left(0)
                with server.connect(database) as sql:
                    wait_until(lambda: sql.rows_left() == 0, "the table is empty", timeout_seconds=DRAIN_TIMEOUT_SECONDS, pause_seconds=0.1)
                print(f"{kind}: {fault.__name__}, after which {application.begun} transactions have ended", flush=True)
            with server.connect(database) as sql:
                committed = {str(number) for (number,) in sql("SELECT id FROM orders")}
            submits = wait_until(cluster.submits, "the jobs are listed", tolerate=(OSError,))
    # A crash of the database breaks only the transactions that are running.
    assert application.acknowledged <= committed and len(committed) >= TRANSACTIONS * 0.66, len(committed)
    violations = {
        "commits gave no job": committed - submits.keys(),
        "commits gave several jobs": {task_id for task_id, count in submits.items() if count > 1},
        "rollbacks gave a job": submits.keys() - committed,
    }
    if found := [f"{len(task_ids)} {problem}" for problem, task_ids in violations.items() if task_ids]:
        sys.exit(f"{kind}: {', '.join(found)}")
    print(f"{kind}: each of {len(committed)} commits gave exactly one job, and no rollback gave any")


if __name__ == "__main__":
    main()
