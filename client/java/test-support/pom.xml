<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>

  <parent>
    <groupId>io.github.stile-lock</groupId>
    <artifactId>stile-parent</artifactId>
    <version>1.0.0</version>
  </parent>
  <artifactId>stile-test-support</artifactId>

  <name>Stile test support</name>
  <description>Makes certificates, delays connections, fills pools and reads the manual for the tests of the other modules. Not published.</description>

  <properties>
    <maven.deploy.skip>true</maven.deploy.skip>
    <maven.javadoc.skip>true</maven.javadoc.skip>
    <maven.source.skip>true</maven.source.skip>
  </properties>

  <dependencies>
    <dependency>
      <groupId>io.github.stile-lock</groupId>
      <artifactId>stile-testing</artifactId>
      <version>${project.version}</version>
    </dependency>
  </dependencies>
</project>
