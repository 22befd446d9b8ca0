<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>

  <parent>
    <groupId>io.github.stile-lock</groupId>
    <artifactId>stile-parent</artifactId>
    <version>1.0.0</version>
  </parent>
  <artifactId>stile-testing</artifactId>

  <name>Stile for tests</name>
  <description>A real Stile server for tests, with an extension for JUnit and Spring.</description>

  <properties>
    <spring.version>7.1.1</spring.version>
  </properties>

  <!-- Not stile-lock, whose own tests need this artifact. -->
  <dependencies>
    <dependency>
      <groupId>org.junit.jupiter</groupId>
      <artifactId>junit-jupiter-api</artifactId>
      <scope>provided</scope>
    </dependency>
    <dependency>
      <groupId>org.springframework</groupId>
      <artifactId>spring-test</artifactId>
      <version>${spring.version}</version>
      <scope>provided</scope>
    </dependency>
    <dependency>
      <groupId>org.springframework</groupId>
      <artifactId>spring-context</artifactId>
      <version>${spring.version}</version>
      <scope>provided</scope>
    </dependency>
    <!-- All platforms, because Gradle activates no profile by operating system. -->
    <dependency>
      <groupId>io.github.stile-lock</groupId>
      <artifactId>stile-server</artifactId>
      <version>${project.version}</version>
      <classifier>linux-amd64</classifier>
      <scope>runtime</scope>
    </dependency>
    <dependency>
      <groupId>io.github.stile-lock</groupId>
      <artifactId>stile-server</artifactId>
      <version>${project.version}</version>
      <classifier>linux-arm64</classifier>
      <scope>runtime</scope>
    </dependency>
    <dependency>
      <groupId>io.github.stile-lock</groupId>
      <artifactId>stile-server</artifactId>
      <version>${project.version}</version>
      <classifier>darwin-amd64</classifier>
      <scope>runtime</scope>
    </dependency>
    <dependency>
      <groupId>io.github.stile-lock</groupId>
      <artifactId>stile-server</artifactId>
      <version>${project.version}</version>
      <classifier>darwin-arm64</classifier>
      <scope>runtime</scope>
    </dependency>
    <dependency>
      <groupId>io.github.stile-lock</groupId>
      <artifactId>stile-server</artifactId>
      <version>${project.version}</version>
      <classifier>windows-amd64</classifier>
      <scope>runtime</scope>
    </dependency>
    <dependency>
      <groupId>io.github.stile-lock</groupId>
      <artifactId>stile-server</artifactId>
      <version>${project.version}</version>
      <classifier>windows-arm64</classifier>
      <scope>runtime</scope>
    </dependency>
  </dependencies>

  <build>
    <plugins>
      <plugin>
        <artifactId>maven-surefire-plugin</artifactId>
        <configuration>
          <!-- These tests show that Spring is optional. stile-spring has the tests with it. -->
          <classpathDependencyExcludes>
            <exclude>org.springframework:*</exclude>
          </classpathDependencyExcludes>
        </configuration>
      </plugin>
      <plugin>
        <artifactId>maven-jar-plugin</artifactId>
        <configuration>
          <archive>
            <manifestEntries>
              <Automatic-Module-Name>io.github.stilelock.testing</Automatic-Module-Name>
            </manifestEntries>
          </archive>
        </configuration>
      </plugin>
    </plugins>
  </build>
</project>
