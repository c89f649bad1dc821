import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.serialization.*;
import org.apache.kafka.common.utils.Utils;

/**
 * For each NAME TOPIC BOOTSTRAP FILE, writes five records, reads three in a group and commits.
 * Prints the offsets, or the exception, after "NAME: ".
 */
public class SecuredApp {
    public static void main(String[] args) {
        for (int i = 0; i < args.length; i += 4) {
            String result = "";
            try {
                Properties props = Utils.loadProps(args[i + 3]);
                props.putAll(Map.of("bootstrap.servers", args[i + 2], "group.id", args[i + 1],
                    "auto.offset.reset", "earliest", "enable.auto.commit", "false", "max.poll.records", "1"));
                result = run(props, args[i + 1]);
            } catch (Exception e) {
                for (Throwable t = e; t != null; t = t.getCause()) result += t + " ";
            }
            System.out.println(args[i] + ": " + result.replace('\n', ' '));
        }
        System.exit(0);
    }

    static String run(Properties props, String topic) throws Exception {
        List<Long> wrote = new ArrayList<>(), read = new ArrayList<>();
        try (var consumer = new KafkaConsumer<>(props, new StringDeserializer(), new StringDeserializer())) {
            consumer.partitionsFor(topic, Duration.ofSeconds(30));
            try (var producer = new KafkaProducer<>(props, new StringSerializer(), new StringSerializer())) {
                while (wrote.size() < 5) wrote.add(producer.send(new ProducerRecord<>(topic, "v")).get().offset());
            }
            consumer.subscribe(List.of(topic));
            for (int polls = 0; read.size() < 3 && polls < 90; polls++) {
                consumer.poll(Duration.ofSeconds(1)).forEach(r -> read.add(r.offset()));
            }
            consumer.commitSync();
        }
        return "wrote " + wrote + " read " + read;
    }
}
