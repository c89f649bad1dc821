import java.time.Duration;
import java.util.List;
import java.util.Properties;
import java.util.function.BiConsumer;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;

/** A share consumer that accepts every record. It is a class of its own, because Kafka 3.9 cannot load it. */
final class Worker {
    private Worker() {}

    static void run(Properties props, String topic, String group, BiConsumer<String, Throwable> report) {
        props.put("group.id", group);
        try (KafkaShareConsumer<String, String> consumer = new KafkaShareConsumer<>(props, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(topic));
            while (true) {
                for (ConsumerRecord<String, String> record : consumer.poll(Duration.ofSeconds(1))) {
                    report.accept("read " + record.value(), null);
                }
            }
        } catch (RuntimeException e) {
            report.accept("error", e);
        }
    }
}
