"""Usage: fuzz.py RAFTSMAN SECONDS [SCHEMATHESIS_OPTION...]

Sends valid and invalid requests, generated from the OpenAPI document, to a temporary JobTracker. No response may have a 5xx status,
violate its schema or hang. There is no TaskTracker, so no generated job runs. scripts/test/fuzz-http.sh installs Schemathesis.
"""

import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from python_kit import Node, Processes, exit_on_signals, run

#: Schemathesis exceeds its time budget while it loads the document and finishes its last requests.
MARGIN_SECONDS = 600
OPTIONS = [
    "--checks=not_a_server_error,status_code_conformance,content_type_conformance,response_schema_conformance",
    "--phases=examples,coverage,fuzzing",
    "--request-timeout=65",
    "--continue-on-failure",
    # These operations make the JobTracker connect to an address from the request.
    "--exclude-operation-id=AddNode",
    "--exclude-operation-id=Init",
    "--exclude-operation-id=SetTarget",
    # These streams never end. The server tests cover them.
    "--exclude-operation-id-regex=^(TailLogs|Subscribe|ExportLog|SaveSnapshot)",
]


def main(raftsman: Path, seconds: int, options: list[str]) -> int:
    with TemporaryDirectory(prefix="raftsman-fuzz-http-") as folder, Processes(Path(folder)) as processes:
        node = Node("n1")
        processes.spawn("jobtracker", *node.command(raftsman, Path(folder)))
        run(raftsman, "--addr", node.address, "--request-timeout", "30s", "cluster", "init")
        schemathesis = str(Path(sys.executable).with_name("schemathesis"))
        command = [schemathesis, "run", f"http://{node.address}/openapi.json", f"--max-time={seconds}", *OPTIONS, *options]
        status = subprocess.run(command, cwd=folder, timeout=seconds + MARGIN_SECONDS, check=False).returncode
        processes.check_running()
        return status


if __name__ == "__main__":
    exit_on_signals()
    sys.exit(main(Path(sys.argv[1]).resolve(), int(sys.argv[2]), sys.argv[3:]))
