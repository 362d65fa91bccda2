# Builds and tests the release files on one runner, for release.yml.
name: Release files

on:
  workflow_call:
    inputs:
      runner:
        type: string
        required: true
      artifact:
        description: The name under which the files are stored
        type: string
        required: true
      files:
        description: The pattern of the files to keep
        type: string
        required: true
      rehearse:
        description: The parts of `make rehearse` that must pass first
        type: string
        required: true

permissions:
  contents: read

jobs:
  build:
    runs-on: ${{ inputs.runner }}
    # The binary needs the C and C++ libraries of its build system, so it is built on Debian 12 instead of the newer runner.
    container:
      image: rust:1.100-bookworm
      options: --init
    timeout-minutes: 180
    defaults:
      run:
        shell: bash
    steps:
      - uses: actions/checkout@v7
        with:
          # The rehearsal pushes to a clone, which needs the history.
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/setup
      - run: make advisories
      - run: make release
        env:
          DEBEMAIL: ${{ vars.DEBEMAIL }}
      - run: packaging/test-release.sh target/package
      - run: make rehearse BINARY=target/pgo/raftsman PARTS="$PARTS"
        env:
          PARTS: ${{ inputs.rehearse }}
      - uses: actions/upload-artifact@v7
        with:
          name: ${{ inputs.artifact }}
          path: ${{ inputs.files }}
          if-no-files-found: error
          compression-level: 0
          # A rerun of all jobs uploads under the same name.
          overwrite: true
