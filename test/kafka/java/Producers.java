import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.PrintWriter;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.Future;
import org.apache.kafka.clients.consumer.ConsumerGroupMetadata;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * Runs many producers in one JVM. It prints a loopback port, and serves one producer on each connection to it.
 * Requests and responses are lines of JSON. A producer ends with its connection, and leaves its transaction open.
 */
public final class Producers {
    private static final ObjectMapper JSON = new ObjectMapper();
    private KafkaProducer<byte[], byte[]> producer;

    public static void main(String[] args) throws IOException {
        try (ServerSocket server = new ServerSocket(0, 100, InetAddress.getLoopbackAddress())) {
            System.out.println("port " + server.getLocalPort());
            while (true) {
                Socket connection = server.accept();
                new Thread(() -> new Producers().serve(connection)).start();
            }
        }
    }

    private void serve(Socket connection) {
        try (connection) {
            BufferedReader in = new BufferedReader(new InputStreamReader(connection.getInputStream(), StandardCharsets.UTF_8));
            PrintWriter out = new PrintWriter(connection.getOutputStream(), true, StandardCharsets.UTF_8);
            for (String line = in.readLine(); line != null; line = in.readLine()) {
                Map<String, Object> response;
                try {
                    response = Map.of("offsets", handle(JSON.readTree(line)));
                } catch (Exception e) {
                    response = Map.of("error", e + ", caused by " + e.getCause());
                }
                out.println(JSON.writeValueAsString(response));
            }
        } catch (IOException e) {
            e.printStackTrace();
        } finally {
            if (producer != null) {
                producer.close(Duration.ZERO);
            }
        }
    }

    @SuppressWarnings("removal")
    private List<Long> handle(JsonNode request) throws Exception {
        switch (request.get("op").asText()) {
            case "open" -> open(request.get("properties"));
            case "begin" -> producer.beginTransaction();
            case "commit" -> producer.commitTransaction();
            case "abort" -> producer.abortTransaction();
            case "offset" -> producer.sendOffsetsToTransaction(
                Map.of(new TopicPartition(request.get("topic").asText(), request.get("partition").asInt()), new OffsetAndMetadata(request.get("offset").asLong())),
                new ConsumerGroupMetadata(request.get("group").asText()));
            case "send" -> {
                return send(request.get("records"));
            }
            default -> throw new IllegalArgumentException("unknown request " + request.get("op"));
        }
        return List.of();
    }

    private void open(JsonNode settings) {
        Properties properties = new Properties();
        settings.properties().forEach(setting -> properties.put(setting.getKey(), setting.getValue().asText()));
        producer = new KafkaProducer<>(properties, new ByteArraySerializer(), new ByteArraySerializer());
        if (properties.containsKey("transactional.id")) {
            producer.initTransactions();
        }
    }

    private List<Long> send(JsonNode records) throws Exception {
        List<Future<RecordMetadata>> sent = new ArrayList<>();
        for (JsonNode r : records) {
            ProducerRecord<byte[], byte[]> record = new ProducerRecord<>(r.get("Topic").asText(), r.get("Partition").asInt(),
                r.get("Timestamp").asLong(), r.get("Key").binaryValue(), r.get("Value").binaryValue());
            if (!r.get("Header").asText().isEmpty()) {
                record.headers().add("h", r.get("Header").asText().getBytes(StandardCharsets.UTF_8));
            }
            sent.add(producer.send(record));
        }
        producer.flush();
        List<Long> offsets = new ArrayList<>();
        for (Future<RecordMetadata> result : sent) {
            offsets.add(result.get().offset());
        }
        return offsets;
    }
}
