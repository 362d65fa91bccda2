name: Set up the toolchains
description: Adds the SDKs' toolchains and the package managers to Rust's Debian image. The project's scripts install all other tools.

runs:
  using: composite
  steps:
    - name: Trust the checkout, which belongs to the runner's user
      shell: bash
      run: |
        git config --system --add safe.directory "$GITHUB_WORKSPACE"
        git config --system --add safe.directory "$GITHUB_WORKSPACE/.git"
    - shell: bash
      run: |
        scripts/test/apt.sh install default-jdk-headless maven python3-dev python3-pip python3-venv
        scripts/build/setup.sh --no-libraries
        rustup component add clippy rustfmt
    - uses: actions/setup-node@v5
      with:
        node-version: 20
    - uses: actions/setup-go@v6
      with:
        go-version: "1.26"
        cache: false
    - uses: mamba-org/setup-micromamba@v3
      with:
        init-shell: none
