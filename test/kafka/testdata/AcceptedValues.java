import java.util.HashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Set;
import java.util.regex.Pattern;

import kafka.server.KafkaConfig;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.storage.internals.log.LogConfig;

/**
 * Prints values that Kafka accepts, as lines of scope, key, value and the value as Kafka describes it.
 * An argument is broker:KEY, topic:KEY, or set:KEY=VALUE for the rest of the broker's file.
 */
public class AcceptedValues {
    static final List<String> INTEGERS = List.of(
        "-9223372036854775808", "-2147483648", "-2", "-1", "0", "1", "+2", "010", "100", "1000", "10000", "50000",
        "32767", "1000000", "2147483647", "9223372036854775807");
    static final List<String> DOUBLES = List.of("0", "1", ".5", "0.50", "5e-1", "0.5f", "0.5D", "0.001", "0.0001", "0.000025");
    static final Map<String, String> FILE = new HashMap<>(Map.of(
        "process.roles", "broker", "node.id", "1", "controller.listener.names", "CONTROLLER",
        "controller.quorum.voters", "7@localhost:9093"));

    public static void main(String[] args) {
        for (String arg : args) {
            String[] parts = arg.split("[:=]", 3);
            switch (parts[0]) {
                case "set" -> FILE.put(parts[1], parts[2]);
                case "broker" -> print("broker", KafkaConfig.configDef().configKeys().get(parts[1]));
                default -> print("topic", LogConfig.configDefCopy().configKeys().get(parts[1]));
            }
        }
    }

    static void print(String scope, ConfigDef.ConfigKey key) {
        if (key == null) {
            return;
        }
        for (String value : candidates(key)) {
            try {
                Object parsed = new ConfigDef().define(key).parse(Map.of(key.name, value)).get(key.name);
                if (scope.equals("broker")) { // Kafka checks some ranges only here
                    Map<String, String> file = new HashMap<>(FILE);
                    file.put(key.name, value);
                    new KafkaConfig(file, false);
                }
                System.out.println(String.join("\t", scope, key.name, value, ConfigDef.convertToString(parsed, key.type)));
            } catch (RuntimeException rejected) {
                // Only accepted values are printed.
            }
        }
    }

    static Set<String> candidates(ConfigDef.ConfigKey key) {
        Set<String> values = new LinkedHashSet<>();
        if (key.hasDefault() && key.defaultValue != null) {
            values.add(ConfigDef.convertToString(key.defaultValue, key.type));
        }
        // A validator names its bounds or its choices in brackets.
        String validator = String.valueOf(key.validator);
        if (validator.contains("[")) {
            Pattern.compile("-?\\w+").matcher(validator.substring(validator.indexOf('['))).results().forEach(match -> {
                String word = match.group();
                values.addAll(List.of(word, word.charAt(0) + word.substring(1).toLowerCase(Locale.ROOT)));
            });
        }
        if (key.name.endsWith(".throttled.replicas")) {
            values.addAll(List.of("*", "0:1", "0:1,"));
        }
        switch (key.type) {
            case BOOLEAN -> values.addAll(List.of("TRUE", "False"));
            case SHORT, INT, LONG -> values.addAll(INTEGERS);
            case DOUBLE -> values.addAll(DOUBLES);
            case LIST -> {
                values.addAll(values.stream().map(value -> value + " , " + value).toList());
                values.add("");
            }
            default -> { }
        }
        return values;
    }
}
