package adapter;

import java.io.IOException;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Set;
import kafka.server.KafkaConfig;
import kafka.server.SharedServer;
import org.apache.kafka.common.message.ApiVersionsRequestData;
import org.apache.kafka.common.message.MetadataRequestData;
import org.apache.kafka.common.protocol.ApiMessage;
import org.apache.kafka.common.utils.Utils;
import org.apache.kafka.server.common.ApiMessageAndVersion;

/** What the classes that {@link Patch} writes call. A JVM runs one test at a time, so there is one cluster. */
public final class Hooks {
    private static volatile Cluster cluster = new Cluster();

    public static Object call(StandIn target, String owner, String method, Object[] args, Class<?> type) throws Exception {
        return StandIn.dispatch(target, owner, method, args, type);
    }

    public static boolean isControl() {
        return "kafka".equals(System.getProperty("adapter.broker"));
    }

    /** Records traffic, unless it is the adapter's or that of an admin client, for which {@link #clientSends} decides. */
    public static void reachedBroker() {
        if (!Wire.inUse() && !Thread.currentThread().getName().startsWith("kafka-admin-client-thread")) {
            Invocations.reachedBroker = true;
        }
    }

    /** Records a request, unless an admin client sends it merely because it was created. */
    public static void clientSends(ApiMessage request) {
        boolean findsBrokers = request instanceof MetadataRequestData metadata && List.of().equals(metadata.topics());
        if (!findsBrokers && !(request instanceof ApiVersionsRequestData)) {
            Invocations.reachedBroker = true;
        }
    }

    public static StandIn newController(SharedServer shared, List<ApiMessageAndVersion> bootstrap) throws Exception {
        if (!cluster.controllerSettings.isEmpty() && !cluster.id.equals(shared.clusterId())) {
            closeCluster(); // The previous invocation failed in its teardown.
        }
        cluster.id = shared.clusterId();
        cluster.controllerSettings = Settings.of(shared.controllerConfig());
        cluster.bootstrap.readFeatures(bootstrap);
        return new ControllerInternals(cluster, shared);
    }

    public static StandIn newBroker(SharedServer shared) {
        return new BrokerInternals(cluster.add(shared.brokerConfig()));
    }

    public static void initialUsers(List<String> scramArguments) {
        cluster.bootstrap.scramArguments = scramArguments;
    }

    public static void expectBrokers(int count) {
        cluster.expectedBrokers = count;
    }

    public static void awaitMetadata() throws Exception {
        cluster.awaitMetadata();
    }

    /** The test is over, so its brokers need no clean shutdown. */
    public static void tearDown() {
        cluster.closing = true;
    }

    public static synchronized void closeCluster() throws Exception {
        try {
            cluster.close();
        } finally {
            cluster = new Cluster();
        }
    }

    public static Properties shareClient(String bootstrapServers, boolean explicit) {
        return Utils.mkProperties(
            Map.of("bootstrap.servers", bootstrapServers, "share.acknowledgement.mode", explicit ? "explicit" : "implicit"));
    }

    // The remaining hooks serve the harness of Streams, which has no controller.

    public static Object startBroker(KafkaConfig config, Class<?> type) throws Exception {
        cluster.controllerSettings = Settings.of(config);
        Broker broker = cluster.add(config);
        broker.start();
        return StandIn.instance(type, new BrokerInternals(broker));
    }

    public static String address(int brokerId) {
        return "localhost:" + cluster.broker(brokerId).settings.ports.values().iterator().next();
    }

    public static Set<String> topics() throws IOException {
        return new HashSet<>(cluster.anyBroker().topicIds().keySet());
    }

    public static Properties topicConfig(String topic) throws IOException {
        return cluster.anyBroker().topicConfig(topic, false);
    }

    public static void awaitLeader(String topic, int partition) throws Exception {
        cluster.awaitAll("a leader", broker -> broker.partition(topic, partition).filter(p -> p.leaderId() >= 0).isPresent());
    }
}
