"""Real database servers with TLS, and connections to them. scripts/test/test-outbox.sh installs the servers and the drivers.

The cluster connects as the user `drain`, which has a password and only the privileges that the guide lists.
"""

import abc
import contextlib
import getpass
import itertools
import os
import shutil
import tempfile
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any, Self

import pg8000.dbapi
import pymysql
from python_kit import HOST, Process, accepts_connections, reserve_port, run, wait_until

PASSWORD = "hunter2/?"
ENCODED_PASSWORD = "hunter2%2F%3F"
#: The errors of a connection whose server restarts.
CONNECTION_ERRORS = (OSError, pg8000.dbapi.Error, pymysql.Error)


class Connection:
    """A connection in autocommit mode. A transaction starts with the statement BEGIN."""

    def __init__(self, driver: Any) -> None:
        self._driver = driver

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exception: object) -> None:
        with contextlib.suppress(*CONNECTION_ERRORS):
            self._driver.close()

    def __call__(self, statement: str, *values: object) -> list[tuple[Any, ...]]:
        cursor = self._driver.cursor()
        cursor.execute(statement, *([values] if values else []))
        return [tuple(row) for row in cursor.fetchall()] if cursor.description else []

    def insert(self, *jobs: str) -> None:
        self("INSERT INTO raftsman_outbox (job) VALUES " + ", ".join(["(%s)"] * len(jobs)), *jobs)

    def rows_left(self) -> int:
        return int(self("SELECT count(*) FROM raftsman_outbox")[0][0])


class Server(abc.ABC):
    scheme: str
    #: The clause with which an insert sets the sequence number, as a restore does.
    overriding = ""
    #: The statement that sets the next sequence number.
    restart_sequence: str

    def __init__(self, binary: Path, folder: Path, port: int) -> None:
        self.binary, self.folder, self.port = binary, folder, port
        self._numbers = itertools.count()
        run(binary, "tls", "ca", "create", "--directory", folder)
        run(binary, "tls", "cert", "create", "localhost", "--directory", folder)
        self.ca_file, self.certificate, self.key = folder / "ca.pem", folder / "localhost.pem", folder / "localhost-key.pem"

    def create_database(self) -> str:
        """Creates a database with the outbox's tables, and returns its name."""
        name = f"shop{next(self._numbers)}"
        with self.connect() as sql:
            sql(f"CREATE DATABASE {name}")
        with self.connect(name) as sql:
            for statement in run(self.binary, "outbox", "schema", self.scheme).split(";")[:-1]:
                sql(statement)
            sql("GRANT SELECT, UPDATE, DELETE ON raftsman_outbox TO drain")
            sql("GRANT SELECT, INSERT, UPDATE ON raftsman_outbox_claim TO drain")
        return name

    def url(self, database: str, *, host: str = HOST, port: int | None = None, query: str = "") -> str:
        return f"{self.scheme}://drain:{ENCODED_PASSWORD}@{host}:{port or self.port}/{database}{query}"

    @abc.abstractmethod
    def connect(self, database: str | None = None) -> Connection: ...

    @abc.abstractmethod
    def set_read_only(self, is_read_only: bool) -> None:
        """Demotes or promotes the server, which leaves its connections open."""

    @abc.abstractmethod
    def present(self, certificate: Path, key: Path) -> None:
        """Makes the server use this certificate for new connections."""

    @abc.abstractmethod
    def crash_and_restart(self) -> None: ...

    @abc.abstractmethod
    def stop(self) -> None: ...


