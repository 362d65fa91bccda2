#!/usr/bin/env bash
# Installs Celery and Redis under RAFTSMAN_PEERS.
exec "$(dirname "$0")/../workflow_peers/setup.sh" celery
