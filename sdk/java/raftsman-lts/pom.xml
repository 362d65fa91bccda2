<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
         xsi:schemaLocation="http://maven.apache.org/POM/4.0.0 http://maven.apache.org/xsd/maven-4.0.0.xsd">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>io.github.raftsman</groupId>
    <artifactId>raftsman-parent</artifactId>
    <version>0.3.0</version>
  </parent>
  <artifactId>raftsman-lts</artifactId>
  <name>Raftsman for applications of LTS</name>
  <description>LTS's application API, implemented on Raftsman.</description>

  <properties>
    <!-- The original LTS runs only on Java 8, and so do its applications. -->
    <maven.compiler.release>8</maven.compiler.release>
    <!-- Spring 5 scans the test classes, and cannot read those of Java 25. -->
    <maven.compiler.testRelease>8</maven.compiler.testRelease>
    <!-- The latest versions that run on Java 8. The classes also work with current Spring Boot. -->
    <spring-boot-of-java-8.version>2.7.18</spring-boot-of-java-8.version>
    <lts.version>1.7.0</lts.version>
    <!-- The binary with which the tests start JobTrackers. -->
    <raftsman.binary>raftsman</raftsman.binary>
    <!-- The directory in which compare.sh installed the original LTS and its dependencies. -->
    <lts.itself/>
    <lts.published>${project.build.directory}/lts-published</lts.published>
  </properties>

  <dependencies>
    <dependency>
      <groupId>io.github.raftsman</groupId>
      <artifactId>raftsman</artifactId>
    </dependency>
    <!-- Used only if the application has them on its class path. -->
    <dependency>
      <groupId>org.slf4j</groupId>
      <artifactId>slf4j-api</artifactId>
      <version>1.7.36</version>
      <optional>true</optional>
    </dependency>
    <dependency>
      <groupId>org.springframework.boot</groupId>
      <artifactId>spring-boot-autoconfigure</artifactId>
      <version>${spring-boot-of-java-8.version}</version>
      <optional>true</optional>
    </dependency>
    <dependency>
      <groupId>org.junit.jupiter</groupId>
      <artifactId>junit-jupiter</artifactId>
      <scope>test</scope>
    </dependency>
    <!-- Reads LTS's published classes without loading them, because most of their dependencies are absent. -->
    <dependency>
      <groupId>org.ow2.asm</groupId>
      <artifactId>asm</artifactId>
      <version>9.11.1</version>
      <scope>test</scope>
    </dependency>
  </dependencies>

  <build>
    <plugins>
      <plugin>
        <artifactId>maven-jar-plugin</artifactId>
        <configuration>
          <archive><manifestEntries><Automatic-Module-Name>io.github.raftsman.lts</Automatic-Module-Name></manifestEntries></archive>
        </configuration>
      </plugin>
      <!-- The original LTS, for comparison. It is never on this module's class path. -->
      <plugin>
        <artifactId>maven-dependency-plugin</artifactId>
        <version>3.11.0</version>
        <executions>
          <execution>
            <id>published</id>
            <phase>generate-test-resources</phase>
            <goals><goal>copy</goal></goals>
            <configuration>
              <artifactItems>
                <artifactItem>
                  <groupId>com.github.ltsopensource</groupId>
                  <artifactId>lts</artifactId>
                  <version>${lts.version}</version>
                </artifactItem>
              </artifactItems>
              <outputDirectory>${lts.published}</outputDirectory>
              <stripVersion>true</stripVersion>
            </configuration>
          </execution>
        </executions>
      </plugin>
      <plugin>
        <artifactId>maven-surefire-plugin</artifactId>
        <configuration>
          <systemPropertyVariables>
            <lts.published>${lts.published}/lts.jar</lts.published>
            <raftsman.binary>${raftsman.binary}</raftsman.binary>
            <lts.itself>${lts.itself}</lts.itself>
          </systemPropertyVariables>
        </configuration>
      </plugin>
    </plugins>
  </build>
</project>
