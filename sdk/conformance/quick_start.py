#!/usr/bin/env python3
"""Follows the quick start of an SDK's README in an empty project: `quick_start.py sdk/go`.

The project is next to a checkout named `raftsman`. An `sh` block is executed. Any other block is saved under the file name that precedes
it in backquotes. RAFTSMAN_BINARY runs the cluster. The program must print "hello", and may have at most 15 lines.
The cheat sheet's program in the same language then runs in its place.

Once the SDK is published, its README installs it from a registry. The test then installs the checkout's SDK instead.
"""

import os
import re
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

import kit_path  # noqa: F401
from python_kit import dev_cluster, run

LINES_MAX = 15
# A block may download and compile packages.
BLOCK_TIMEOUT = 600.0
BLOCK = re.compile(r"(?:`(?P<name>[^`\n]+)`[^`]*)?```(?P<language>\w+)\n(?P<text>.*?)```", re.DOTALL)
ROOT = Path(__file__).resolve().parents[2]
CHEAT_SHEET = ROOT / "docs/reference/cheat-sheet.md"
# The commands that install a published SDK, and those that install the checkout's.
LOCAL_INSTALLS = {
    r"^go get (\S+/sdk/go)(@\S+)?$": r"go mod edit -require \1@v0.0.0 -replace \1=../raftsman/sdk/go",
    r"^npm (install|i) raftsman(@\S+)?( raftsman-bin)?$": "npm init -y && npm install $(npm pack --silent ../raftsman/sdk/typescript)",
    # The test already has a cluster. The release rehearsal runs this command.
    r"^npx raftsman dev$": "",
}


def first_job(readme: Path) -> list[tuple[str, str]]:
    """Returns the file name and text of each block in the first section. A shell block has an empty name."""
    section = readme.read_text().split("\n## ")[1]
    blocks = [(match["name"] if match["language"] != "sh" else "", match["text"]) for match in BLOCK.finditer(section)]
    lines = [line for name, text in blocks if name for line in text.splitlines() if line.strip()]
    assert 0 < len(lines) <= LINES_MAX, f"{readme} has {len(lines)} lines; at most {LINES_MAX}"
    return blocks


def cheat_sheet_program(file_name: str) -> str:
    """Returns the cheat sheet's program in the language of this file."""
    language = {".go": "go", ".mjs": "js"}[Path(file_name).suffix]
    return next(match["text"] for match in BLOCK.finditer(CHEAT_SHEET.read_text()) if match["language"] == language)


def with_local_install(commands: str) -> str:
    for published, local in LOCAL_INSTALLS.items():
        commands = re.sub(published, local, commands, flags=re.MULTILINE)
    return commands


def main() -> None:
    raftsman = os.environ["RAFTSMAN_BINARY"]
    blocks = first_job(Path(sys.argv[1]) / "README.md")
    with TemporaryDirectory(prefix="raftsman-first-job-") as folder, dev_cluster(raftsman) as address:
        (Path(folder) / "raftsman").symlink_to(ROOT)
        project = Path(folder) / "shop"
        project.mkdir()
        environment = {**os.environ, "RAFTSMAN_ADDR": address}
        output = ""
        for name, text in blocks:
            if name:
                (project / name).write_text(text)
            else:
                output += run("bash", "-ec", with_local_install(text), timeout_seconds=BLOCK_TIMEOUT, cwd=project, env=environment)
        assert "hello" in output, output

        (program, _), (_, command) = blocks[-2:]
        (project / program).write_text(cheat_sheet_program(program))
        output = run("bash", "-ec", command, timeout_seconds=BLOCK_TIMEOUT, cwd=project, env=environment)
        assert "sent to ann" in output, output
        print(f"{sys.argv[1]}: the first job and the cheat sheet's program work")


if __name__ == "__main__":
    main()
