import java.util.Map;
import org.apache.kafka.common.errors.PolicyViolationException;
import org.apache.kafka.server.policy.AlterConfigPolicy;
import org.apache.kafka.server.policy.CreateTopicPolicy;

/** A create and alter policy whose rules a test chooses by words in a topic's name. */
public class TopicPolicy implements CreateTopicPolicy, AlterConfigPolicy {
    @Override
    public void validate(CreateTopicPolicy.RequestMetadata request) {
        checkRetention(request.topic(), "createlimited", request.configs());
        if (request.topic().contains("strictname") && request.topic().contains("rehearsal")) {
            throw new PolicyViolationException("this name is not in the catalog");
        }
    }

    @Override
    public void validate(AlterConfigPolicy.RequestMetadata request) {
        checkRetention(request.resource().name(), "alterlimited", request.configs());
    }

    private static void checkRetention(String topic, String word, Map<String, String> configs) {
        if (topic.contains(word) && "-1".equals(configs.get("retention.ms"))) {
            throw new PolicyViolationException("retention must be limited");
        }
    }

    @Override
    public void configure(Map<String, ?> configs) {}

    @Override
    public void close() {}
}
