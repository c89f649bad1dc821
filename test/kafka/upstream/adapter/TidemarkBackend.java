package adapter;

import java.io.File;
import java.io.IOException;
import java.net.HttpURLConnection;
import java.net.URI;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.TimeUnit;

/** Runs each broker as a Tidemark process. Several nodes share an external etcd, because tests stop a majority of their brokers. */
final class TidemarkBackend implements Cluster.Backend {
    private final Cluster cluster;
    private final List<Process> processes = new CopyOnWriteArrayList<>();
    private String etcdAddress;

    TidemarkBackend(Cluster cluster) {
        this.cluster = cluster;
    }

    @Override
    public AutoCloseable start(Settings settings) throws Exception {
        String http = "127.0.0.1:" + Cluster.newPort();
        Process node = spawn(System.getenv("TIDEMARK_BIN"), "serve", "--config", cluster.write(configure(settings)), "--http", http);
        awaitReady(node, "http://" + http + "/readyz");
        return () -> {
            if (cluster.closing) {
                node.destroyForcibly();
            } else {
                node.destroy();
            }
            node.onExit().get(60, TimeUnit.SECONDS);
        };
    }

    @Override
    public void close() {
        processes.forEach(process -> process.destroyForcibly().onExit().join());
    }

    private Map<String, String> configure(Settings settings) throws Exception {
        // A node is a controller too.
        Map<String, String> node = Settings.portable(cluster.controllerSettings);
        node.remove("authorizer.class.name");
        node.putAll(settings.values);
        node.put("cluster.id", cluster.id);
        node.put("log.dir.reserve.bytes", "0");
        node.put("vault.dir", cluster.path("vault-" + node.get("node.id")));
        node.putIfAbsent("broker.session.timeout.ms", "9000"); // Kafka's default
        if (cluster.size() > 1) {
            node.put("metadata", "etcd://" + startEtcdOnce());
        } else {
            node.put("metadata.dir", cluster.path("metadata"));
        }
        String jaasFile = System.getProperty("java.security.auth.login.config");
        if (jaasFile != null && new File(jaasFile).exists()) {
            node.put("sasl.jaas.file", jaasFile);
        }
        // Tidemark expires producer ids when it checks retention.
        String expiryInterval = node.get("producer.id.expiration.check.interval.ms");
        if (expiryInterval != null) {
            node.put("log.retention.check.interval.ms", expiryInterval);
        }
        return node;
    }

    private synchronized String startEtcdOnce() throws Exception {
        if (etcdAddress == null) {
            etcdAddress = "127.0.0.1:" + Cluster.newPort();
            String clients = "http://" + etcdAddress;
            String peers = "http://127.0.0.1:" + Cluster.newPort();
            Process etcd = spawn("etcd", "--data-dir", cluster.path("etcd"), "--log-level", "error", "--election-timeout", "500",
                "--listen-client-urls", clients, "--advertise-client-urls", clients,
                "--listen-peer-urls", peers, "--initial-advertise-peer-urls", peers, "--initial-cluster", "default=" + peers);
            awaitReady(etcd, clients + "/health");
        }
        return etcdAddress;
    }

    private Process spawn(String... command) throws IOException {
        var builder = new ProcessBuilder(command).redirectErrorStream(true).redirectOutput(ProcessBuilder.Redirect.appendTo(Worker.log));
        builder.environment().keySet().removeIf(name -> name.startsWith("TIDEMARK_")); // A node would read them as settings.
        String kerberos = System.getProperty("java.security.krb5.conf");
        if (kerberos != null) {
            builder.environment().put("KRB5_CONFIG", kerberos);
        }
        Process process = builder.start();
        processes.add(process);
        return process;
    }

    private static void awaitReady(Process process, String url) throws Exception {
        Cluster.await(url, () -> {
            if (!process.isAlive()) {
                throw new IllegalStateException("the process exited during startup; the test's log has its output");
            }
            var connection = (HttpURLConnection) URI.create(url).toURL().openConnection();
            connection.setReadTimeout(10_000);
            try {
                return connection.getResponseCode() == HttpURLConnection.HTTP_OK;
            } finally {
                connection.disconnect();
            }
        });
    }
}
