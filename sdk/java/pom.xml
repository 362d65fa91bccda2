<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
         xsi:schemaLocation="http://maven.apache.org/POM/4.0.0 http://maven.apache.org/xsd/maven-4.0.0.xsd"
         child.project.url.inherit.append.path="false">
  <modelVersion>4.0.0</modelVersion>
  <groupId>io.github.raftsman</groupId>
  <artifactId>raftsman-parent</artifactId>
  <version>0.3.0</version>
  <packaging>pom</packaging>
  <name>Raftsman for Java</name>
  <description>Submit jobs to a Raftsman cluster and execute them.</description>
  <url>https://github.com/UNSET_OWNER/raftsman</url>
  <licenses>
    <license>
      <name>Apache-2.0</name>
      <url>https://www.apache.org/licenses/LICENSE-2.0</url>
    </license>
  </licenses>
  <developers>
    <developer>
      <name>The maintainers of Raftsman</name>
      <url>https://github.com/UNSET_OWNER/raftsman</url>
    </developer>
  </developers>
  <scm child.scm.connection.inherit.append.path="false" child.scm.developerConnection.inherit.append.path="false"
       child.scm.url.inherit.append.path="false">
    <connection>scm:git:https://github.com/UNSET_OWNER/raftsman.git</connection>
    <developerConnection>scm:git:https://github.com/UNSET_OWNER/raftsman.git</developerConnection>
    <url>https://github.com/UNSET_OWNER/raftsman</url>
  </scm>

  <properties>
    <project.build.sourceEncoding>UTF-8</project.build.sourceEncoding>
    <project.build.outputTimestamp>2026-01-01T00:00:00Z</project.build.outputTimestamp>
    <maven.compiler.release>25</maven.compiler.release>
    <!-- This also holds in the core module, whose jar is for Java 8. -->
    <maven.compiler.testRelease>25</maven.compiler.testRelease>
    <!-- The JVM options of the tests. Short runs need much less CPU time with these. -->
    <argLine>-XX:TieredStopAtLevel=1 -XX:+UseSerialGC</argLine>
    <junit.version>6.1.3</junit.version>
    <spring-boot.version>4.2.1</spring-boot.version>
    <error-prone.version>2.54.0</error-prone.version>
    <palantir.version>2.103.0</palantir.version>
  </properties>

  <dependencyManagement>
    <dependencies>
      <dependency>
        <groupId>io.github.raftsman</groupId>
        <artifactId>raftsman</artifactId>
        <version>${project.version}</version>
      </dependency>
      <dependency>
        <groupId>org.junit.jupiter</groupId>
        <artifactId>junit-jupiter</artifactId>
        <version>${junit.version}</version>
      </dependency>
    </dependencies>
  </dependencyManagement>

  <build>
    <pluginManagement>
      <plugins>
        <plugin>
          <artifactId>maven-clean-plugin</artifactId>
          <version>3.5.0</version>
        </plugin>
        <plugin>
          <artifactId>maven-resources-plugin</artifactId>
          <version>3.5.0</version>
        </plugin>
        <plugin>
          <artifactId>maven-compiler-plugin</artifactId>
          <version>3.16.0</version>
        </plugin>
        <plugin>
          <artifactId>maven-surefire-plugin</artifactId>
          <version>3.7.0</version>
        </plugin>
        <plugin>
          <artifactId>maven-jar-plugin</artifactId>
          <version>3.5.1</version>
        </plugin>
        <plugin>
          <artifactId>maven-install-plugin</artifactId>
          <version>3.2.0</version>
        </plugin>
        <plugin>
          <artifactId>maven-deploy-plugin</artifactId>
          <version>3.2.0</version>
        </plugin>
        <!-- `mvn spotless:apply` formats the sources. -->
        <plugin>
          <groupId>com.diffplug.spotless</groupId>
          <artifactId>spotless-maven-plugin</artifactId>
          <version>3.12.0</version>
          <configuration>
            <java>
              <palantirJavaFormat><version>${palantir.version}</version></palantirJavaFormat>
            </java>
          </configuration>
        </plugin>
      </plugins>
    </pluginManagement>
    <plugins>
      <plugin>
        <artifactId>maven-enforcer-plugin</artifactId>
        <version>3.8.0</version>
        <executions>
          <execution>
            <goals><goal>enforce</goal></goals>
            <configuration>
              <rules>
                <requireJavaVersion><version>[25,)</version></requireJavaVersion>
                <requireMavenVersion><version>[3.10,)</version></requireMavenVersion>
              </rules>
            </configuration>
          </execution>
        </executions>
      </plugin>
    </plugins>
  </build>

  <!-- Each module is built only if its directory exists. -->
  <profiles>
    <profile>
      <id>sdk</id>
      <activation><file><exists>${basedir}/raftsman/pom.xml</exists></file></activation>
      <modules><module>raftsman</module></modules>
    </profile>
    <profile>
      <id>spring</id>
      <activation><file><exists>${basedir}/raftsman-spring-boot-starter/pom.xml</exists></file></activation>
      <modules><module>raftsman-spring-boot-starter</module></modules>
    </profile>
    <profile>
      <id>lts</id>
      <activation><file><exists>${basedir}/raftsman-lts/pom.xml</exists></file></activation>
      <modules><module>raftsman-lts</module></modules>
    </profile>
    <!-- The compiler checks that lint.sh runs. -->
    <profile>
      <id>lint</id>
      <build>
        <plugins>
          <plugin>
            <artifactId>maven-compiler-plugin</artifactId>
            <configuration>
              <fork>true</fork>
              <failOnWarning>true</failOnWarning>
              <showWarnings>true</showWarnings>
              <compilerArgs>
                <arg>-Xlint:all,-options,-processing</arg>
                <arg>-XDcompilePolicy=simple</arg>
                <arg>--should-stop=ifError=FLOW</arg>
                <arg>-Xplugin:ErrorProne</arg>
                <arg>-J-XX:TieredStopAtLevel=1</arg>
                <arg>-J-XX:+UseSerialGC</arg>
                <!-- Error Prone needs access to the compiler's internal packages. -->
                <arg>-J--add-exports=jdk.compiler/com.sun.tools.javac.api=ALL-UNNAMED</arg>
                <arg>-J--add-exports=jdk.compiler/com.sun.tools.javac.file=ALL-UNNAMED</arg>
                <arg>-J--add-exports=jdk.compiler/com.sun.tools.javac.main=ALL-UNNAMED</arg>
                <arg>-J--add-exports=jdk.compiler/com.sun.tools.javac.model=ALL-UNNAMED</arg>
                <arg>-J--add-exports=jdk.compiler/com.sun.tools.javac.parser=ALL-UNNAMED</arg>
                <arg>-J--add-exports=jdk.compiler/com.sun.tools.javac.processing=ALL-UNNAMED</arg>
                <arg>-J--add-exports=jdk.compiler/com.sun.tools.javac.tree=ALL-UNNAMED</arg>
                <arg>-J--add-exports=jdk.compiler/com.sun.tools.javac.util=ALL-UNNAMED</arg>
                <arg>-J--add-opens=jdk.compiler/com.sun.tools.javac.code=ALL-UNNAMED</arg>
                <arg>-J--add-opens=jdk.compiler/com.sun.tools.javac.comp=ALL-UNNAMED</arg>
              </compilerArgs>
              <annotationProcessorPaths>
                <path>
                  <groupId>com.google.errorprone</groupId>
                  <artifactId>error_prone_core</artifactId>
                  <version>${error-prone.version}</version>
                </path>
              </annotationProcessorPaths>
            </configuration>
          </plugin>
        </plugins>
      </build>
    </profile>
    <!-- What Maven Central requires, and the upload. packaging/publish/maven.sh uses it. -->
    <profile>
      <id>publish</id>
      <build>
        <plugins>
          <plugin>
            <artifactId>maven-source-plugin</artifactId>
            <version>3.5.0</version>
            <executions><execution><goals><goal>jar-no-fork</goal></goals></execution></executions>
          </plugin>
          <plugin>
            <artifactId>maven-javadoc-plugin</artifactId>
            <version>3.12.0</version>
            <configuration>
              <!-- lint.sh checks the comments. -->
              <doclint>none</doclint>
              <excludePackageNames>*.internal,*.internal.*</excludePackageNames>
              <detectOfflineLinks>false</detectOfflineLinks>
              <legacyMode>true</legacyMode>
              <notimestamp>true</notimestamp>
              <!-- The search would bundle jQuery. -->
              <noindex>true</noindex>
            </configuration>
            <executions><execution><goals><goal>jar</goal></goals></execution></executions>
          </plugin>
          <plugin>
            <artifactId>maven-gpg-plugin</artifactId>
            <version>3.2.8</version>
            <!-- This signer reads MAVEN_GPG_KEY and MAVEN_GPG_PASSPHRASE, and needs no keyring. -->
            <configuration><signer>bc</signer><useAgent>false</useAgent></configuration>
            <executions><execution><goals><goal>sign</goal></goals></execution></executions>
          </plugin>
          <plugin>
            <groupId>org.sonatype.central</groupId>
            <artifactId>central-publishing-maven-plugin</artifactId>
            <version>0.12.0</version>
            <extensions>true</extensions>
            <configuration>
              <autoPublish>true</autoPublish>
              <!-- Central publishes a valid bundle by itself, which can take over an hour. -->
              <waitUntil>validated</waitUntil>
              <ignorePublishedComponents>true</ignorePublishedComponents>
              <checksums>required</checksums>
            </configuration>
          </plugin>
        </plugins>
      </build>
    </profile>
    <!-- Builds outside the checkout: -Draftsman.out=DIRECTORY. -->
    <profile>
      <id>out</id>
      <activation><property><name>raftsman.out</name></property></activation>
      <build><directory>${raftsman.out}/${project.artifactId}</directory></build>
    </profile>
  </profiles>
</project>
