package adapter;

import java.io.FileOutputStream;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Instant;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.ConcurrentSkipListMap;
import kafka.server.KafkaConfig;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.message.AlterClientQuotasResponseData;
import org.apache.kafka.common.message.DescribeClientQuotasResponseData;
import org.apache.kafka.common.quota.ClientQuotaAlteration;
import org.apache.kafka.common.quota.ClientQuotaEntity;
import org.apache.kafka.common.quota.ClientQuotaFilter;
import org.apache.kafka.common.quota.ClientQuotaFilterComponent;
import org.apache.kafka.common.requests.AlterClientQuotasRequest;
import org.apache.kafka.common.requests.DescribeClientQuotasRequest;
import org.apache.kafka.common.utils.Utils;

/** The brokers of one test. */
final class Cluster {
    private static int allocatedPorts;

    final Bootstrap bootstrap = new Bootstrap();
    final Backend backend = Hooks.isControl() ? new KafkaBackend(this) : new TidemarkBackend(this);
    String id = Uuid.randomUuid().toString();
    Map<String, String> controllerSettings = Map.of();
    int expectedBrokers;
    volatile boolean closing;
    private final Map<Integer, Broker> brokers = new ConcurrentSkipListMap<>();
    private final Path directory = Path.of(System.getProperty("java.io.tmpdir"), "cluster");

    /** Runs brokers of one product, and whatever stores their metadata. */
    interface Backend extends AutoCloseable {
        /** Returns when the broker is ready. Closing the result stops it. */
        AutoCloseable start(Settings settings) throws Exception;
    }

    interface Condition {
        boolean holds(Broker broker) throws IOException;
    }

    /** Returns a free port. The JVM has a network of its own, and the range is below the ports that the kernel assigns. */
    static synchronized int newPort() {
        return 20000 + allocatedPorts++ % 10000;
    }

    /** Polls a condition. A connection error counts as "not yet". */
    static void await(String what, Callable<Boolean> condition) throws Exception {
        Instant deadline = Instant.now().plusSeconds(60);
        IOException last = null;
        while (Instant.now().isBefore(deadline)) {
            try {
                if (condition.call()) {
                    return;
                }
            } catch (IOException e) {
                last = e;
            }
            Thread.sleep(25);
        }
        throw new IllegalStateException("the adapter timed out waiting for " + what, last);
    }

    /** Adds a broker. A test restarts a broker with other settings by adding it again. */
    Broker add(KafkaConfig config) {
        return brokers.compute(config.brokerId(), (brokerId, earlier) -> new Broker(this, config, earlier));
    }

    Broker broker(int brokerId) {
        return brokers.get(brokerId);
    }

    Broker anyBroker() {
        return brokers.values().stream().filter(Broker::running).findFirst()
            .orElseThrow(() -> new StandIn.Unsupported("a controller without brokers"));
    }

    int size() {
        return Math.max(expectedBrokers, brokers.size());
    }

    void awaitAll(String what, Condition condition) throws Exception {
        for (Broker broker : brokers.values()) {
            await(what, () -> !broker.running() || condition.holds(broker));
        }
    }

    /** Waits until every broker has applied all earlier changes. They apply in order, so it adds and removes a quota as a marker. */
    synchronized void awaitMetadata() throws Exception {
        if (brokers.values().stream().noneMatch(Broker::running)) {
            return;
        }
        var entity = new ClientQuotaEntity(Map.of(ClientQuotaEntity.USER, "marker"));
        var filter = ClientQuotaFilter.containsOnly(List.of(ClientQuotaFilterComponent.ofEntity(ClientQuotaEntity.USER, "marker")));
        for (Double rate : Arrays.asList(1e6, null)) {
            var change = new ClientQuotaAlteration(entity, List.of(new ClientQuotaAlteration.Op("controller_mutation_rate", rate)));
            await("a metadata change", () -> {
                AlterClientQuotasResponseData response =
                    anyBroker().send(new AlterClientQuotasRequest.Builder(List.of(change), false).build().data(), 1);
                return response.entries().get(0).errorCode() == 0;
            });
            awaitAll("metadata to propagate", broker -> {
                DescribeClientQuotasResponseData response = broker.send(new DescribeClientQuotasRequest.Builder(filter).build().data(), 1);
                return response.entries().isEmpty() == (rate == null);
            });
        }
    }

    /** Returns a path that is deleted with the cluster. */
    String path(String name) throws IOException {
        return Files.createDirectories(directory).resolve(name).toString();
    }

    /** Writes a node's properties file and returns its path. */
    String write(Map<String, String> settings) throws IOException {
        String file = path(settings.get("node.id") + ".properties");
        try (var out = new FileOutputStream(file)) {
            Utils.mkProperties(settings).store(out, null);
        }
        return file;
    }

    void close() throws Exception {
        closing = true;
        for (Broker broker : brokers.values()) {
            broker.stop();
            broker.deleteLogs();
        }
        backend.close();
        Utils.delete(directory.toFile());
    }
}
