package app;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.core.KafkaTemplate;

/**
 * Copies the topic "in" to "out" in the listener's transactions. It also writes each line of its standard input
 * to "own", in a transaction without offsets. Spring takes the producers of both from one pool.
 */
@SpringBootApplication
public class Application {
    private final KafkaTemplate<String, String> kafka;

    Application(KafkaTemplate<String, String> kafka) {
        this.kafka = kafka;
    }

    @KafkaListener(topics = "in", groupId = "copier")
    void copy(String value) {
        kafka.send("out", value, value);
    }

    void sendOwn(String value) {
        kafka.executeInTransaction(transaction -> transaction.send("own", value, value));
    }

    public static void main(String[] args) throws IOException {
        Application application = SpringApplication.run(Application.class, args).getBean(Application.class);
        var input = new BufferedReader(new InputStreamReader(System.in));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            application.sendOwn(line);
        }
    }
}
