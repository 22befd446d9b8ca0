<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>

  <parent>
    <groupId>io.github.stile-lock</groupId>
    <artifactId>stile-parent</artifactId>
    <version>1.0.0</version>
  </parent>
  <artifactId>stile-server</artifactId>
  <packaging>pom</packaging>

  <name>Stile server</name>
  <description>The program stiled for stile-testing, in one jar for each platform.</description>

  <properties>
    <!-- A directory with OS-ARCH/stiled[.exe]. The jar of a platform that it lacks has no program. -->
    <stile.binaries>${project.build.directory}/none</stile.binaries>
  </properties>

  <build>
    <plugins>
      <plugin>
        <artifactId>maven-jar-plugin</artifactId>
        <configuration>
          <classesDirectory>${stile.binaries}</classesDirectory>
          <forceCreation>true</forceCreation>
          <includes>
            <include>LICENSE*</include>
            <include>THIRD*</include>
          </includes>
        </configuration>
        <!-- In the phase compile, so that `mvn test` can resolve the jars. -->
        <executions>
          <execution>
            <id>linux-amd64</id>
            <phase>compile</phase>
            <goals><goal>jar</goal></goals>
            <configuration>
              <classifier>linux-amd64</classifier>
              <includes combine.children="append"><include>linux-amd64/stiled</include></includes>
            </configuration>
          </execution>
          <execution>
            <id>linux-arm64</id>
            <phase>compile</phase>
            <goals><goal>jar</goal></goals>
            <configuration>
              <classifier>linux-arm64</classifier>
              <includes combine.children="append"><include>linux-arm64/stiled</include></includes>
            </configuration>
          </execution>
          <execution>
            <id>darwin-amd64</id>
            <phase>compile</phase>
            <goals><goal>jar</goal></goals>
            <configuration>
              <classifier>darwin-amd64</classifier>
              <includes combine.children="append"><include>darwin-amd64/stiled</include></includes>
            </configuration>
          </execution>
          <execution>
            <id>darwin-arm64</id>
            <phase>compile</phase>
            <goals><goal>jar</goal></goals>
            <configuration>
              <classifier>darwin-arm64</classifier>
              <includes combine.children="append"><include>darwin-arm64/stiled</include></includes>
            </configuration>
          </execution>
          <execution>
            <id>windows-amd64</id>
            <phase>compile</phase>
            <goals><goal>jar</goal></goals>
            <configuration>
              <classifier>windows-amd64</classifier>
              <includes combine.children="append"><include>windows-amd64/stiled.exe</include></includes>
            </configuration>
          </execution>
          <execution>
            <id>windows-arm64</id>
            <phase>compile</phase>
            <goals><goal>jar</goal></goals>
            <configuration>
              <classifier>windows-arm64</classifier>
              <includes combine.children="append"><include>windows-arm64/stiled.exe</include></includes>
            </configuration>
          </execution>
        </executions>
      </plugin>
    </plugins>
  </build>

  <profiles>
    <profile>
      <id>binaries</id>
      <activation>
        <property><name>stile.binaries</name></property>
      </activation>
      <build>
        <plugins>
          <plugin>
            <artifactId>maven-enforcer-plugin</artifactId>
            <executions>
              <execution>
                <id>binaries</id>
                <goals><goal>enforce</goal></goals>
                <configuration>
                  <rules>
                    <requireFilesExist>
                      <message>Set stile.binaries to the absolute path of a directory with OS-ARCH/stiled.</message>
                      <files>
                        <file>${stile.binaries}</file>
                      </files>
                    </requireFilesExist>
                  </rules>
                </configuration>
              </execution>
            </executions>
          </plugin>
        </plugins>
      </build>
    </profile>
    <profile>
      <id>release</id>
      <build>
        <plugins>
          <plugin>
            <artifactId>maven-enforcer-plugin</artifactId>
            <executions>
              <execution>
                <id>release</id>
                <goals><goal>enforce</goal></goals>
                <configuration>
                  <rules>
                    <requireFilesExist>
                      <message>A release needs stiled for all six platforms: set -Dstile.binaries=DIR.</message>
                      <files>
                        <file>${stile.binaries}/linux-amd64/stiled</file>
                        <file>${stile.binaries}/linux-arm64/stiled</file>
                        <file>${stile.binaries}/darwin-amd64/stiled</file>
                        <file>${stile.binaries}/darwin-arm64/stiled</file>
                        <file>${stile.binaries}/windows-amd64/stiled.exe</file>
                        <file>${stile.binaries}/windows-arm64/stiled.exe</file>
                      </files>
                    </requireFilesExist>
                  </rules>
                </configuration>
              </execution>
            </executions>
          </plugin>
        </plugins>
      </build>
    </profile>
  </profiles>
</project>
