"""The raftsman_worker command."""

import subprocess
import sys

from django.conf import settings
from django.db import transaction

from library.jobs import echo
from library.tasks import add
from raftsman.django import get_client, submit_via_outbox
from raftsman.django.models import OutboxJob
from support import PROJECT, TIMEOUT, manage, wait_for


def test_worker_discovers_jobs_and_registers_schedules(worker):
    client = get_client()
    assert client.submit(echo, [1]).result(TIMEOUT) == [1]
    assert client.submit("report").result(TIMEOUT) == "reported"
    wait_for(lambda: list(client.jobs(node_group=client.node_group, search="new-year")))


def test_child_processes_serve_the_chosen_node_group_while_the_parent_relays(unique):
    group = f"{settings.NAME}-processes"
    with transaction.atomic():
        submit_via_outbox("describe_process", node_group=group, task_id=unique)
    with manage("raftsman_worker", "--node-group", group, "--pool", "processes", "--concurrency", "1") as worker:
        result = add.using(queue_name=group).enqueue(1, 2)
        wait_for(lambda: not OutboxJob.objects.exists())
        assert get_client().task(unique, group).result(TIMEOUT) == {"parent": worker.pid, "database": settings.NAME}
        assert get_client().task(result.id, group).result(TIMEOUT) == 3


def test_worker_without_jobs_explains_the_fix(tmp_path):
    (tmp_path / "empty.py").write_text("INSTALLED_APPS = ['raftsman.django']")
    command = [sys.executable, "manage.py", "raftsman_worker", "--settings", "empty", "--pythonpath", tmp_path]
    done = subprocess.run(command, cwd=PROJECT, capture_output=True, text=True, timeout=TIMEOUT, check=False)
    assert done.returncode == 1
    assert "node group 'default' has no jobs; declare one in jobs.py" in done.stderr
