# Builds and tests the release files for a tag, and attaches them to a draft release, which a maintainer publishes.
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
      - name: Compare the tag with the version
        run: |
          . packaging/common.sh
          version=$(cargo_field version)
          [ "$GITHUB_REF_NAME" = "v$version" ] || fail "the tag is $GITHUB_REF_NAME, but Cargo.toml has version $version"
      - uses: ./.github/actions/setup
      - run: make advisories
      - run: make release
      - run: packaging/test-release.sh target/package
      - uses: actions/upload-artifact@v6
        with:
          name: raftsman-linux-${{ matrix.architecture }}
          path: target/package
          if-no-files-found: error
          compression-level: 0

  # Only this job can write to the repository, and it runs no code of the project or its dependencies.
  attach:
    name: Attach the files to the release
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v7
      - name: Combine the server files of both architectures with one copy of the SDKs
        run: |
          for folder in raftsman-linux-*; do (cd "$folder" && sha256sum --check --strict SHA256SUMS); done
          mv raftsman-linux-x86_64 files
          mv raftsman-linux-aarch64/*{aarch64,arm64}.* files
          cd files
          sha256sum raftsman* > SHA256SUMS
      - name: Upload the files
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          gh release view "$GITHUB_REF_NAME" > /dev/null \
            || gh release create "$GITHUB_REF_NAME" --draft --verify-tag --generate-notes --title "Raftsman ${GITHUB_REF_NAME#v}"
          gh release upload "$GITHUB_REF_NAME" files/*
