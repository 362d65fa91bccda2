# shellcheck shell=bash
# Locks the cache, and downloads the jars of pom.xml into $libraries if that file has changed. The current directory must be sdk/java.

CACHE="${RAFTSMAN_JAVA_CACHE:-$HOME/.cache/raftsman/java}"
mkdir -p "$CACHE"
exec 9> "$CACHE/driver.lock"
flock 9

libraries="$CACHE/driver-libraries"
# Starting Maven would add seconds to each build of a driver, which otherwise does nothing if its sources are unchanged.
cmp -s conformance/pom.xml "$libraries/pom.xml" || {
    rm -rf "$libraries"
    MAVEN_OPTS="-XX:TieredStopAtLevel=1 -XX:+UseSerialGC" mvn -q -B -Dmaven.repo.local="$CACHE/repository" -f conformance/pom.xml \
        org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies -DoutputDirectory="$libraries" >&2
    cp conformance/pom.xml "$libraries"
}
