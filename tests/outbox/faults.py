"""Usage: faults.py RAFTSMAN DATABASE. Checks that each commit gives exactly one job, and no rollback any, under faults.

Eight connections run 20,000 transactions, of which a third roll back. Each inserts an order and its job, so the table of orders shows
which have committed, even if a connection broke during the commit. Every fault happens while transactions run.

Every hundredth transaction also inserts two rows that share a task id, and differ in their kind. One of them must get a job, and the
other must stay with its error.
"""

import contextlib
import dataclasses
import json
import queue
import sys
import tempfile
import threading
from collections.abc import Callable
from pathlib import Path

from databases import CONNECTION_ERRORS, Connection, Server, running_server
from outbox_cluster import OutboxCluster, job, running
from partition import PeerRelay
from python_kit import exit_on_signals, reserve_port, wait_until

TRANSACTIONS = 20_000
CONNECTIONS = 8
SHARED_EVERY = 100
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
            with contextlib.suppress(*CONNECTION_ERRORS), contextlib.ExitStack() as stack:
                connections: dict[str, Connection] = {}
                while True:
                    number = self.numbers.get()
                    try:
                        if self.database not in connections:
                            connections[self.database] = stack.enter_context(self._connect())
                        self._place_order(connections[self.database], number)
                    finally:
                        self.numbers.task_done()

    def _connect(self) -> Connection:
        return wait_until(lambda: self.server.connect(self.database), "the database is back", tolerate=CONNECTION_ERRORS)

    def _place_order(self, sql: Connection, number: int) -> None:
        sql("BEGIN")
        sql.insert(job(str(number), node_group=("orders", "mail")[number % 2]))
        if number % SHARED_EVERY == 0:
            sql.insert(*(json.dumps({"task_id": f"shared-{number}", "node_group": "orders", "kind": kind}) for kind in ("ship", "bill")))
        sql("INSERT INTO orders VALUES (%s)", number)
        sql("COMMIT" if number % 3 else "ROLLBACK")
        if number % 3:
            self.acknowledged.add(str(number))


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

    def switch_over(self, count: int) -> None:
        """The database is copied with rows in flight, and the old one keeps running. The cluster may drain those rows from both."""
        self.drainer()
        self.application.begin(count // 2)
        self.application.wait_until_left(0)
        server, old = self.application.server, self.application.database
        with server.connect(old) as source, server.connect(new := create_database(server)) as target:
            for row in source("SELECT seq, id, job, error FROM raftsman_outbox ORDER BY seq DESC"):
                target(f"INSERT INTO raftsman_outbox (seq, id, job, error) {server.overriding} VALUES (%s, %s, %s, %s)", *row)
            target(server.restart_sequence.format(10 * TRANSACTIONS))
            target("INSERT INTO orders VALUES " + ", ".join(f"({number})" for (number,) in source("SELECT id FROM orders")))
        self.application.database = new
        self.application.begin(count - count // 2)
        self.cluster.url_file.write_text(server.url(new))

    def schedule(self) -> list[Callable[[int], None]]:
        kills = [self.kill_leader, self.kill_leader_before_it_deletes]
        return [*kills, self.partition_leader, self.switch_over, *[*kills, self.crash_database] * 3, *kills]


def create_database(server: Server) -> str:
    with server.connect(name := server.create_database()) as sql:
        sql("CREATE TABLE orders (id integer PRIMARY KEY)")
    return name


def wait_until_drained(sql: Connection) -> None:
    waiting = "SELECT 1 FROM raftsman_outbox WHERE error IS NULL LIMIT 1"
    wait_until(lambda: not sql(waiting), "no row waits", timeout_seconds=DRAIN_TIMEOUT_SECONDS, pause_seconds=0.1)


def main() -> None:
    exit_on_signals()
    binary, kind = Path(sys.argv[1]), sys.argv[2]
    with running_server(binary, kind) as server, tempfile.TemporaryDirectory(prefix="raftsman-outbox-") as folder:
        database = create_database(server)
        cluster = OutboxCluster(binary, Path(folder), server.url(database), 3)
        cluster.nodes = [dataclasses.replace(node, proxy_port=reserve_port()) for node in cluster.nodes]
        relay = PeerRelay({node.advertised_port: node.peer_port for node in cluster.nodes})
        with running(cluster):
            application = Application(server, database)
            faults = Faults(cluster, relay, application).schedule()
            for position, fault in enumerate(faults):
                fault((TRANSACTIONS - application.begun) // (len(faults) - position))
                application.wait_until_left(0)
                with server.connect(application.database) as sql:
                    wait_until_drained(sql)
                print(f"{kind}: {fault.__name__}, after which {application.begun} transactions have ended", flush=True)
            with server.connect(application.database) as sql:
                committed = {str(number) for (number,) in sql("SELECT id FROM orders")}
                rejected = {json.loads(row)["task_id"] for (row,) in sql("SELECT job FROM raftsman_outbox")}
            submits = wait_until(cluster.submits, "the jobs are listed", tolerate=(OSError,))
    # A crash of the database breaks only the transactions that are running.
    assert application.acknowledged <= committed and len(committed) >= TRANSACTIONS * 0.66, len(committed)
    shared = {f"shared-{number}" for number in committed if int(number) % SHARED_EVERY == 0}
    violations = {
        "commits gave no job": (committed | shared) - submits.keys(),
        "rows of a shared task id vanished": shared - rejected,
        "other rows were rejected": rejected - shared,
        "commits gave several jobs": {task_id for task_id, count in submits.items() if count > 1},
        "rollbacks gave a job": submits.keys() - committed - shared,
    }
    if found := [f"{len(task_ids)} {problem}" for problem, task_ids in violations.items() if task_ids]:
        sys.exit(f"{kind}: {', '.join(found)}")
    print(f"{kind}: each of {len(committed)} commits gave exactly one job, and no rollback gave any")


if __name__ == "__main__":
    main()
