# Runs all tests: `make test-all` holds the checks that .ci/run leaves out.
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

jobs:
  test:
    name: ${{ matrix.command }}
    strategy:
      fail-fast: false
      matrix:
        command: [.ci/run, make test-all]
    runs-on: ubuntu-24.04
    container:
      # The packaging tests reject a binary that was linked against the runner's newer libraries.
      image: rust:1.95-bookworm
      # The tests run as root, create namespaces and mount file systems. The init process reaps the orphans of killed processes.
      options: --privileged --init
    timeout-minutes: 360
    defaults:
      run:
        shell: bash
    steps:
      - uses: actions/checkout@v5
        with:
          # The upgrade tests build earlier releases from their commits.
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/setup
      - id: releases
        uses: actions/cache/restore@v5
        with:
          path: ~/.cache/raftsman/releases
          key: releases-bookworm-${{ hashFiles('tests/released/versions.txt') }}
          restore-keys: releases-bookworm-
      - name: Build the released servers, outside the time limit of .ci/run
        run: awk '!/^#/ { print $1 }' tests/released/versions.txt | xargs -n 1 tests/released/binary.sh
      - name: Cache them now, because a failing test would prevent it later
        if: steps.releases.outputs.cache-hit != 'true'
        uses: actions/cache/save@v5
        with:
          path: ~/.cache/raftsman/releases
          key: ${{ steps.releases.outputs.cache-primary-key }}
      - run: ${{ matrix.command }}
