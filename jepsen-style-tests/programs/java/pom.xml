<?xml version="1.0" encoding="UTF-8"?>
<!-- Gives these programs the SDK's formatter: `mvn spotless:apply`. build.sh compiles them. -->
<project xmlns="http://maven.apache.org/POM/4.0.0" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
         xsi:schemaLocation="http://maven.apache.org/POM/4.0.0 http://maven.apache.org/xsd/maven-4.0.0.xsd">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>io.github.raftsman</groupId>
    <artifactId>raftsman-parent</artifactId>
    <version>0.3.0</version>
    <relativePath>../../../sdk/java/pom.xml</relativePath>
  </parent>
  <artifactId>jst-programs</artifactId>
</project>
