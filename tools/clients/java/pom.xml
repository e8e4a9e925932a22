<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>

  <groupId>invalid.holdfast</groupId>
  <artifactId>holdfast-client</artifactId>
  <version>2.0.0</version>
  <name>Holdfast client</name>
  <description>Cluster-wide locks through a Holdfast HTTP gateway</description>
  <licenses>
    <license>
      <name>Apache-2.0</name>
      <url>https://www.apache.org/licenses/LICENSE-2.0.txt</url>
    </license>
  </licenses>

  <properties>
    <maven.compiler.release>17</maven.compiler.release>
    <maven.compiler.source>17</maven.compiler.source>
    <maven.compiler.target>17</maven.compiler.target>
    <project.build.sourceEncoding>UTF-8</project.build.sourceEncoding>
    <!-- An offline build overrides these with the versions that the system has. -->
    <gson.version>2.10</gson.version>
    <junit.version>5.9.2</junit.version>
    <resources.version>3.3.0</resources.version>
    <compiler.version>3.10.1</compiler.version>
    <surefire.version>2.22.2</surefire.version>
    <jar.version>3.3.0</jar.version>
    <source.version>3.2.1</source.version>
    <install.version>3.1.0</install.version>
  </properties>

  <dependencies>
    <dependency>
      <groupId>com.google.code.gson</groupId>
      <artifactId>gson</artifactId>
      <version>${gson.version}</version>
    </dependency>
    <dependency>
      <groupId>org.junit.jupiter</groupId>
      <artifactId>junit-jupiter-engine</artifactId>
      <version>${junit.version}</version>
      <scope>test</scope>
    </dependency>
  </dependencies>

  <build>
    <plugins>
      <plugin>
        <artifactId>maven-resources-plugin</artifactId>
        <version>${resources.version}</version>
      </plugin>
      <plugin>
        <artifactId>maven-compiler-plugin</artifactId>
        <version>${compiler.version}</version>
        <!-- The module descriptor is compiled separately, so that the build also works with Debian's Gson. -->
        <executions>
          <execution>
            <id>gson-module-name</id>
            <phase>prepare-package</phase>
            <goals>
              <goal>compile</goal>
            </goals>
            <configuration>
              <compileSourceRoots>${project.basedir}/src/module/gson</compileSourceRoots>
              <outputDirectory>${project.build.directory}/gson-module-name</outputDirectory>
            </configuration>
          </execution>
          <execution>
            <id>module-descriptor</id>
            <phase>prepare-package</phase>
            <goals>
              <goal>compile</goal>
            </goals>
            <configuration>
              <compileSourceRoots>${project.basedir}/src/module/holdfast</compileSourceRoots>
              <!-- A descriptor at the top of target/classes would move the tests to the module path. -->
              <multiReleaseOutput>true</multiReleaseOutput>
              <compilerArgs>
                <arg>--module-path=${project.build.directory}/gson-module-name</arg>
              </compilerArgs>
            </configuration>
          </execution>
        </executions>
      </plugin>
      <plugin>
        <artifactId>maven-surefire-plugin</artifactId>
        <version>${surefire.version}</version>
      </plugin>
      <plugin>
        <artifactId>maven-jar-plugin</artifactId>
        <version>${jar.version}</version>
        <configuration>
          <archive>
            <manifestEntries>
              <Multi-Release>true</Multi-Release>
            </manifestEntries>
          </archive>
        </configuration>
      </plugin>
      <plugin>
        <artifactId>maven-source-plugin</artifactId>
        <version>${source.version}</version>
        <executions>
          <execution>
            <goals>
              <goal>jar-no-fork</goal>
            </goals>
          </execution>
        </executions>
      </plugin>
      <plugin>
        <artifactId>maven-install-plugin</artifactId>
        <version>${install.version}</version>
      </plugin>
    </plugins>
  </build>
</project>
