"""Builds the benchmarks' programs that use the Go SDK of this checkout."""

from pathlib import Path

from python_kit import run

from . import ROOT

#: The first build may have to install Go.
BUILD_TIMEOUT_SECONDS = 600


def build_go_program(source: Path, folder: Path) -> Path:
    """Compiles a single source file into `folder`, and returns the executable."""
    sdk, program = ROOT / "sdk/go", folder / source.stem
    tools = Path(run(sdk / "find-go.sh", timeout_seconds=BUILD_TIMEOUT_SECONDS).strip())
    run(tools / "go", "build", "-o", program, source, cwd=sdk, timeout_seconds=BUILD_TIMEOUT_SECONDS)
    return program
