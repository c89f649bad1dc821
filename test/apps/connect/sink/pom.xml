<?xml version="1.0" encoding="UTF-8"?>
<!-- Debezium's JDBC sink. It is a plugin of its own, so its release need not be that of the source. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>tidemark</groupId>
  <artifactId>connect-sink</artifactId>
  <version>1</version>
  <repositories>
    <!-- Debezium names this repository, but Maven Central has all that the sink needs. -->
    <repository>
      <id>confluent</id>
      <url>https://repo.maven.apache.org/maven2</url>
    </repository>
  </repositories>
  <dependencies>
    <dependency>
      <groupId>io.debezium</groupId>
      <artifactId>debezium-connector-jdbc</artifactId>
      <version>3.5.0.Final</version>
      <exclusions>
        <!-- Hibernate also loads the Jackson modules among Kafka's jars, which need Kafka's Jackson. -->
        <exclusion>
          <groupId>com.fasterxml.jackson.core</groupId>
          <artifactId>*</artifactId>
        </exclusion>
      </exclusions>
    </dependency>
  </dependencies>
</project>
