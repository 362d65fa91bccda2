# Runs the stages of .ci/run side by side. `make test-all` holds the checks that they leave out.
name: Tests

on:
  pull_request:
  # Pull requests can read only their own caches and those of main.
  push:
    branches: [main]

permissions:
  contents: read

concurrency:
  group: tests-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

defaults:
  run:
    shell: bash

jobs:
  prepare:
    name: List the stages and build the released servers
    runs-on: ubuntu-24.04
    container: rust:1.95-bookworm
    timeout-minutes: 360
    outputs:
      commands: ${{ steps.list.outputs.commands }}
    steps:
      - uses: actions/checkout@v5
        with:
          # Earlier releases are built from their commits.
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/setup
      - id: list
        run: echo "commands=[$(.ci/run --list | sed 's|.*|".ci/run &", |' | tr -d '\n')\"make test-all\"]" >> "$GITHUB_OUTPUT"
      - uses: actions/cache@v5
        with:
          path: ~/.cache/raftsman/releases
          key: releases-bookworm-${{ hashFiles('tests/released/versions.txt') }}
          restore-keys: releases-bookworm-
      - name: Build the released servers once, outside the time limit of .ci/run
        run: awk '!/^#/ { print $1 }' tests/released/versions.txt | xargs -n 1 tests/released/binary.sh

  test:
    name: ${{ matrix.command }}
    needs: prepare
    strategy:
      fail-fast: false
      matrix:
        command: ${{ fromJSON(needs.prepare.outputs.commands) }}
    runs-on: ubuntu-24.04
    container:
      # The packaging tests reject a binary that was linked against the runner's newer libraries.
      image: rust:1.95-bookworm
      # The tests run as root, create namespaces and mount file systems. The init process reaps the orphans of killed processes.
      options: --privileged --init
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@v5
        with:
          # The upgrade tests build earlier SDKs from their commits.
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/setup
      - uses: actions/cache/restore@v5
        with:
          path: ~/.cache/raftsman/releases
          key: releases-bookworm-${{ hashFiles('tests/released/versions.txt') }}
      - run: ${{ matrix.command }}
