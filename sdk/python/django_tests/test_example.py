"""Runs the commands of the example application's README, against the tests' database server."""

import contextlib
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
from pathlib import Path

import psycopg
import pytest

from python_kit import reserve_address
from raftsman import Access, JobClient, NotAllowed
from support import TIMEOUT, manage, wait_for


@pytest.fixture
def shop(tmp_path):
    return Path(shutil.copytree("django-shop", tmp_path / "django-shop"))


@pytest.fixture
def environment(tmp_path, unique):
    with psycopg.connect(os.environ["DATABASE_URL"], autocommit=True) as server:
        server.execute(f"create database shop_{unique}")
    (tmp_path / "raftsman").symlink_to(os.environ["RAFTSMAN_BINARY"])
    return {
        **os.environ,
        "DJANGO_SETTINGS_MODULE": "config.settings",
        "DATABASE_URL": os.environ["DATABASE_URL"].replace("/postgres?", f"/shop_{unique}?"),
        "PATH": os.pathsep.join([str(tmp_path), str(Path(sys.executable).parent), os.environ["PATH"]]),
    }


def test_the_readme_fulfils_an_order_with_the_least_rights(shop, environment, tmp_path):
    # check.sh takes the place of the first block, which installs the requirements and provides the database.
    _, cluster, start, listing = re.findall(r"```sh\n(.*?)```", (shop / "README.md").read_text(), re.DOTALL)
    address, state = reserve_address(), tmp_path / "state"
    state.mkdir()
    (state / "empty.toml").touch()
    replacements = {
        "127.0.0.1:5870": address,
        "127.0.0.1:5871": reserve_address(),
        "$(mktemp -d)": str(state),
        "--data-dir": f"--config {state}/empty.toml --set limits.disk_free_min_percent=0 --data-dir",
    }
    for text, replacement in replacements.items():
        cluster = cluster.replace(text, replacement)
    environment.update(RAFTSMAN_ADDR=address, state=str(state))
    with socket.socket() as port:
        port.bind(("127.0.0.1", 0))
        script = cluster + start.replace("localhost:8000", f"127.0.0.1:{port.getsockname()[1]}")
        options = {"cwd": shop, "env": {**environment, "GUNICORN_CMD_ARGS": f"--bind fd://{port.fileno()}"}}
        command = ["bash", "-ec", script]
        shell = subprocess.Popen(command, stdout=subprocess.PIPE, pass_fds=[port.fileno()], start_new_session=True, **options)
        try:
            assert shell.wait(TIMEOUT) == 0
            wait_for(lambda: re.search(rb"order\.fulfil .* SUCCEEDED", subprocess.check_output(["sh", "-c", listing], **options)))
            with JobClient(address, access=Access(token_file=str(state / "worker-token"))) as client:
                wait_for(lambda: list(client.jobs(node_group="django-shop", search="open-orders-report")))
                schedule = client.task("open-orders-report", "django-shop")
                wait_for(lambda: schedule.info().all.get("schedule_set") == "django-shop.django-shop")
                with pytest.raises(NotAllowed):
                    client.submit("order.fulfil", node_group="another")
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(shell.pid, signal.SIGTERM)
            shell.communicate(timeout=TIMEOUT)  # The output ends when the background processes have exited.


def test_reload_waits_for_the_fix_of_a_job_module_that_a_view_imports(shop, environment, capfd):
    jobs, output = shop / "shop/jobs.py", []
    code = jobs.read_text()
    jobs.write_text("def broken(")

    def is_waiting():
        output.append(capfd.readouterr().err)
        assert worker.poll() is None, "".join(output)
        return "it restarts when a file changes" in "".join(output)

    with manage("raftsman_worker", "--reload", "--no-relay", project=shop, env=environment) as worker, JobClient() as client:
        wait_for(is_waiting)
        jobs.write_text(f"{code}\ntracker.job('added')(lambda: 'new code')\n")
        assert client.submit("added", node_group="django-shop").result(TIMEOUT) == "new code"
