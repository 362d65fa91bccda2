# Publishes a tag. Each destination has its own job and a script in packaging/publish, which reports that it is not configured until its
# account exists, and never replaces a published file. docs/internals/releasing.md lists the secrets and variables.
#
# npm trusts this workflow by its file name.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

concurrency:
  group: release-${{ github.ref }}

jobs:
  check:
    name: Check the tag and the owner
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: packaging/publish/check.sh

  x86-64:
    name: Build for x86-64, with the SDKs
    needs: check
    uses: ./.github/workflows/release-files.yml
    with:
      runner: ubuntu-24.04
      artifact: files-x86-64
      files: target/package
      rehearse: pypi npm maven crates go

  arm:
    name: Build for ARM
    needs: check
    uses: ./.github/workflows/release-files.yml
    with:
      runner: ubuntu-24.04-arm
      artifact: files-arm
      files: |
        target/package/*aarch64.*
        target/package/*arm64.*
      rehearse: pypi npm

  github:
    name: Binaries
    needs: [x86-64, arm]
    # It also runs if the ARM build has failed, and runs again when that is rerun.
    if: ${{ !cancelled() && needs.x86-64.result == 'success' }}
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v8
        with:
          pattern: files-*
          merge-multiple: true
          path: files
      - run: packaging/publish/github.sh files
        env:
          GH_TOKEN: ${{ github.token }}

  pypi:
    name: Wheels
    needs: [x86-64, arm]
    # It also runs if the ARM build has failed, and runs again when that is rerun.
    if: ${{ !cancelled() && needs.x86-64.result == 'success' }}
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v8
        with:
          pattern: files-*
          merge-multiple: true
          path: files
      - run: packaging/publish/pypi.sh files
        env:
          PYPI_TOKEN: ${{ secrets.PYPI_TOKEN }}

  image:
    name: Image for x86-64
    needs: x86-64
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v8
        with:
          name: files-x86-64
          path: files
      - run: packaging/publish/image.sh files
        env:
          IMAGE_REPOSITORY: ${{ vars.IMAGE_REPOSITORY }}
          IMAGE_USERNAME: ${{ secrets.IMAGE_USERNAME }}
          IMAGE_PASSWORD: ${{ secrets.IMAGE_PASSWORD }}

  image-arm:
    name: Image for ARM
    # Both image jobs write the version's list of images, so they run one after the other.
    needs: [arm, image]
    runs-on: ubuntu-24.04-arm
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v8
        with:
          name: files-arm
          path: files
      - run: packaging/publish/image.sh files
        env:
          IMAGE_REPOSITORY: ${{ vars.IMAGE_REPOSITORY }}
          IMAGE_USERNAME: ${{ secrets.IMAGE_USERNAME }}
          IMAGE_PASSWORD: ${{ secrets.IMAGE_PASSWORD }}

  chart:
    name: Helm chart
    needs: image
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: packaging/publish/chart.sh
        env:
          CHART_REPOSITORY: ${{ vars.CHART_REPOSITORY }}
          CHART_USERNAME: ${{ secrets.CHART_USERNAME }}
          CHART_PASSWORD: ${{ secrets.CHART_PASSWORD }}
          IMAGE_REPOSITORY: ${{ vars.IMAGE_REPOSITORY }}

  npm:
    name: npm packages
    needs: [x86-64, arm]
    # It also runs if the ARM build has failed, and runs again when that is rerun.
    if: ${{ !cancelled() && needs.x86-64.result == 'success' }}
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: read
      id-token: write
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v8
        with:
          pattern: files-*
          merge-multiple: true
          path: files
      - uses: actions/setup-node@v7
        with:
          node-version: 26
          package-manager-cache: false
      - run: packaging/publish/npm.sh files
        env:
          NPM_TRUSTS_WORKFLOW: ${{ vars.NPM_TRUSTS_WORKFLOW }}

  maven:
    name: Maven bundle
    needs: x86-64
    runs-on: ubuntu-24.04
    container:
      image: rust:1.100-bookworm
    timeout-minutes: 75
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: ./.github/actions/setup
      - run: packaging/publish/maven.sh
        env:
          MAVEN_CENTRAL_USERNAME: ${{ secrets.MAVEN_CENTRAL_USERNAME }}
          MAVEN_CENTRAL_PASSWORD: ${{ secrets.MAVEN_CENTRAL_PASSWORD }}
          MAVEN_GPG_KEY: ${{ secrets.MAVEN_GPG_KEY }}
          MAVEN_GPG_PASSPHRASE: ${{ secrets.MAVEN_GPG_PASSPHRASE }}

  crates:
    name: Rust SDK
    needs: x86-64
    runs-on: ubuntu-24.04
    # The first release waits for the registry's limit on new names.
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - name: Use the cargo of the rehearsal
        run: rustup toolchain install 1.100 --profile minimal --no-self-update && rustup default 1.100
      - run: packaging/publish/crates.sh
        env:
          CARGO_REGISTRY_TOKEN: ${{ secrets.CARGO_REGISTRY_TOKEN }}

  go:
    name: Go module
    needs: x86-64
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    permissions:
      contents: write
    steps:
      # The checkout keeps its credentials, with which the script pushes the module's tag.
      - uses: actions/checkout@v7
      - run: packaging/publish/go.sh

  site-check:
    name: Decide whether to publish the site
    needs: x86-64
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      publish: ${{ steps.decision.outputs.publish }}
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
          persist-credentials: false
      - id: decision
        run: packaging/publish/site.sh
        env:
          PUBLISH_SITE: ${{ vars.PUBLISH_SITE }}

  site:
    name: Site
    needs: site-check
    if: needs.site-check.outputs.publish == 'true'
    uses: ./.github/workflows/docs.yml
    permissions:
      contents: read
      pages: write
      id-token: write
