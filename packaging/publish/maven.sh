#!/usr/bin/env bash
# Builds the Java SDK with its sources, API documentation and signatures, and publishes the bundle to Maven Central.
#
# Central grants an account on GitHub only the group io.github.OWNER, so the published artifacts get that group. Their Java packages and
# the group of a build from a clone stay io.github.raftsman.
set -euo pipefail
# shellcheck source=packaging/publish/common.sh
. "$(dirname "$0")/common.sh"
require_settings MAVEN_CENTRAL_USERNAME MAVEN_CENTRAL_PASSWORD MAVEN_GPG_KEY

owner=$(repository_owner)
group=io.github.${owner,,}
export_commit "$work" sdk/java
cd "$work/sdk/java"
sed -i "s,<groupId>io\.github\.raftsman<,<groupId>$group<," pom.xml raftsman*/pom.xml
add_license_to_jars .
# Maven reads the credentials from the environment, so they are not written to disk.
cat > "$work/servers.xml" << 'XML'
<settings><servers><server>
  <id>central</id><username>${env.MAVEN_CENTRAL_USERNAME}</username><password>${env.MAVEN_CENTRAL_PASSWORD}</password>
</server></servers></settings>
XML
# Debian's Maven does not tell the javadoc plugin where the JDK is.
JAVA_HOME=${JAVA_HOME:-$(dirname "$(dirname "$(realpath "$(command -v javac)")")")} \
    mvn --batch-mode --no-transfer-progress --settings "$work/servers.xml" --activate-profiles publish \
    -Dmaven.test.skip -Dmaven.install.skip "-DdeploymentName=Raftsman $version" deploy
report "$group:raftsman:$version and its modules are published, although Central can take over an hour to serve them"
