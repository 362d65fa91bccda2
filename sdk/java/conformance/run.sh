#!/usr/bin/env bash
# Usage: run.sh [Driver|LtsDriver]. Runs a driver that build.sh has compiled. The two JVM options halve its startup time.
CACHE="${RAFTSMAN_JAVA_CACHE:-$HOME/.cache/raftsman/java}"
exec java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -cp "$CACHE/driver:$CACHE/driver-libraries/*" "io.github.raftsman.${1:-Driver}"
