package adapter;

import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.TreeMap;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import kafka.server.KafkaConfig;
import org.apache.kafka.common.config.types.Password;
import org.apache.kafka.common.security.plain.PlainLoginModule;

/**
 * Turns a test's broker settings into those that both products get. Listeners receive their ports, and one is added for the
 * adapter and for the traffic between brokers. With an authorizer, that one authenticates a super user.
 */
final class Settings {
    static final String SUPER_USER = "adapter";
    static final String PASSWORD = "secret";
    /** The keys that describe the harness's own cluster. */
    private static final Pattern REPLACED = Pattern.compile(String.join("|",
        "(node|broker)\\.id", "process\\.roles", "(advertised\\.|early\\.start\\.)?listeners", "listener\\.security\\.protocol\\.map",
        "controller\\.(quorum|listener)\\..*", "(metadata\\.)?log\\.dirs?", "zookeeper\\..*", "unstable\\..*",
        "principal\\.builder\\.class", "inter\\.broker\\.listener\\.name", "security\\.inter\\.broker\\.protocol",
        "sasl\\.mechanism\\..*\\.protocol"));

    final Map<String, String> values;
    /** The port that clients connect to, by listener. */
    final Map<String, Integer> ports = new LinkedHashMap<>();
    final List<LoginRelay> relays = new ArrayList<>();
    final List<String> logDirs;
    final int adapterPort;
    final boolean authorizer;

    /** A restarted broker keeps the ports of its earlier settings, which are otherwise null. */
    Settings(KafkaConfig config, Settings earlier) {
        Map<String, String> given = of(config);
        values = portable(given);
        authorizer = !given.getOrDefault("authorizer.class.name", "").isEmpty();
        logDirs = split(given.getOrDefault("log.dirs", given.get("log.dir")));
        values.put("node.id", String.valueOf(config.brokerId()));
        values.put("log.dirs", String.join(",", logDirs));
        for (String listener : split(given.get("listeners"))) {
            String name = listener.substring(0, listener.indexOf(':'));
            if (!split(given.get("controller.listener.names")).contains(name)) {
                addClientListener(given, name, earlier == null ? Cluster.newPort() : earlier.ports.get(name));
            }
        }
        adapterPort = earlier == null ? Cluster.newPort() : earlier.adapterPort;
        listen("ADAPTER", adapterPort, adapterPort);
        secureInternal(values, "ADAPTER");
        values.put("inter.broker.listener.name", "ADAPTER");
        if (authorizer) {
            values.put("sasl.mechanism.inter.broker.protocol", "PLAIN");
            values.merge("super.users", "User:" + SUPER_USER, (users, user) -> users + ";" + user);
        }
    }

    /** Returns what the test has set, as a properties file would have it. */
    static Map<String, String> of(KafkaConfig config) {
        Map<String, String> result = new TreeMap<>();
        config.originals().forEach((key, value) -> {
            if (value instanceof Password password) {
                result.put(key, password.value());
            } else if (value instanceof Class<?> type) {
                result.put(key, type.getName());
            } else if (value instanceof List<?> list) {
                result.put(key, list.stream().map(String::valueOf).collect(Collectors.joining(",")));
            } else if (value != null) {
                result.put(key, value.toString());
            }
        });
        return result;
    }

    /** Returns the settings that apply to the adapter's cluster unchanged. */
    static Map<String, String> portable(Map<String, String> given) {
        Map<String, String> result = new TreeMap<>(given);
        result.keySet().removeIf(REPLACED.asMatchPredicate());
        return result;
    }

    /** Sets the protocol of a listener that tests do not connect to. */
    void secureInternal(Map<String, String> node, String listener) {
        if (authorizer) {
            requireLogin(node, listener, SUPER_USER);
        } else {
            append(node, "listener.security.protocol.map", listener + ":PLAINTEXT");
        }
    }

    private void addClientListener(Map<String, String> given, String name, int port) {
        ports.put(name, port);
        String protocol = split(given.get("listener.security.protocol.map")).stream().filter(entry -> entry.startsWith(name + ":"))
            .map(entry -> entry.substring(name.length() + 1)).findFirst().orElse(name);
        String builder = given.get("principal.builder.class");
        if (builder == null) {
            listen(name, port, port);
            append(values, "listener.security.protocol.map", name + ":" + protocol);
            return;
        }
        LoginRelay relay = new LoginRelay(port, Cluster.newPort(), LoginRelay.userOf(builder, name, protocol));
        relays.add(relay);
        listen(name, relay.brokerPort(), port);
        requireLogin(values, name, relay.user());
    }

    private void listen(String name, int port, int advertised) {
        append(values, "listeners", name + "://127.0.0.1:" + port);
        append(values, "advertised.listeners", name + "://localhost:" + advertised);
    }

    private static void requireLogin(Map<String, String> node, String listener, String user) {
        String prefix = "listener.name." + listener.toLowerCase(Locale.ROOT);
        append(node, "listener.security.protocol.map", listener + ":SASL_PLAINTEXT");
        node.put(prefix + ".sasl.enabled.mechanisms", "PLAIN");
        node.put(prefix + ".plain.sasl.jaas.config", "%s required username=\"%2$s\" password=\"%3$s\" user_%2$s=\"%3$s\";"
            .formatted(PlainLoginModule.class.getName(), user, PASSWORD));
    }

    private static void append(Map<String, String> node, String key, String item) {
        node.merge(key, item, (list, last) -> list + "," + last);
    }

    private static List<String> split(String list) {
        return list == null ? List.of() : List.of(list.trim().split("\\s*,\\s*"));
    }
}
