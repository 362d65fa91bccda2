#!/usr/bin/env bash
# Installs PostgreSQL and builds the Go client, which the outbox benchmark shares with the SDK comparison.
exec "$(dirname "$0")/../sdk_peers/setup.sh" go
