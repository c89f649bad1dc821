import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.kafka.common.errors.PolicyViolationException;
import org.apache.kafka.server.policy.AlterConfigPolicy;
import org.apache.kafka.server.policy.CreateTopicPolicy;

/** A create and alter policy whose rules a test chooses by words in a topic's name. */
public class TopicPolicy implements CreateTopicPolicy, AlterConfigPolicy {
    private static final long WEEK_MS = 604_800_000;
    private final Set<String> seen = ConcurrentHashMap.newKeySet();

    @Override
    public void validate(CreateTopicPolicy.RequestMetadata request) {
        checkRetention(request.topic(), "createlimited", request.configs());
        if (request.topic().contains("strictname") && request.topic().contains("rehearsal")) {
            throw new PolicyViolationException("this name is not in the catalog");
        }
        if (request.topic().contains("counted") && request.topic().contains("rehearsal") && request.replicationFactor() < 1) {
            throw new PolicyViolationException("it needs a replica"); // a manual assignment has no factor, so this throws earlier
        }
    }

    @Override
    public void validate(AlterConfigPolicy.RequestMetadata request) {
        checkRetention(request.resource().name(), "alterlimited", request.configs());
        String topic = request.resource().name();
        if (topic.contains("nojitter") && request.configs().containsKey("segment.jitter.ms")) {
            throw new PolicyViolationException("segment.jitter.ms is not editable");
        }
        if (seen.add(topic)) { // its creation, which predates the following rules
            return;
        }
        long retention = Long.parseLong(Objects.requireNonNullElse(request.configs().get("retention.ms"), "0"));
        if (topic.contains("weekatmost") && retention > WEEK_MS || topic.contains("capped") && (retention < 0 || retention > WEEK_MS)) {
            throw new PolicyViolationException("retention must be at most a week");
        }
        if (topic.contains("nogzip") && "gzip".equals(request.configs().get("compression.type"))) {
            throw new PolicyViolationException("gzip is no longer allowed");
        }
        if (topic.contains("fixedpolicy") && "delete".equals(request.configs().get("cleanup.policy"))) {
            throw new PolicyViolationException("the topic must stay compacted");
        }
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
