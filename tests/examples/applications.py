"""The commands that run each example application. Both have the same HTTP API, table names, job kind and schedule."""

import os
import sys
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

#: The table that the cluster drains.
CLUSTER_OUTBOX = "raftsman_outbox"


@dataclass(frozen=True)
class Application:
    """`name` is also the name of the application's node group and database."""

    name: str
    directory: Path
    environment: dict[str, str]
    #: Creates the tables. It is `None` if the web process does that.
    migrate: list[str] | None
    web: Callable[[int], list[str]]
    worker: list[str]
    outbox_table: str


def django_shop(work: Path) -> Application:
    """Expects a copy of the example in `work/django-shop`, and the SDK's package in `work/site`."""
    server = os.environ["DATABASE_URL"].rpartition("/")[0]
    return Application(
        name="django-shop",
        directory=work / "django-shop",
        environment={"DATABASE_URL": f"{server}/django-shop", "PYTHONPATH": str(work / "site")},
        migrate=[sys.executable, "manage.py", "migrate"],
        web=lambda port: [sys.executable, "-m", "gunicorn", "--bind", f"127.0.0.1:{port}", "--timeout", "0", "config.wsgi"],
        worker=[sys.executable, "manage.py", "raftsman_worker"],
        outbox_table="raftsman_outboxjob",
    )


def spring_shop(work: Path) -> Application:
    """Expects a built copy of the example in `work/spring-shop`."""
    # These options shorten the start of the JVM, which dominates the test's duration.
    java = ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx256m", "-jar", "target/spring-shop.jar"]
    return Application(
        name="spring-shop",
        directory=work / "spring-shop",
        environment={
            "SPRING_DATASOURCE_URL": f"jdbc:postgresql://{os.environ['PGHOST']}:{os.environ['PGPORT']}/spring-shop",
            "SPRING_DATASOURCE_USERNAME": os.environ["PGUSER"],
        },
        migrate=None,
        web=lambda port: [*java, "--spring.profiles.active=web", "--server.address=127.0.0.1", f"--server.port={port}"],
        worker=[*java, "--spring.profiles.active=worker"],
        outbox_table=CLUSTER_OUTBOX,
    )


APPLICATIONS = {"django": django_shop, "spring": spring_shop}
