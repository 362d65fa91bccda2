#!/usr/bin/env bash
# Usage: install-package.sh DIRECTORY
#
# Builds the SDK's wheel and unpacks it into a directory, for use in PYTHONPATH. The tests that use it see only what users get.
set -euo pipefail
target=$(realpath -m "${1:?usage: install-package.sh DIRECTORY}")
cd "$(dirname "$0")"
python=$(../../scripts/tools/python-env.sh sdk)/bin/python

"$python" - "$target" << 'PYTHON'
import sys
import tempfile
import zipfile

from flit_core.buildapi import build_wheel

with tempfile.TemporaryDirectory() as folder, zipfile.ZipFile(f"{folder}/{build_wheel(folder)}") as wheel:
    wheel.extractall(sys.argv[1])
PYTHON
