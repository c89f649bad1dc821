<?xml version="1.0" encoding="UTF-8"?>
<!-- Older Apache Kafka brokers for `make kafka-versions`, one profile each. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>tidemark.test</groupId>
  <artifactId>apache-kafka-older</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <dependencies>
    <dependency><groupId>org.slf4j</groupId><artifactId>slf4j-simple</artifactId><version>1.7.36</version></dependency>
  </dependencies>
  <profiles>
    <profile>
      <id>2.1</id>
      <dependencies>
        <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka_2.12</artifactId><version>2.1.1</version></dependency>
        <!-- The ZooKeeper 3.4 client that ships with 2.1 cannot connect on JDK 17. -->
        <dependency><groupId>org.apache.zookeeper</groupId><artifactId>zookeeper</artifactId><version>3.5.9</version><exclusions><exclusion><groupId>org.slf4j</groupId><artifactId>slf4j-log4j12</artifactId></exclusion></exclusions></dependency>
      </dependencies>
    </profile>
    <profile>
      <id>2.8</id>
      <dependencies>
        <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka_2.13</artifactId><version>2.8.2</version></dependency>
      </dependencies>
    </profile>
    <profile>
      <id>3.0</id>
      <dependencies>
        <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka_2.13</artifactId><version>3.0.2</version></dependency>
      </dependencies>
    </profile>
    <profile>
      <id>3.9</id>
      <dependencies>
        <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka_2.13</artifactId><version>3.9.1</version></dependency>
        <!-- LocalTieredStorage, a remote storage plugin backed by a directory. -->
        <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka-storage</artifactId><version>3.9.1</version><classifier>test</classifier></dependency>
      </dependencies>
    </profile>
  </profiles>
</project>
