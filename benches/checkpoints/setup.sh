#!/usr/bin/env bash
# Installs the peers of the checkpoint benchmark, which it shares with the workflow comparison.
exec "$(dirname "$0")/../workflow_peers/setup.sh" dbos restate
