"""Usage: generate_client.py RAFTSMAN

Generates a client from the OpenAPI document that a cluster serves, and runs use_client.py with it.
scripts/test/test-generated-client.sh installs the generator.
"""

import os
import re
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from python_kit import Process, dev_cluster, exit_on_signals, run

#: Each step takes a few seconds on an idle host.
TIMEOUT_SECONDS = 300


def generate(url: str, folder: Path) -> None:
    program = Path(sys.executable).with_name("openapi-python-client")
    options = ["--url", f"{url}/openapi.json", "--meta", "none", "--output-path", folder / "raftsman_client"]
    with Process(folder / "generator.log", program, "generate", *options) as generator:
        status = generator.wait(TIMEOUT_SECONDS)
    # The generator only warns when it skips a part of the document.
    if status or re.search("unable|cannot|unsupported|error", generator.output(), re.IGNORECASE):
        sys.exit(generator.output())


if __name__ == "__main__":
    exit_on_signals()
    with TemporaryDirectory(prefix="raftsman-client-") as work, dev_cluster(sys.argv[1]) as address:
        generate(f"http://{address}", Path(work))
        user = Path(__file__).with_name("use_client.py")
        run(sys.executable, "-B", user, f"http://{address}", timeout_seconds=TIMEOUT_SECONDS, env={**os.environ, "PYTHONPATH": work})
