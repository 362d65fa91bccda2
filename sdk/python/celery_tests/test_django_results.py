"""Chords on django-celery-results. The check has its own process, because it sets up Django."""

import itertools
import subprocess
import sys
from unittest.mock import patch

import django
import pytest
from celery import Celery, uuid
from celery.app.task import Context
from django.conf import settings
from django.core.management import call_command

from raftsman.celery._internals import guard_django_chord_counts


@pytest.mark.quick
def test_a_chord_sends_its_body_once_whichever_members_are_redelivered():
    subprocess.run([sys.executable, __file__], check=True)


def check_every_order():
    database = {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}
    settings.configure(INSTALLED_APPS=["django_celery_results"], DATABASES={"default": database})
    django.setup()
    call_command("migrate", verbosity=0)
    guard_django_chord_counts()
    app = Celery(broker="memory://", backend="django_celery_results.backends:DatabaseBackend")
    for order in itertools.product(range(3), repeat=4):
        group, members, body = uuid(), [app.AsyncResult(uuid()) for _ in range(3)], app.signature("body")
        app.backend.apply_chord((group, members), body)
        with patch.object(app, "send_task") as send:
            for count, number in enumerate(order, 1):
                request = Context(id=members[number].id, group=group, chord=body)
                app.backend.mark_as_done(request.id, number, request)
                assert send.call_count == (len(set(order[:count])) == 3), order


if __name__ == "__main__":
    check_every_order()
