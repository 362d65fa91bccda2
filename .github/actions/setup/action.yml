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
        scripts/test/apt.sh install maven
        scripts/build/setup.sh --no-libraries
        rustup component add clippy rustfmt
    - uses: actions/setup-node@v7
      with:
        node-version: 26
    - uses: actions/setup-go@v7
      with:
        go-version: "1.27"
        cache: false
    - uses: mamba-org/setup-micromamba@v3
      with:
        init-shell: none
    - name: Install Python, the JDK and Maven, because Debian's versions are too old
      shell: bash
      env:
        MAVEN: 3.10.3
      run: |
        micromamba create --yes --quiet --prefix /opt/toolchains -c conda-forge "python=$(< .python-version)" pip openjdk=25
        mvn --quiet --batch-mode dependency:copy -Dartifact="org.apache.maven:apache-maven:$MAVEN:tar.gz:bin" -DoutputDirectory=/opt
        tar -xzf "/opt/apache-maven-$MAVEN-bin.tar.gz" -C /opt
        printf '%s\n' /opt/toolchains/bin "/opt/apache-maven-$MAVEN/bin" >> "$GITHUB_PATH"
        echo JAVA_HOME=/opt/toolchains/lib/jvm >> "$GITHUB_ENV"
