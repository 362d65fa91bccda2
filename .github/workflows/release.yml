# Builds and tests the release files for a tag. It publishes nothing: the files are only attached to the workflow run.
name: Release files

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  build:
    name: Linux ${{ matrix.architecture }}
    strategy:
      fail-fast: false
      matrix:
        include:
          - architecture: x86_64
            runner: ubuntu-24.04
          - architecture: aarch64
            runner: ubuntu-24.04-arm
    runs-on: ${{ matrix.runner }}
    # The binary needs the C and C++ libraries of its build system, so it is built on Debian 12 instead of the newer runner.
    container: rust:1.95-bookworm
    timeout-minutes: 120
    defaults:
      run:
        shell: bash
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 22
      - uses: actions/setup-go@v6
        with:
          go-version: stable
          cache: false
      - name: Trust the checkout, which belongs to the runner's user
        run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - name: Compare the tag with the version
        run: |
          . packaging/common.sh
          version=$(cargo_field version)
          [ "$GITHUB_REF_NAME" = "v$version" ] || fail "the tag is $GITHUB_REF_NAME, but Cargo.toml has version $version"
      - run: make release
      - run: packaging/test-release.sh target/package
      - uses: actions/upload-artifact@v5
        with:
          name: raftsman-linux-${{ matrix.architecture }}
          path: target/package
          if-no-files-found: error
          compression-level: 0
