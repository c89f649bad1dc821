package adapter;

import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.regex.MatchResult;
import java.util.regex.Pattern;
import org.apache.kafka.clients.admin.FeatureUpdate;
import org.apache.kafka.common.message.AlterUserScramCredentialsRequestData;
import org.apache.kafka.common.message.AlterUserScramCredentialsRequestData.ScramCredentialUpsertion;
import org.apache.kafka.common.message.AlterUserScramCredentialsResponseData;
import org.apache.kafka.common.message.UpdateFeaturesRequestData;
import org.apache.kafka.common.message.UpdateFeaturesRequestData.FeatureUpdateKey;
import org.apache.kafka.common.message.UpdateFeaturesResponseData;
import org.apache.kafka.common.metadata.FeatureLevelRecord;
import org.apache.kafka.common.security.scram.internals.ScramFormatter;
import org.apache.kafka.common.security.scram.internals.ScramMechanism;
import org.apache.kafka.server.common.ApiMessageAndVersion;

/** The feature levels and SCRAM users that a test formats its controller with. The adapter sets them through the first broker. */
final class Bootstrap {
    private static final Pattern USER = Pattern.compile("(.*)=\\[name=(.*),password=(.*)]");

    List<String> scramArguments = List.of();
    final Map<String, Short> loweredFeatures = new TreeMap<>();
    private boolean applied;

    void readFeatures(List<ApiMessageAndVersion> records) {
        Map<String, Short> levels = new HashMap<>();
        for (ApiMessageAndVersion record : records) {
            if (record.message() instanceof FeatureLevelRecord feature) {
                levels.put(feature.name(), feature.featureLevel());
            }
        }
        if (levels.size() == 1) { // With nothing but metadata.version, the test has made no choice.
            return;
        }
        Map<String, Integer> defaults = new HashMap<>(Map.of("group.version", 1, "transaction.version", 2));
        if (Release.current().latest) {
            defaults.putAll(Map.of("share.version", 1, "streams.version", 1));
        }
        defaults.forEach((name, usual) -> {
            short level = levels.getOrDefault(name, (short) 0);
            if (level < usual) {
                loweredFeatures.put(name, level);
            }
        });
    }

    synchronized void applyOnce(Broker broker) throws Exception {
        if (applied || loweredFeatures.isEmpty() && scramArguments.isEmpty()) {
            return;
        }
        applied = true;
        for (var feature : loweredFeatures.entrySet()) {
            var request = new UpdateFeaturesRequestData().setTimeoutMs(30_000);
            request.featureUpdates().add(new FeatureUpdateKey().setFeature(feature.getKey()).setMaxVersionLevel(feature.getValue())
                .setUpgradeType(FeatureUpdate.UpgradeType.SAFE_DOWNGRADE.code()));
            UpdateFeaturesResponseData response = broker.send(request, 2);
            Wire.check(response.errorCode(), response.errorMessage());
        }
        for (String argument : scramArguments) {
            MatchResult user = USER.matcher(argument).results().findFirst().orElseThrow();
            addUser(broker, ScramMechanism.forMechanismName(user.group(1)), user.group(2), user.group(3));
        }
        broker.cluster.awaitMetadata();
    }

    private static void addUser(Broker broker, ScramMechanism mechanism, String name, String password) throws Exception {
        var formatter = new ScramFormatter(mechanism);
        byte[] salt = formatter.secureRandomBytes();
        int iterations = mechanism.minIterations();
        var user = new ScramCredentialUpsertion().setName(name).setMechanism(mechanism.type()).setIterations(iterations)
            .setSalt(salt).setSaltedPassword(formatter.saltedPassword(password, salt, iterations));
        AlterUserScramCredentialsResponseData response =
            broker.send(new AlterUserScramCredentialsRequestData().setUpsertions(List.of(user)), 0);
        response.results().forEach(result -> Wire.check(result.errorCode(), result.errorMessage()));
    }
}
