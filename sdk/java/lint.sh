#!/usr/bin/env bash
# Checks the Java SDK: the format, javac's and Error Prone's warnings, and the comments from which the API reference is made. Writes nothing
# into the checkout. `mvn spotless:apply` formats.
set -euo pipefail
cd "$(dirname "$0")"
# shellcheck source=sdk/java/cache.sh
. ./cache.sh
read -ra jvm <<< "${SHORT_RUN//-XX/-J-XX}"

maven -Plint -pl raftsman,raftsman-spring-boot-starter spotless:check
maven -Plint -pl raftsman test-compile "$DEPENDENCY_PLUGIN:build-classpath" \
    -DincludeScope=compile -Dmdep.outputFile="$out/libraries"

# The worker and the client of the fault tests.
programs=../../jepsen-style-tests/programs/java
maven -f "$programs/pom.xml" spotless:check
javac "${jvm[@]}" -Werror -Xlint:all,-path -proc:none --release 25 -encoding UTF-8 -d "$out/jst" -cp "$out/raftsman/classes:$(cat "$out/libraries")" \
    "$programs"/src/main/java/jst/*.java

javac "${jvm[@]}" -Werror -Xlint:all,-path -proc:none --release 25 -encoding UTF-8 -d "$out/sweep" -cp "$out/raftsman/classes:$(cat "$out/libraries")" \
    ../../benches/sweep/programs/java/Program.java

javadoc "${jvm[@]}" -quiet -Werror -Xdoclint:all -encoding UTF-8 --release 8 -d "$CACHE/reference" -classpath "$(cat "$out/libraries")" \
    -sourcepath raftsman/src/main/java io.github.raftsman{,.jackson,.logback,.micrometer,.opentelemetry,.testing}
echo "Java SDK lint: ok; its API reference is $CACHE/reference/index.html"
