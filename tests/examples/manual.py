"""Usage: manual.py RAFTSMAN WORK_DIRECTORY

Compiles the Spring bean and the outbox of the Java guide as they stand, and checks that 50 committed orders become 50 invoices although the
leader is killed. The libraries are those of the Spring example, which scripts/test/test-examples.sh has built in the work directory.
"""

import os
import re
import signal
import subprocess
import sys
import time
import zipfile
from collections.abc import Callable
from pathlib import Path
from typing import Any

import psycopg
from python_kit import exit_on_signals, time_limit
from suite.real import RealCluster

from outbox import outbox_configuration

_GUIDE = Path(__file__).parents[2] / "sdk/java/docs"
#: The pages, and a declaration in each block to copy.
_BLOCKS = [
    ("jobs.md", "record Order"),
    ("spring-boot.md", "class Invoices"),
    ("outbox.md", "class Checkout"),
]
_PACKAGES = [
    *("io.github.raftsman", "io.github.raftsman.spring", "java.time", "java.util"),
    *(f"org.springframework.{name}" for name in ("context.annotation", "jdbc.core", "stereotype")),
    "org.springframework.beans.factory.annotation",
    "org.springframework.transaction.annotation",
]
_ORDERS = 50
_GROUP = "billing"
_TIME_LIMIT = 600.0
#: The test holds this lock until the leader is dead. After the first few, orders and invoices block on it before they commit.
_LOCK = 89
_SCHEMA = f"""
    create table orders (id bigint primary key, customer text not null);
    create table invoices (order_id bigint primary key);
    create function hold() returns trigger language plpgsql as $$ begin
        perform pg_advisory_xact_lock_shared({_LOCK});
        return null;
    end $$;
    create trigger hold after insert on invoices for each row when (new.order_id > 10) execute function hold();
    create trigger hold after insert on orders for each row when (new.id > 25) execute function hold();
"""


def main(raftsman: Path, work: Path) -> int:
    folder = work / "manual"
    (folder / "cluster").mkdir(parents=True)
    class_path = build(work / "spring-shop/target/spring-shop.jar", folder)
    with psycopg.connect(autocommit=True) as server:
        server.execute("create database manual")
    log = folder / "application.log"
    configuration = outbox_configuration(folder, "manual", _GROUP, "invoice.send")
    with (
        RealCluster(raftsman, folder / "cluster", configuration) as cluster,
        psycopg.connect(dbname="manual", autocommit=True) as database,
    ):
        database.execute(cluster.command("outbox", "schema", "postgres"))
        database.execute(_SCHEMA)
        database.execute(f"select pg_advisory_lock({_LOCK})")
        application = start(cluster, class_path, log)
        try:
            with time_limit("the guide's outbox", _TIME_LIMIT):
                run_scenario(cluster, database, application)
        except BaseException:
            print(log.read_text()[-6000:], file=sys.stderr)
            raise
        finally:
            application.kill()
            application.wait()
    print(f"the guide's outbox: {_ORDERS} committed orders have {_ORDERS} invoices and {_ORDERS} jobs")
    return 0


def build(example: Path, folder: Path) -> str:
    """Returns the class path of the compiled application."""
    with zipfile.ZipFile(example) as jar:
        jar.extractall(folder, [name for name in jar.namelist() if name.startswith("BOOT-INF/lib/")])
    header = "package manual;\n" + "".join(f"import {package}.*;\n" for package in _PACKAGES)
    sources = {f"Block{number}.java": block(page, declaration) for number, (page, declaration) in enumerate(_BLOCKS)}
    sources["ManualApplication.java"] = Path(__file__).with_name("ManualApplication.java").read_text()
    for name, code in sources.items():
        (folder / name).write_text(header + code)
    class_path = f"{folder}/classes:{folder}/BOOT-INF/lib/*"
    compiler = ["javac", "-J-XX:TieredStopAtLevel=1", "-proc:none", "-parameters", "-cp", class_path, "-d", "classes"]
    subprocess.run([*compiler, *sources], cwd=folder, check=True)
    return class_path


def block(page: str, declaration: str) -> str:
    blocks: list[str] = re.findall(r"(?ms)^```java\n(.*?)^```", (_GUIDE / page).read_text())
    (found,) = (code for code in blocks if declaration in code)
    return found


def start(cluster: RealCluster, class_path: str, log: Path) -> subprocess.Popen[bytes]:
    command = [
        *("java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", class_path, "manual.ManualApplication"),
        "--spring.main.web-application-type=none",
        f"--spring.datasource.url=jdbc:postgresql://{os.environ['PGHOST']}:{os.environ['PGPORT']}/manual",
        f"--spring.datasource.username={os.environ['PGUSER']}",
        "--raftsman.client.outbox=true",
        f"--raftsman.tasktracker.node-group={_GROUP}",
        # Held jobs must leave connections for the orders, and must start while the orders are still being placed.
        "--raftsman.tasktracker.concurrency=4",
        "--raftsman.tasktracker.wait-for-ready=false",
    ]
    with log.open("wb") as output:
        return subprocess.Popen(command, env=os.environ | cluster.environment, stdout=output, stderr=subprocess.STDOUT)


def run_scenario(cluster: RealCluster, database: psycopg.Connection[Any], application: subprocess.Popen[bytes]) -> None:
    def column(query: str) -> list[Any]:
        return [row[0] for row in database.execute(query)]

    def wait_until(condition: Callable[[], bool]) -> None:
        while not condition():
            assert application.poll() is None, "the application has exited"
            time.sleep(0.1)

    def jobs() -> list[Any]:
        return list(cluster.get("/v1/jobs?page_size=1000").get("jobs", []))

    def has_jobs_in_the_right_group() -> bool:
        groups = {job["spec"]["node_group"] for job in jobs()}
        assert groups <= {_GROUP}, f"the jobs were submitted to {groups}"
        return bool(groups)

    wait_until(has_jobs_in_the_right_group)
    # The orders and all four slots are held. They continue while the cluster has no leader.
    wait_until(lambda: column("select count(*) from pg_locks where locktype = 'advisory' and not granted") == [5])
    cluster.stop(cluster.wait_for_leader(), signal.SIGKILL)
    database.execute(f"select pg_advisory_unlock({_LOCK})")
    wait_until(lambda: column("select count(*) from orders") == [_ORDERS])
    wait_until(lambda: not column("select id from raftsman_outbox where error is null"))
    assert not (errors := column("select error from raftsman_outbox")), f"the outbox has errors: {errors}"
    wait_until(lambda: all(job["state"] not in ("WAITING", "READY", "EXECUTING") for job in jobs()))

    invoices = column("select order_id from invoices order by 1")
    assert invoices == list(range(1, _ORDERS + 1)), f"the invoices are {invoices}"
    # The bean is idempotent, so only the cluster shows a duplicate submit.
    results = [(job["state"], job["spec"]["retry"]["retries_max"], job["spec"]["run_timeout"]) for job in jobs()]
    assert results == [("SUCCEEDED", 5, "60s")] * _ORDERS, f"the jobs' states, retries and timeouts are {results}"


if __name__ == "__main__":
    exit_on_signals()
    sys.exit(main(Path(sys.argv[1]), Path(sys.argv[2])))
