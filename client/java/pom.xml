<?xml version="1.0" encoding="UTF-8"?>
<!-- Builds the library and its optional modules. They do not inherit from this file, so each of them can be installed alone. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>io.meridian</groupId>
  <artifactId>meridian-config-all</artifactId>
  <version>0.5.0</version>
  <packaging>pom</packaging>
  <modules>
    <module>core</module>
    <module>evaluator</module>
    <module>openfeature</module>
    <module>spring-boot-starter</module>
  </modules>
  <build>
    <plugins>
      <plugin>
        <artifactId>maven-install-plugin</artifactId>
        <version>3.2.0</version>
      </plugin>
    </plugins>
  </build>
  <profiles>
    <profile>
      <!-- The program that client/conformance drives. -->
      <id>conformance</id>
      <modules>
        <module>conformance</module>
      </modules>
    </profile>
    <profile>
      <!-- Compares the speed of flags with LaunchDarkly's SDK. -->
      <id>benchmark</id>
      <modules>
        <module>benchmark</module>
      </modules>
    </profile>
  </profiles>
</project>
