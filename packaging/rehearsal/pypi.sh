#!/usr/bin/env bash
# Publishes the Python packages with twine, and runs a job with the SDK and the server that pip installs.
set -euo pipefail
# shellcheck source=packaging/rehearsal/common.sh
. "$(dirname "$0")/common.sh"

build_files
start_registry
export PYPI_TOKEN=$SECRET TWINE_REPOSITORY_URL=$registry/pypi/
fail_next_upload 400 raftsman_bin
expect_failure "cannot publish raftsman_bin" publish pypi "$FILES"
expect_success "published raftsman_bin" publish pypi "$FILES"
expect_nothing_published "$WORK/registry" publish pypi "$FILES"

enter_empty_project
python3 -m venv venv
venv/bin/pip --isolated install --quiet --disable-pip-version-check --no-cache-dir --index-url "$registry/pypi" raftsman raftsman-bin
readme_example python python > first.py
BINARY=venv/bin/raftsman run_job "hello ann" venv/bin/python first.py
