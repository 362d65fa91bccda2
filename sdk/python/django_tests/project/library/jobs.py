"""Jobs that the worker discovers."""

import os

from django.db import connection

from raftsman.django import get_tracker

tracker = get_tracker()


@tracker.job("echo", max_retries=2)
def echo(value: object) -> object:
    return value


def describe_process() -> dict[str, object]:
    with connection.cursor() as cursor:
        cursor.execute("select current_database()")
        return {"parent": os.getppid(), "database": cursor.fetchone()[0]}


get_tracker(f"{tracker.node_group}-processes").job("describe_process")(describe_process)
tracker.cron(echo, "0 0 3 1 1 ?", name="new-year")
