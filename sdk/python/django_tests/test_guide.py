"""Runs the guide's code in a new project on SQLite. A block's first line names the file that it is appended to."""

import os
import re
import subprocess
import sys
from pathlib import Path

import django
from django.conf import settings
from django.core.management import call_command

from raftsman.django import get_client
from support import TIMEOUT, manage, wait_for


def test_guide(tmp_path):
    group = f"{settings.NAME}-guide"
    call_command("startproject", "mysite", str(tmp_path))
    (tmp_path / "shop").mkdir()
    (tmp_path / "shop/__init__.py").touch()
    for block in re.findall(r"```python\n(.*?)```", Path("django.md").read_text(), re.DOTALL):
        code = block.replace('"NODE_GROUP": "shop"', f'"NODE_GROUP": "{group}"')
        if django.VERSION < (6, 0):
            code = code.replace("django.tasks import", "django_tasks import").replace('"shop"]', '"shop", "django_tasks"]')
        with (tmp_path / block.splitlines()[0].removeprefix("# ")).open("a") as file:
            file.write(f"\n{code}")
    environment = {**os.environ, "DJANGO_SETTINGS_MODULE": "mysite.settings"}

    def run(*arguments):
        options = {"cwd": tmp_path, "env": environment, "timeout": TIMEOUT, "text": True}
        return subprocess.check_output([sys.executable, "manage.py", *arguments], **options)

    def succeeded():
        return sorted(job.kind for job in get_client().jobs(node_group=group, states=["SUCCEEDED"]))

    run("migrate", "raftsman")
    with manage("raftsman_worker", project=tmp_path, env=environment):
        assert run("shell", "-c", "import shop.demo").splitlines()[-2:] == ["hello Ann", "5"]
        wait_for(lambda: succeeded().count("greet") == 3)
        wait_for(lambda: list(get_client().jobs(node_group=group, search="morning-greeting")))
    run("test", "shop")