class Postgres(Server):
    """The server of scripts/test/with-postgres.sh."""

    scheme = "postgres"
    overriding = "OVERRIDING SYSTEM VALUE"
    restart_sequence = "ALTER TABLE raftsman_outbox ALTER seq RESTART WITH {}"

    def __init__(self, binary: Path, folder: Path) -> None:
        super().__init__(binary, folder, int(os.environ["PGPORT"]))
        with self.connect() as sql:
            self.data = Path(sql("SHOW data_directory")[0][0])
            self.owner = self.data.stat().st_uid
            (self.data / "pg_hba.conf").write_text(f"host all postgres {HOST}/32 trust\nhost all drain {HOST}/32 scram-sha-256\n")
            sql(f"CREATE USER drain PASSWORD '{PASSWORD}'")
            sql("ALTER SYSTEM SET ssl = on")
        self.present(self.certificate, self.key)

    def present(self, certificate: Path, key: Path) -> None:
        for source, name in ((certificate, "server.crt"), (key, "server.key")):
            os.chown(shutil.copy(source, self.data / name), self.owner, -1)
        run(os.environ["POSTGRES_RESTART"])

    def set_read_only(self, is_read_only: bool) -> None:
        with self.connect() as sql:
            sql(f"ALTER SYSTEM SET default_transaction_read_only = {is_read_only}")
            sql("SELECT pg_reload_conf()")

    def connect(self, database: str | None = None) -> Connection:
        driver = pg8000.dbapi.connect("postgres", host=HOST, port=self.port, database=database, ssl_context=False)
        driver.autocommit = True
        return Connection(driver)

    def crash_and_restart(self) -> None:
        run(os.environ["POSTGRES_RESTART"], "immediate")

    def stop(self) -> None:
        """The script stops it."""

    @contextlib.contextmanager
    def pgbouncer(self) -> Iterator[int]:
        """Runs PgBouncer in transaction mode, and yields its port. It clears the session after each transaction."""
        port = reserve_port()
        with tempfile.TemporaryDirectory(prefix="pgbouncer-", dir="/tmp") as name:
            folder = Path(name)
            os.chown(folder, self.owner, -1)
            (folder / "users").write_text(f'"drain" "{PASSWORD}"\n')
            (folder / "settings").write_text(
                f"[databases]\n* = host={HOST} port={self.port}\n[pgbouncer]\nlisten_addr = {HOST}\nlisten_port = {port}\n"
                f"unix_socket_dir =\nauth_type = scram-sha-256\nauth_file = {folder}/users\npool_mode = transaction\n"
                "server_reset_query_always = 1\n"
            )
            # It refuses to run as root, and its user may be unable to enter the folder of the tools.
            program = shutil.copy(os.environ["PGBOUNCER"], folder)
            with Process(self.folder / "pgbouncer.log", program, folder / "settings", user=self.owner) as process:
                wait_until(lambda: accepts_connections(port), "PgBouncer listens", check=process.check_running)
                yield port


class MySql(Server):
    """MySQL or MariaDB. Its defaults are the worst that the drain must cope with."""

    scheme = "mysql"
    restart_sequence = "ALTER TABLE raftsman_outbox AUTO_INCREMENT = {}"

    def __init__(self, binary: Path, folder: Path, is_mariadb: bool) -> None:
        super().__init__(binary, folder, reserve_port())
        common = ["--no-defaults", f"--user={getpass.getuser()}", f"--datadir={folder}/data", "--innodb-flush-log-at-trx-commit=2"]
        self._command: Sequence[object] = [
            *("/usr/sbin/mariadbd" if is_mariadb else os.environ["MYSQLD"], *common, f"--bind-address={HOST}", f"--port={self.port}"),
            *(f"--socket={folder}/socket", "--max-allowed-packet=64M"),
            *("--transaction-isolation=READ-UNCOMMITTED", "--autocommit=0", "--init-connect=SET NAMES latin1"),
            *([] if is_mariadb else ["--mysqlx=OFF", "--skip-log-bin"]),
        ]
        if is_mariadb:
            run("mariadb-install-db", *common, "--auth-root-authentication-method=normal", "--skip-test-db", "--skip-name-resolve")
        else:
            run(os.environ["MYSQLD"], *common, "--initialize-insecure", timeout_seconds=180)
        self._certificate = (f"--ssl-cert={self.certificate}", f"--ssl-key={self.key}")
        self._start()
        with self.connect() as sql:
            sql(f"CREATE USER drain IDENTIFIED BY '{PASSWORD}'")

    def _start(self) -> None:
        self._process = Process(self.folder / "database.log", *self._command, *self._certificate)
        with wait_until(self.connect, "the database starts", tolerate=CONNECTION_ERRORS, check=self._process.check_running):
            pass

    def connect(self, database: str | None = None) -> Connection:
        sql = Connection(pymysql.connect(user="root", unix_socket=str(self.folder / "socket"), database=database, ssl_disabled=True))
        sql("SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ")
        sql("SET SESSION autocommit = 1")
        sql("SET NAMES utf8mb4")
        return sql

    def present(self, certificate: Path, key: Path) -> None:
        self._certificate = (f"--ssl-cert={certificate}", f"--ssl-key={key}")
        self.crash_and_restart()

    def set_read_only(self, is_read_only: bool) -> None:
        with self.connect() as sql:
            sql(f"SET GLOBAL read_only = {int(is_read_only)}")

    def crash_and_restart(self) -> None:
        self.stop()
        self._start()

    def stop(self) -> None:
        self._process.stop()


@contextlib.contextmanager
def running_server(binary: Path, kind: str) -> Iterator[Server]:
    with tempfile.TemporaryDirectory(prefix="raftsman-outbox-") as name:
        server = Postgres(binary, Path(name)) if kind == "postgres" else MySql(binary, Path(name), kind == "mariadb")
        try:
            yield server
        finally:
            server.stop()
