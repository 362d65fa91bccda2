#!/usr/bin/env bash
# Installs Redis and PostgreSQL from conda-forge under RAFTSMAN_PEERS, for the comparisons. If that fails, they skip the peers that need them.
set -euo pipefail

# peer_servers.py looks in the same place.
folder=${RAFTSMAN_PEERS:-$HOME/.cache/raftsman/peers}/servers
[ -x "$folder/bin/postgres" ] ||
    micromamba create --yes --quiet --prefix "$folder" --override-channels --channel conda-forge redis-server=8.8.0 postgresql=18.6 ||
    echo "could not install Redis and PostgreSQL from conda-forge with micromamba" >&2
