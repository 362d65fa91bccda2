"""One running example application: its database, its web and worker processes, and a customer who keeps ordering."""

import contextlib
import enum
import http.client
import itertools
import json
import os
import signal
import threading
from collections.abc import Callable
from typing import Any, Self

import psycopg
from applications import CLUSTER_OUTBOX, Application
from python_kit import Process, Processes, reserve_port, wait_until
from suite.real import RealCluster

#: The longest wait for a condition, in seconds. It allows for the start of a JVM on an overloaded machine.
TIMEOUT = 300.0
_ORDER_INTERVAL = 0.2
#: Every fourth order exceeds the stock, so the application rolls it back after writing the order and its outbox row.
EXCESSIVE_QUANTITY = 999_999
_QUANTITIES = (1, 2, 3, EXCESSIVE_QUANTITY)


class Commit(enum.IntEnum):
    """A commit that the test can hold. The value is the key of an advisory lock."""

    SHIPMENT = 1
    OUTBOX_DELETE = 2


class Deployment:
    """Ends its processes at the end of its `with` block."""

    def __init__(self, application: Application, cluster: RealCluster) -> None:
        self.application, self.name = application, application.name
        #: The ids of the orders with the response 201, and the number of orders with the response 409.
        self.accepted: list[int] = []
        self.rolled_back = 0
        self._environment = {**os.environ, **cluster.environment, **application.environment}
        del self._environment["RAFTSMAN_TOKEN"]  # It is the admin's. Only the worker gets a token, with the least rights.
        self._worker_token = cluster.token_for(self.name, "tasktracker", "submitter", groups=[self.name])
        self._cluster = cluster
        self._port = reserve_port()
        self._processes = Processes(application.directory)
        self._worker: Process | None = None
        self._lock_holder: psycopg.Connection[Any] | None = None
        self._stop_ordering = threading.Event()
        self._customer = threading.Thread(target=self._keep_ordering, daemon=True)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._stop_ordering.set()
        self._processes.stop()

    def start_web(self) -> None:
        """Creates the database, and starts the web process and the orders."""
        with psycopg.connect(autocommit=True) as server:
            server.execute(f'create database "{self.name}"')
        if self.application.outbox_table == CLUSTER_OUTBOX:
            self.query(self._cluster.command("outbox", "schema", "postgres"))
        if self.application.migrate:
            migration = self._start("migrate", self.application.migrate)
            if status := self._processes.wait_for_exit(migration, TIMEOUT):
                raise AssertionError(f"{self.name}: the migration exited with status {status}")
        self._start("web", self.application.web(self._port))
        self._customer.start()

    def start_worker(self) -> None:
        self._worker = self._start("worker", self.application.worker, RAFTSMAN_TOKEN=self._worker_token)

    def signal_worker(self, number: signal.Signals) -> None:
        assert self._worker
        self._worker.send_signal(number)

    def wait_for_worker_exit(self) -> int:
        assert self._worker
        return self._processes.wait_for_exit(self._worker, TIMEOUT)

    def stop_ordering(self) -> None:
        self._stop_ordering.set()
        self._customer.join()

    def install_commit_hooks(self) -> None:
        """Adds deferred triggers, which run inside COMMIT and wait there while the test holds their advisory lock.

        A fault therefore hits the application at the worst moment in every run, and the application needs no test code.
        """
        self.query(
            "create function wait_for_test() returns trigger language plpgsql as"
            " 'begin perform pg_advisory_xact_lock_shared(tg_argv[0]::bigint); return null; end'"
        )
        events = {Commit.SHIPMENT: "insert on shop_shipment", Commit.OUTBOX_DELETE: f"delete on {self.application.outbox_table}"}
        for commit, event in events.items():
            self.query(
                f"create constraint trigger wait_for_test after {event} initially deferred"
                f" for each row execute function wait_for_test({commit.value})"
            )

    def hold(self, commit: Commit) -> None:
        """Returns once the worker or the cluster is waiting inside such a commit."""
        self._lock_holder = self._lock_holder or psycopg.connect(dbname=self.name, autocommit=True)
        self._lock_holder.execute("select pg_advisory_lock(%s)", [commit.value])
        waiting = (
            "select 1 from pg_locks join pg_database on pg_database.oid = database"
            f" where datname = current_database() and locktype = 'advisory' and objid = {commit.value} and not granted"
        )
        self.wait_until(f"the commit {commit.name} is held", lambda: self.query(waiting))

    def release_commits(self) -> None:
        if self._lock_holder:
            self._lock_holder.close()
        self._lock_holder = None

    def wait_for_progress(self) -> None:
        """Returns once a new order has been rolled back, and another has been accepted and fulfilled."""
        accepted, rolled_back = len(self.accepted), self.rolled_back
        self.wait_until("new orders are placed", lambda: len(self.accepted) > accepted and self.rolled_back > rolled_back)
        shipped = f"select 1 from shop_shipment where order_id >= {self.accepted[-1]}"
        self.wait_until("a new order is fulfilled", lambda: self.query(shipped))

    def wait_until(self, description: str, condition: Callable[[], object]) -> None:
        """Fails early if one of the application's processes has exited."""
        description = f"{description} in {self.name}"
        wait_until(condition, description, timeout_seconds=TIMEOUT, pause_seconds=0.2, check=self._processes.check_running)

    def query(self, statement: str) -> list[Any]:
        """Returns the first column of each row. It uses a new connection, because the server restarts."""
        with psycopg.connect(dbname=self.name, autocommit=True) as connection:
            cursor = connection.execute(statement)
            return [row[0] for row in cursor] if cursor.description else []

    def log_tails(self) -> str:
        return self._processes.log_tails()

    def _start(self, role: str, command: list[str], **variables: str) -> Process:
        return self._processes.spawn(role, *command, env={**self._environment, **variables}, start_new_session=True)

    def _keep_ordering(self) -> None:
        for quantity in itertools.cycle(_QUANTITIES):
            if self._stop_ordering.wait(_ORDER_INTERVAL):
                return
            # An order without a response may or may not be committed. The final check reads the database for that reason.
            with contextlib.suppress(OSError, http.client.HTTPException):
                self._order(quantity)

    def _order(self, quantity: int) -> None:
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self._port, timeout=TIMEOUT)) as connection:
            headers = {"Content-Type": "application/x-www-form-urlencoded"}
            connection.request("POST", "/orders", f"sku=paddle&quantity={quantity}", headers)
            response = connection.getresponse()
            if response.status == http.HTTPStatus.CREATED:
                self.accepted.append(json.load(response)["id"])
            elif response.status == http.HTTPStatus.CONFLICT:
                self.rolled_back += 1
