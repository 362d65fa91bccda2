"""The raftsman_worker command."""

import os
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


def test_child_processes_serve_the_chosen_node_groups_while_the_parent_relays(unique, tmp_path):
    group = f"{settings.NAME}-processes"
    with transaction.atomic():
        submit_via_outbox("describe_process", node_group=group, task_id=unique)
    flags = ["--node-group", unique, "--node-group", group, "--pool", "processes", "--concurrency", "1"]
    with manage("raftsman_worker", *flags, env={**os.environ, "HOOK_LOG": str(tmp_path / "hooks")}) as worker:
        other = add.using(queue_name=unique).enqueue(2, 3)
        result = add.using(queue_name=group).enqueue(1, 2)
        wait_for(lambda: not OutboxJob.objects.exists())
        assert get_client().task(unique, group).result(TIMEOUT) == {"parent": worker.pid, "database": settings.NAME}
        assert get_client().task(result.id, group).result(TIMEOUT) == 3
        assert get_client().task(other.id, unique).result(TIMEOUT) == 5
    assert (tmp_path / "hooks").read_text().splitlines() == [f"{event} in a child of {worker.pid}" for event in ("start", "stop")]


def test_worker_without_jobs_explains_the_fix(tmp_path):
    (tmp_path / "empty.py").write_text("INSTALLED_APPS = ['raftsman.django']")
    command = [sys.executable, "manage.py", "raftsman_worker", "--settings", "empty", "--pythonpath", tmp_path]
    done = subprocess.run(command, cwd=PROJECT, capture_output=True, text=True, timeout=TIMEOUT, check=False)
    assert done.returncode == 1
    assert "node group 'default' has no jobs; declare one in jobs.py" in done.stderr
