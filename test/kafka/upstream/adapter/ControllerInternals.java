package adapter;

import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.stream.Collectors;
import kafka.server.SharedServer;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.controller.ResultOrError;

/** Stands in for the controller object. Tidemark has no controller endpoint, so any running broker supplies the state. */
record ControllerInternals(Cluster cluster, SharedServer shared) implements StandIn {
    @Override
    public Object call(String method, Object[] args) throws Exception {
        return switch (method) {
            case "startup", "awaitShutdown" -> null;
            case "shutdown" -> {
                Hooks.closeCluster();
                yield null;
            }
            case "config" -> shared.controllerConfig();
            case "sharedServer" -> shared;
            case "clusterId" -> cluster.id;
            case "socketServerFirstBoundPortFuture" -> CompletableFuture.completedFuture(Cluster.newPort());
            case "authorizer", "authorizerPlugin", "metadataCache" -> new BrokerInternals(cluster.anyBroker()).call(method, args);
            case "controller" -> this;
            case "isActive" -> true;
            case "waitForReadyBrokers" -> CompletableFuture.completedFuture(null);
            case "findAllTopicIds" -> CompletableFuture.completedFuture(topicIds());
            case "findTopicIds" -> CompletableFuture.completedFuture(topicIds().entrySet().stream()
                .collect(Collectors.toMap(Map.Entry::getKey, topic -> new ResultOrError<>(topic.getValue()))));
            default -> MISSING;
        };
    }

    private Map<String, Uuid> topicIds() throws Exception {
        cluster.awaitMetadata();
        return cluster.anyBroker().topicIds();
    }
}
