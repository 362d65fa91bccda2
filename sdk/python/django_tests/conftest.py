"""Sets the test project up. check.sh provides the cluster and the database server."""

import os
import uuid

import django
import psycopg
import pytest
from django.conf import settings
from django.core.management import call_command

from support import manage

assert os.environ.get("RAFTSMAN_ADDR") and os.environ.get("DATABASE_URL"), "run these tests with check.sh"
os.environ["DJANGO_SETTINGS_MODULE"] = "settings"
django.setup()

# The example application is written for Django 6.1 or later, and only the newest environment has its requirements.
# The import does not use Django, so one environment is enough.
collect_ignore = [] if django.VERSION >= (6, 1) else ["test_example.py", "test_import_guide.py"]


@pytest.fixture(scope="session", autouse=True)
def databases():
    with psycopg.connect(os.environ["DATABASE_URL"], autocommit=True) as server:
        for alias, database in settings.DATABASES.items():
            server.execute(f"create database {database['NAME']}")
            call_command("migrate", database=alias, verbosity=0)


@pytest.fixture(autouse=True)
def empty_outbox():
    from raftsman.django.models import OutboxJob

    yield
    OutboxJob.objects.all().delete()


@pytest.fixture(scope="session")
def worker(databases):
    """A worker without a relay, so that tests decide when rows are submitted."""
    with manage("raftsman_worker", "--no-relay") as process:
        yield process


@pytest.fixture
def unique():
    """A name that no other test uses."""
    return uuid.uuid4().hex[:20]
