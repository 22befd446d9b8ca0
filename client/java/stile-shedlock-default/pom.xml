<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>

  <parent>
    <groupId>io.github.stile-lock</groupId>
    <artifactId>stile-parent</artifactId>
    <version>1.0.0</version>
  </parent>
  <artifactId>stile-shedlock-default</artifactId>
  <packaging>pom</packaging>

  <name>Default ShedLock of stile-shedlock</name>
  <description>The shedlock-core of an application that has no ShedLock of its own.</description>

  <properties>
    <shedlock.version>7.13.0</shedlock.version>
  </properties>

  <!-- Maven takes the nearest version of a dependency. This POM puts ours one step further away
       than that of the application's shedlock-spring, so the application's version wins. -->
  <dependencies>
    <dependency>
      <groupId>net.javacrumbs.shedlock</groupId>
      <artifactId>shedlock-core</artifactId>
      <version>${shedlock.version}</version>
    </dependency>
  </dependencies>
</project>
