import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.errors.TimeoutException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.common.TopicPartition;

/** Runs Java clients on request. The package clients describes the protocol. */
public final class Driver {
    private final String name;
    private final Properties props = new Properties();
    private final ExecutorService thread = Executors.newSingleThreadExecutor();
    private KafkaProducer<String, String> producer;
    private String topic;
    private Load load;

    private Driver(String name, String[] args) {
        this.name = name;
        props.put("client.id", name);
        props.put("bootstrap.servers", args[0]);
        if (args.length > 1) {
            props.put("security.protocol", "SASL_SSL");
            props.put("ssl.truststore.type", "PEM");
            props.put("ssl.truststore.location", args[1]);
            props.put("sasl.mechanism", "PLAIN");
            props.put("sasl.jaas.config", "org.apache.kafka.common.security.plain.PlainLoginModule required"
                + " username=\"" + args[2] + "\" password=\"" + args[3] + "\";");
        }
    }

    public static void main(String[] args) throws Exception {
        Map<String, Driver> clients = new HashMap<>();
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = in.readLine(); line != null; line = in.readLine()) {
            String[] request = line.split(" ");
            Driver client = clients.computeIfAbsent(request[0], name -> new Driver(name, args));
            client.thread.execute(() -> client.handle(request));
        }
        Runtime.getRuntime().halt(0);
    }

    private void handle(String[] request) {
        try {
            switch (request[1]) {
                case "open" -> open(request[2], request[3], request[4]);
                case "begin" -> producer.beginTransaction();
                case "commit" -> producer.commitTransaction();
                case "abort" -> producer.abortTransaction();
                case "load" -> {
                    load = new Load(producer, topic, Arrays.copyOfRange(request, 2, request.length), this::report);
                    load.start();
                }
                case "finish" -> load.finish();
                default -> {
                    send(Integer.parseInt(request[2]), request[3]);
                    return;
                }
            }
            report("done ok", null);
        } catch (TimeoutException e) {
            report("done retry", e);
        } catch (RuntimeException e) {
            report("done error", e);
        }
    }

    private void open(String kind, String topic, String id) {
        this.topic = topic;
        switch (kind) {
            case "idempotent" -> {
                props.put("enable.idempotence", "true"); // the default since 3.0
                producer = new KafkaProducer<>(props, new StringSerializer(), new StringSerializer());
            }
            case "batching" -> {
                props.put("batch.size", "262144");
                props.put("linger.ms", "50");
                open("idempotent", topic, id);
            }
            case "transactional" -> {
                props.put("transactional.id", id);
                producer = new KafkaProducer<>(props, new StringSerializer(), new StringSerializer());
                producer.initTransactions();
            }
            case "streams" -> Counter.start(Counter.topology(topic, id), props, id, e -> report("error", e));
            case "tally" -> Counter.start(Counter.tally(topic, id), props, id, e -> report("error", e));
            case "orders" -> Counter.start(Orders.topology(topic), props, id, e -> report("error", e));
            case "orders-group" -> {
                props.put("group.protocol", "streams");
                open("orders", topic, id);
            }
            case "share" -> new Thread(() -> Worker.run(props, topic, id, this::report)).start();
            default -> new Thread(() -> consume(kind, id)).start();
        }
    }

    private void send(int partition, String value) {
        try {
            producer.send(new ProducerRecord<>(topic, partition, value, value),
                (metadata, e) -> report((e == null ? "acked " : "failed ") + value, e));
        } catch (RuntimeException e) {
            report("failed " + value, e);
        }
    }

    private void consume(String kind, String group) {
        if (!kind.equals("assigned")) {
            props.put("group.id", group);
            props.put("group.protocol", kind);
        }
        try (KafkaConsumer<String, String> consumer = new KafkaConsumer<>(props, new StringDeserializer(), new StringDeserializer())) {
            if (kind.equals("assigned")) {
                consumer.assign(consumer.partitionsFor(topic).stream().map(p -> new TopicPartition(topic, p.partition())).toList());
            } else {
                consumer.subscribe(List.of(topic));
            }
            while (true) {
                for (ConsumerRecord<String, String> record : consumer.poll(Duration.ofSeconds(1))) {
                    report("read " + record.value(), null);
                }
            }
        } catch (RuntimeException e) {
            report("error", e);
        }
    }

    private void report(String event, Throwable error) {
        StringBuilder line = new StringBuilder(name + " " + event);
        for (Throwable e = error; e != null; e = e.getCause()) {
            line.append(' ').append(e.getClass().getSimpleName()).append(": ").append(e.getMessage());
        }
        System.out.println(line.toString().replace('\n', ' '));
    }
}
