"""A cluster on this machine for tests and first steps: the `raftsman` program in its mode `dev`."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import threading
from typing import Any

from . import _redirect
from ._access import Access
from ._link import Link
from .client import JobClient

_READY_WITHIN = 30.0
_STOPS_WITHIN = 10.0


class NoBinary(Exception):
    """There is no `raftsman` to start; the text says where it is looked for."""


class DevCluster:
    """JobTrackers in one process, with throw-away data. They end with the `with` block.

    The program is RAFTSMAN_BINARY, else `raftsman` of the PATH. Meanwhile RAFTSMAN_ADDR names the cluster, so that a
    `JobClient()` or `TaskTracker()` anywhere in this process finds it. A client that already exists, such as a module-level
    one, uses it too, unless that client was given an address.
    """

    def __init__(self, nodes: int = 1) -> None:
        self._nodes = nodes
        self._process: subprocess.Popen[str] | None = None
        self._before: dict[str, str] = {}
        self._link: Link | None = None
        #: `host:port` of each JobTracker, with commas between.
        self.addresses = ""

    def client(self, **options: Any) -> JobClient:
        """A JobClient of this cluster."""
        return JobClient(self.addresses, **options)

    def __enter__(self) -> DevCluster:
        program = os.environ.get("RAFTSMAN_BINARY") or shutil.which("raftsman")
        if not program or not shutil.which(program):
            raise NoBinary(f"no cluster: {program or 'raftsman'} is no program; name it in RAFTSMAN_BINARY or have it in PATH")
        self._before = {name: value for name, value in os.environ.items() if name.startswith("RAFTSMAN_")}
        # What is said about another cluster does not hold for this one.
        for name in set(self._before) - {"RAFTSMAN_BINARY"}:
            del os.environ[name]
        command = [program, "dev", "--port", "0", "--nodes", str(self._nodes)]
        self._process = subprocess.Popen(command, stdout=subprocess.PIPE, text=True, encoding="utf-8")
        late = threading.Timer(_READY_WITHIN, self._process.kill)
        late.start()
        try:
            self.addresses = self._read()
        except BaseException:
            self.__exit__()
            raise
        finally:
            late.cancel()
        os.environ["RAFTSMAN_ADDR"] = self.addresses
        self._link = Link(Access(self.addresses))
        _redirect.add(self._link)
        return self

    def __exit__(self, *_: object) -> None:
        if self._link:
            _redirect.remove(self._link)
            self._link = None
        process = self._process
        if process:
            process.terminate()
            try:
                process.wait(_STOPS_WITHIN)
            except subprocess.TimeoutExpired:
                process.kill()
                process.wait()
            if process.stdout:
                process.stdout.close()
        os.environ.pop("RAFTSMAN_ADDR", None)
        os.environ.update(self._before)

    def _read(self) -> str:
        """What it says as soon as it works."""
        assert self._process and self._process.stdout
        said = ""
        for line in self._process.stdout:
            said += line
            if line.strip().startswith("JobTrackers"):
                addresses = re.findall(r"\S+:\d+", line)
            if line.strip().startswith("Data"):
                return ",".join(addresses)
        raise RuntimeError(f"the cluster did not start; it said: {said or 'nothing'}")
