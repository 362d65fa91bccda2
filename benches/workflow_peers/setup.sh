#!/usr/bin/env bash
# Installs the systems of the workflow comparison under RAFTSMAN_PEERS. It starts nothing, and changes nothing outside that folder
# except the tools directory and the package managers' caches. It needs Linux and Python 3.15 or later; the servers also need micromamba
# and npm. A failed installation is reported, and the benchmark then skips that system. Arguments select the servers; the default is all.
set -euo pipefail

# installation.py looks in the same place.
folder=${RAFTSMAN_PEERS:-$HOME/.cache/raftsman/peers}/python
mkdir -p "$folder"
folder=$(cd "$folder" && pwd)
export SCARF_ANALYTICS=false DO_NOT_TRACK=1

systems=" ${*:-celery dbos restate temporal} "
omits() { [[ $systems != *" $1 "* ]]; }
failed() { echo "could not install $1; the benchmark skips $2" >&2; }

"$(dirname "$0")/../../scripts/tools/python-link.sh" peers "$folder/venv" || failed "the peers' packages from PyPI" "all peers"

"$(dirname "$0")/../python_harness/install-servers.sh"
omits temporal || [ -x "$folder/conda/bin/temporal" ] ||
    micromamba create --yes --quiet --prefix "$folder/conda" --override-channels --channel conda-forge temporalio-cli=1.7.0 ||
    failed "Temporal's server from conda-forge with micromamba" Temporal

# --ignore-scripts keeps the package's install-time analytics (Scarf) from running.
omits restate || npm install --prefix "$folder/npm" --ignore-scripts --no-audit --no-fund --no-update-notifier --silent \
    @restatedev/restate-server@1.8.1 ||
    failed "Restate's server from npm" Restate

echo "the peers are in $folder"
