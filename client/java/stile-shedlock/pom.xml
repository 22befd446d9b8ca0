<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>

  <parent>
    <groupId>io.github.stile-lock</groupId>
    <artifactId>stile-parent</artifactId>
    <version>1.0.0</version>
  </parent>
  <artifactId>stile-shedlock</artifactId>

  <name>Stile for ShedLock</name>
  <description>A ShedLock LockProvider that keeps its locks in Stile.</description>

  <dependencies>
    <dependency>
      <groupId>io.github.stile-lock</groupId>
      <artifactId>stile-lock</artifactId>
      <version>${project.version}</version>
    </dependency>
    <dependency>
      <groupId>io.github.stile-lock</groupId>
      <artifactId>stile-shedlock-default</artifactId>
      <version>${project.version}</version>
      <type>pom</type>
    </dependency>
    <dependency>
      <groupId>io.github.stile-lock</groupId>
      <artifactId>stile-test-support</artifactId>
      <version>${project.version}</version>
      <scope>test</scope>
    </dependency>
    <dependency>
      <groupId>net.javacrumbs.shedlock</groupId>
      <artifactId>shedlock-test-support</artifactId>
      <!-- That of the oldest supported ShedLock, so that these tests run with any version of shedlock-core. -->
      <version>6.6.1</version>
      <scope>test</scope>
      <exclusions>
        <exclusion>
          <groupId>net.javacrumbs.shedlock</groupId>
          <artifactId>shedlock-core</artifactId>
        </exclusion>
      </exclusions>
    </dependency>
  </dependencies>

  <build>
    <plugins>
      <plugin>
        <artifactId>maven-javadoc-plugin</artifactId>
        <configuration>
          <!-- Otherwise the plugin tries to put the POM of stile-shedlock-default on the module path. -->
          <legacyMode>true</legacyMode>
        </configuration>
      </plugin>
      <plugin>
        <artifactId>maven-jar-plugin</artifactId>
        <configuration>
          <archive>
            <manifestEntries>
              <Automatic-Module-Name>io.github.stilelock.shedlock</Automatic-Module-Name>
            </manifestEntries>
          </archive>
        </configuration>
      </plugin>
    </plugins>
  </build>
</project>
