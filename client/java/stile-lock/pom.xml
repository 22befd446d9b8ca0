<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>

  <parent>
    <groupId>io.github.stile-lock</groupId>
    <artifactId>stile-parent</artifactId>
    <version>1.0.0</version>
  </parent>
  <artifactId>stile-lock</artifactId>

  <name>Stile client</name>
  <description>Distributed locks with fair queues and fencing tokens.</description>

  <properties>
    <!-- The script check sets it. A run with -Dtest may choose no test for virtual threads. -->
    <virtual.required>false</virtual.required>
  </properties>

  <dependencies>
    <dependency>
      <groupId>io.github.stile-lock</groupId>
      <artifactId>stile-test-support</artifactId>
      <version>${project.version}</version>
      <scope>test</scope>
    </dependency>
    <dependency>
      <groupId>com.google.code.gson</groupId>
      <artifactId>gson</artifactId>
      <version>${gson.version}</version>
      <scope>test</scope>
    </dependency>
    <dependency>
      <groupId>com.h2database</groupId>
      <artifactId>h2</artifactId>
      <version>2.6.260</version>
      <scope>test</scope>
    </dependency>
    <dependency>
      <groupId>io.opentelemetry</groupId>
      <artifactId>opentelemetry-sdk-testing</artifactId>
      <version>1.69.1</version>
      <scope>test</scope>
    </dependency>
    <!-- The client knows the lazy types of these libraries by their names. -->
    <dependency>
      <groupId>io.projectreactor</groupId>
      <artifactId>reactor-core</artifactId>
      <version>3.9.1</version>
      <scope>test</scope>
    </dependency>
    <dependency>
      <groupId>io.reactivex.rxjava2</groupId>
      <artifactId>rxjava</artifactId>
      <version>2.2.21</version>
      <scope>test</scope>
    </dependency>
    <dependency>
      <groupId>io.reactivex.rxjava3</groupId>
      <artifactId>rxjava</artifactId>
      <version>3.1.12</version>
      <scope>test</scope>
    </dependency>
    <dependency>
      <groupId>io.smallrye.reactive</groupId>
      <artifactId>mutiny</artifactId>
      <version>3.3.2</version>
      <scope>test</scope>
    </dependency>
    <dependency>
      <groupId>org.jetbrains.kotlinx</groupId>
      <artifactId>kotlinx-coroutines-core-jvm</artifactId>
      <version>1.11.0</version>
      <scope>test</scope>
    </dependency>
  </dependencies>

  <build>
    <plugins>
      <plugin>
        <artifactId>maven-surefire-plugin</artifactId>
        <configuration>
          <!-- The tests mostly wait, and the other modules wait for this one. -->
          <forkCount>2</forkCount>
        </configuration>
        <executions>
          <!-- Runs the tests of the API again on virtual threads. -->
          <execution>
            <id>virtual-threads</id>
            <goals>
              <goal>test</goal>
            </goals>
            <configuration>
              <groups>threads</groups>
              <reportNameSuffix>virtual</reportNameSuffix>
              <failIfNoTests>${virtual.required}</failIfNoTests>
              <systemPropertyVariables>
                <stile.virtual>true</stile.virtual>
                <jdk.virtualThreadScheduler.parallelism>1</jdk.virtualThreadScheduler.parallelism>
              </systemPropertyVariables>
            </configuration>
          </execution>
        </executions>
      </plugin>
    </plugins>
  </build>
</project>
