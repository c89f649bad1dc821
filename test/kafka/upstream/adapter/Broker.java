package adapter;

import java.io.File;
import java.io.IOException;
import java.net.Socket;
import java.util.Deque;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Properties;
import java.util.concurrent.ConcurrentLinkedDeque;
import java.util.stream.Collectors;
import kafka.server.KafkaConfig;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.message.DescribeConfigsRequestData;
import org.apache.kafka.common.message.DescribeConfigsRequestData.DescribeConfigsResource;
import org.apache.kafka.common.message.DescribeConfigsResponseData;
import org.apache.kafka.common.message.ListOffsetsRequestData;
import org.apache.kafka.common.message.ListOffsetsRequestData.ListOffsetsPartition;
import org.apache.kafka.common.message.ListOffsetsRequestData.ListOffsetsTopic;
import org.apache.kafka.common.message.ListOffsetsResponseData;
import org.apache.kafka.common.message.MetadataRequestData;
import org.apache.kafka.common.message.MetadataResponseData;
import org.apache.kafka.common.message.MetadataResponseData.MetadataResponsePartition;
import org.apache.kafka.common.message.MetadataResponseData.MetadataResponseTopic;
import org.apache.kafka.common.protocol.ApiMessage;
import org.apache.kafka.common.requests.DescribeConfigsResponse;
import org.apache.kafka.common.requests.ListOffsetsRequest;
import org.apache.kafka.common.utils.Utils;

/** Starts and stops one broker of either product, and reads its state through the Kafka protocol. */
final class Broker {
    final Cluster cluster;
    final KafkaConfig config;
    final Settings settings;
    final int id;
    private final Deque<AutoCloseable> started = new ConcurrentLinkedDeque<>();
    private volatile boolean running;
    private volatile MetadataResponseData lastMetadata = new MetadataResponseData();
    private boolean hasData;
    private Socket connection;

    Broker(Cluster cluster, KafkaConfig config, Broker earlier) {
        this.cluster = cluster;
        this.config = config;
        id = config.brokerId();
        settings = new Settings(config, earlier == null ? null : earlier.settings);
        hasData = earlier != null && earlier.hasData && earlier.settings.logDirs.equals(settings.logDirs);
    }

    boolean running() {
        return running;
    }

    void start() throws Exception {
        if (running) {
            return;
        }
        if (!hasData) { // The harness has formatted the directories for its own controller.
            deleteLogs();
            hasData = true;
        }
        for (LoginRelay relay : settings.relays) {
            started.push(relay.open());
        }
        started.push(cluster.backend.start(settings));
        running = true;
        cluster.awaitAll("broker " + id + " to register", broker -> broker.metadata().brokers().find(id) != null);
        cluster.bootstrap.applyOnce(this);
    }

    synchronized void stop() throws Exception {
        running = false;
        disconnect();
        while (!started.isEmpty()) {
            started.pop().close();
        }
    }

    void deleteLogs() throws IOException {
        for (String directory : settings.logDirs) {
            Utils.delete(new File(directory));
        }
    }

    synchronized <T> T send(ApiMessage request, int version) throws IOException {
        if (connection != null) {
            try {
                return Wire.send(connection, request, version);
            } catch (IOException expired) { // Some tests shorten the lifetime of connections.
                disconnect();
            }
        }
        connection = Wire.connect(settings.adapterPort, settings.authorizer ? Settings.SUPER_USER : null);
        return Wire.send(connection, request, version);
    }

    private void disconnect() {
        Utils.closeQuietly(connection, "the adapter's connection");
        connection = null;
    }

    /** Returns the broker's metadata. Tests also read that of a stopped broker, which no longer changes. */
    MetadataResponseData metadata() throws IOException {
        if (running) {
            lastMetadata = send(new MetadataRequestData().setTopics(null).setAllowAutoTopicCreation(false), 12);
        }
        return lastMetadata;
    }

    Map<String, Uuid> topicIds() throws IOException {
        return metadata().topics().stream().collect(Collectors.toMap(MetadataResponseTopic::name, MetadataResponseTopic::topicId));
    }

    Optional<MetadataResponseTopic> topic(String name) throws IOException {
        return Optional.ofNullable(metadata().topics().find(name));
    }

    Optional<MetadataResponsePartition> partition(String topic, int index) throws IOException {
        return topic(topic).flatMap(found -> found.partitions().stream().filter(p -> p.partitionIndex() == index).findFirst());
    }

    Properties topicConfig(String topic, boolean withDefaults) throws IOException {
        var resource = new DescribeConfigsResource().setResourceType(ConfigResource.Type.TOPIC.id()).setResourceName(topic)
            .setConfigurationKeys(null);
        DescribeConfigsResponseData response = send(new DescribeConfigsRequestData().setResources(List.of(resource)), 4);
        Properties result = new Properties();
        for (var entry : response.results().get(0).configs()) {
            if (entry.value() != null && (withDefaults || entry.configSource() == DescribeConfigsResponse.ConfigSource.TOPIC_CONFIG.id())) {
                result.put(entry.name(), entry.value());
            }
        }
        return result;
    }

    /** Returns an offset of this broker's replica, also if it is a follower. */
    long offset(TopicPartition partition, long timestamp) throws IOException {
        var topic = new ListOffsetsTopic().setName(partition.topic())
            .setPartitions(List.of(new ListOffsetsPartition().setPartitionIndex(partition.partition()).setTimestamp(timestamp)));
        ListOffsetsResponseData response =
            send(new ListOffsetsRequestData().setReplicaId(ListOffsetsRequest.DEBUGGING_REPLICA_ID).setTopics(List.of(topic)), 7);
        return response.topics().get(0).partitions().get(0).offset();
    }
}
