#!/usr/bin/env bash
# Usage: check.sh [--quick]
#
# Runs the unit tests of the SDK, the Spring starter and the LTS adapter with a cluster of RAFTSMAN_BINARY. Without --quick, it also compares
# the adapter with the original LTS, runs the README's first job in an empty project with the installed packages, and runs the commands of
# the Spring shop's README on a temporary PostgreSQL server. Writes nothing into the checkout.
set -euo pipefail
cd "$(dirname "$0")"
binary="$(realpath "$(command -v "${RAFTSMAN_BINARY:-raftsman}")")"
# shellcheck source=sdk/java/cache.sh
. ./cache.sh

"$binary" dev --port 0 > "$out/cluster" 9>&- &
cluster=$!
trap 'kill "$cluster" || true; rm -rf "$out"' EXIT
deadline=$((SECONDS + 120))
until grep -qs JobTrackers "$out/cluster"; do
    ((SECONDS < deadline)) || { echo "the cluster did not start within 120 s"; exit 1; }
    kill -0 "$cluster"
    sleep 0.1
done
RAFTSMAN_ADDR="$(awk '/JobTrackers/ { print $NF }' "$out/cluster")"
export RAFTSMAN_ADDR

build() {
    maven "$@" > "$out/log" || {
        grep -v '^$' "$out/log" | tail -60
        exit 1
    }
}

# Tests that need a server disable themselves in a plain `mvn install`. Here they must all run.
build_and_test() {
    build -Draftsman.binary="$binary" -Dtest.cluster="$RAFTSMAN_ADDR" "$@"
    if grep -l '<skipped' "$out"/*/surefire-reports/*.xml; then
        echo "these reports contain skipped tests"
        exit 1
    fi
    for module in "$out"/*/surefire-reports; do
        echo "$(basename "${module%/*}"): $(cat "$module"/*.xml | grep -c '<testcase ') passed, 0 failed"
    done
}

# The starter is compiled against Spring Boot 4 and also tested with the jars of Spring Boot 3.
boot3="$out/boot3"
build -f raftsman-spring-boot-starter/src/test/boot3/pom.xml "$DEPENDENCY_PLUGIN:copy-dependencies" -DoutputDirectory="$boot3"

if [[ ${1:-} == --quick ]]; then
    build_and_test -Dtest.boot3="$boot3" -DexcludedGroups=original-lts test
    exit
fi

# shellcheck source=sdk/java/raftsman-lts/itself.sh
. raftsman-lts/itself.sh

remove_installed_sdk
build_and_test -Dlts.itself="$lts" -Dtest.boot3="$boot3" install

# The README's `mvn install` needs no server: the tests that start one are skipped.
build -pl raftsman-lts surefire:test -Dtest=ProgramsTest -Dsurefire.excludedEnvironmentVariables=PATH

# The README's blocks, as its reader copies them. The README may name the published group, but the SDK was installed under the checkout's.
block() { sed -n "/^\`\`\`$1\$/,/^\`\`\`\$/{/^\`\`\`/d;p}" README.md | sed -n "$2"; }
project="$out/first"
mkdir -p "$project/src/main/java"
cat > "$project/pom.xml" << XML
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>shop</groupId>
  <artifactId>shop</artifactId>
  <version>1</version>
  <properties>
    <maven.compiler.release>8</maven.compiler.release>
    <project.build.sourceEncoding>UTF-8</project.build.sourceEncoding>
  </properties>
  <dependencies>
$(block xml '1,/<.dependency>/p' | sed 's/<groupId>io\.github\.[^<]*</<groupId>io.github.raftsman</')
  </dependencies>
</project>
XML
first="$project/src/main/java/FirstJob.java"
block java '1,/^}/p' > "$first"
[[ "$(grep -c . "$first")" -le 10 ]] || { echo "the first job has more than ten lines"; exit 1; }
command="$(block sh 1p)"
# Typed as it stands there, but that Maven shall use this repository.
said="$(cd "$project" && bash -ec "${command/mvn/mvn -B -Dstyle.color=never -Dmaven.repo.local=\"$CACHE/repository\"}" 9>&-)"
[[ "$said" == *"hello Ann"* ]] || { echo "the first job said: $said"; exit 1; }

# Runs the program of a page of the manual in the same project: run_program_of PAGE CLASS EXPECTED_OUTPUT.
run_program_of() {
    local run="${command/FirstJob/$2}"
    # shellcheck disable=SC2016 # The backticks are Markdown fences.
    sed -n '/^```java$/,/^```$/{/^```/d;p}' "../../docs/$1" > "$project/src/main/java/$2.java"
    said="$(cd "$project" && bash -ec "${run/mvn/mvn -B -Dstyle.color=never -Dmaven.repo.local=\"$CACHE/repository\"}" 9>&-)"
    [[ "$said" == *"$3"* ]] || { echo "the program of $1 printed: $said"; exit 1; }
}
run_program_of reference/cheat-sheet.md Mail "sent to ann"

# The commands of the Spring shop's README. Their build of the SDK reuses the classes in $out.
MAVEN_OPTS="$SHORT_RUN -Dmaven.repo.local=$CACHE/repository -Draftsman.out=$out" \
    env -u RAFTSMAN_ADDR ../../scripts/test/with-postgres.sh ./check-example.sh "$binary" > "$out/log" 2>&1 9>&- || {
    tail -60 "$out/log"
    exit 1
}

echo "Java SDK: ok"
