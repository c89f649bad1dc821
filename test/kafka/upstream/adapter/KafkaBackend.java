package adapter;

import java.io.File;
import java.io.IOException;
import java.io.OutputStream;
import java.io.PrintStream;
import java.net.URL;
import java.net.URLClassLoader;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.TreeMap;
import org.apache.kafka.common.security.scram.internals.ScramSaslClientProvider;
import org.apache.kafka.common.utils.Utils;

/** The control: unchanged Kafka 4.4 with one controller. It runs in a class loader of its own, which stays warm between tests. */
final class KafkaBackend implements Cluster.Backend {
    private static final String CONTROLLER_ID = "9000";
    private static ClassLoader loader;

    private final Cluster cluster;
    private final int controllerPort = Cluster.newPort();
    private AutoCloseable controller;

    KafkaBackend(Cluster cluster) {
        this.cluster = cluster;
    }

    @Override
    public AutoCloseable start(Settings settings) throws Exception {
        startControllerOnce(settings);
        return startNode("broker", new TreeMap<>(settings.values), settings);
    }

    @Override
    public void close() throws Exception {
        if (controller != null) {
            controller.close();
        }
    }

    private synchronized void startControllerOnce(Settings broker) throws Exception {
        if (controller != null) {
            return;
        }
        Map<String, String> node = Settings.portable(cluster.controllerSettings);
        node.keySet().removeIf(key -> key.matches("(ssl|sasl|listener|authorizer)\\..*"));
        if (broker.authorizer) {
            node.put("authorizer.class.name", broker.values.get("authorizer.class.name"));
            node.put("super.users", broker.values.get("super.users"));
        }
        node.put("node.id", CONTROLLER_ID);
        node.put("listeners", "CONTROLLER://127.0.0.1:" + controllerPort);
        node.put("log.dirs", cluster.path("controller"));
        controller = startNode("controller", node, broker);
    }

    private AutoCloseable startNode(String role, Map<String, String> node, Settings broker) throws Exception {
        node.put("process.roles", role);
        node.put("controller.listener.names", "CONTROLLER");
        node.put("controller.quorum.voters", CONTROLLER_ID + "@127.0.0.1:" + controllerPort);
        node.put("sasl.mechanism.controller.protocol", "PLAIN");
        node.putIfAbsent("log.cleaner.dedupe.buffer.size", "2097152");
        broker.secureInternal(node, "CONTROLLER");
        ClassLoader kafka = loader();
        ClassLoader tests = Thread.currentThread().getContextClassLoader();
        Thread.currentThread().setContextClassLoader(kafka);
        try {
            String[] format = {"format", "--ignore-formatted", "--config", cluster.write(node), "--cluster-id=" + cluster.id};
            kafka.loadClass("kafka.tools.StorageTool").getMethod("execute", String[].class, PrintStream.class)
                .invoke(null, format, new PrintStream(OutputStream.nullOutputStream()));
            Class<?> configType = kafka.loadClass("kafka.server.KafkaConfig");
            Class<?> timeType = kafka.loadClass("org.apache.kafka.common.utils.Time");
            Class<?> serverType = kafka.loadClass("kafka.server.KafkaRaftServer");
            Object config = configType.getMethod("fromProps", Properties.class, boolean.class)
                .invoke(null, Utils.mkProperties(node), false);
            Object server = serverType.getConstructor(configType, timeType).newInstance(config, timeType.getField("SYSTEM").get(null));
            serverType.getMethod("startup").invoke(server);
            return () -> serverType.getMethod("shutdown").invoke(server);
        } finally {
            Thread.currentThread().setContextClassLoader(tests);
        }
    }

    private static synchronized ClassLoader loader() throws IOException {
        if (loader == null) {
            // The first SASL provider of a name wins, and SCRAM's clients must be those of the tests.
            ScramSaslClientProvider.initialize();
            List<URL> jars = new ArrayList<>();
            for (File jar : new File(System.getenv("KAFKA_TESTS_CACHE"), "4.4/libs").listFiles((dir, name) -> !name.contains("-test"))) {
                jars.add(jar.toURI().toURL());
            }
            loader = new URLClassLoader(jars.toArray(URL[]::new), ClassLoader.getPlatformClassLoader());
        }
        return loader;
    }
}
