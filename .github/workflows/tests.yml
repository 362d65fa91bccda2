# Runs the stages of .ci/run and the four long checks side by side.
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
    name: List the stages
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    outputs:
      commands: ${{ steps.list.outputs.commands }}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - id: list
        run: |
          { .ci/run --list | sed 's|^|.ci/run |'; printf 'make check-%s\n' sdks console faults packages; } |
            jq --raw-input --null-input --raw-output '"commands=\([inputs])"' >> "$GITHUB_OUTPUT"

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
      image: rust:1.100-bookworm
      # The tests run as root, create namespaces and mount file systems. The init process reaps the orphans of killed processes.
      options: --privileged --init
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@v7
        with:
          # The release checks take the previous release from its commit.
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/setup
      - run: ${{ matrix.command }}
