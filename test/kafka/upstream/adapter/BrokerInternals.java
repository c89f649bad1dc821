package adapter;

import java.io.File;
import java.io.IOException;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import kafka.cluster.Partition;
import org.apache.kafka.common.Node;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.internals.Plugin;
import org.apache.kafka.common.message.MetadataResponseData.MetadataResponsePartition;
import org.apache.kafka.common.network.ListenerName;
import org.apache.kafka.common.requests.ListOffsetsRequest;
import org.apache.kafka.common.utils.Utils;
import org.apache.kafka.metadata.BrokerState;
import org.apache.kafka.metadata.LeaderAndIsr;
import org.apache.kafka.metadata.LeaderRecoveryState;
import org.apache.kafka.storage.internals.log.LogConfig;

/** Stands in for a broker object and its parts. Tests mostly read them to wait until a change has reached every broker. */
record BrokerInternals(Broker broker) implements StandIn {
    @Override
    public Object call(String method, Object[] args) throws Exception {
        return switch (method) {
            case "startup" -> {
                broker.start();
                yield null;
            }
            case "shutdown" -> {
                broker.stop();
                yield null;
            }
            case "awaitShutdown" -> null;
            case "isShutdown" -> !broker.running();
            case "brokerState" -> broker.running() ? BrokerState.RUNNING : BrokerState.NOT_RUNNING;
            case "initialUnfenceFuture" -> CompletableFuture.completedFuture(null);
            case "config" -> broker.config;
            case "brokerId" -> broker.id;
            case "clusterId" -> broker.cluster.id;
            case "boundPort" -> broker.settings.ports.get(((ListenerName) args[0]).value());
            case "isConsumerGroupProtocolEnabled" -> !broker.cluster.bootstrap.loweredFeatures.containsKey("group.version");
            case "groupMetadataTopicConfigs" -> Utils.mkProperties(Map.of("cleanup.policy", "compact"));
            case "socketServer", "dataPlaneRequestProcessor", "lifecycleManager", "groupCoordinator" -> this;
            case "metadataCache" -> (StandIn) this::metadataCache;
            case "replicaManager", "logManager" -> (StandIn) this::replicas;
            case "authorizer" -> RemoteAuthorizer.of(broker);
            case "authorizerPlugin" -> RemoteAuthorizer.of(broker).map(found -> Plugin.wrapInstance(found, null, "authorizer.class.name"));
            default -> MISSING;
        };
    }

    private Object metadataCache(String method, Object[] args) throws Exception {
        return switch (method) {
            case "hasAliveBroker" -> broker.metadata().brokers().find((int) args[0]) != null;
            case "getAliveBrokers" -> List.copyOf(broker.metadata().brokers());
            case "getAliveBrokerNode" -> node((int) args[0], args[1]);
            case "contains" -> (args[0] instanceof TopicPartition id ? partition(id) : broker.topic((String) args[0])).isPresent();
            case "numPartitions" -> broker.topic((String) args[0]).map(topic -> topic.partitions().size());
            case "getTopicId" -> broker.topicIds().getOrDefault((String) args[0], Uuid.ZERO_UUID);
            case "topicConfig" -> broker.topicConfig((String) args[0], false);
            case "getLeaderAndIsr" -> broker.partition((String) args[0], (int) args[1])
                .map(p -> new LeaderAndIsr(p.leaderId(), p.leaderEpoch(), p.isrNodes(), LeaderRecoveryState.RECOVERED, 0));
            case "getPartitionLeaderEndpoint" ->
                node(broker.partition((String) args[0], (int) args[1]).map(MetadataResponsePartition::leaderId).orElse(-1), args[2]);
            case "getPartitionReplicaEndpoints" -> {
                Map<Integer, Node> nodes = new HashMap<>();
                for (int id : partition((TopicPartition) args[0]).orElseThrow().replicaNodes()) {
                    node(id, args[1]).ifPresent(node -> nodes.put(id, node));
                }
                yield nodes;
            }
            default -> MISSING;
        };
    }

    private Object replicas(String method, Object[] args) throws Exception {
        return switch (method) {
            case "logManager" -> (StandIn) this::replicas;
            case "liveLogDirs" -> List.of(); // The harness would look for the files of Kafka's log cleaner in them.
            case "getLog", "localLog" -> log((TopicPartition) args[0]);
            case "onlinePartition" -> onlinePartition((TopicPartition) args[0]);
            default -> MISSING;
        };
    }

    private Optional<Object> onlinePartition(TopicPartition id) throws Exception {
        MetadataResponsePartition state = replica(id).orElse(null);
        if (state == null || !broker.running()) {
            return Optional.empty();
        }
        boolean leads = state.leaderId() == broker.id;
        return Optional.of(StandIn.instance(Partition.class, (method, args) -> switch (method) {
            case "isLeader" -> leads;
            case "leaderLogIfLocal" -> leads ? log(id) : Optional.empty();
            case "leaderIdIfLocal" -> leads ? Optional.of(broker.id) : Optional.empty();
            case "leaderReplicaIdOpt" -> Optional.of(state.leaderId());
            case "getLeaderEpoch" -> state.leaderEpoch();
            default -> MISSING;
        }));
    }

    private Optional<Object> log(TopicPartition id) throws Exception {
        if (replica(id).isEmpty()) {
            return Optional.empty();
        }
        return Optional.of(StandIn.instance(Class.forName(Release.current().log), (method, args) -> switch (method) {
            case "logStartOffset" -> broker.offset(id, ListOffsetsRequest.EARLIEST_TIMESTAMP);
            case "logEndOffset" -> broker.offset(id, ListOffsetsRequest.LATEST_TIMESTAMP);
            case "config" -> new LogConfig(broker.topicConfig(id.topic(), true));
            case "dir" -> {
                Cluster.await("the directory of " + id, () -> directory(id).isPresent());
                yield directory(id).orElseThrow().getAbsoluteFile();
            }
            default -> MISSING;
        }));
    }

    private Optional<File> directory(TopicPartition id) {
        return broker.settings.logDirs.stream().map(parent -> new File(parent, id.toString())).filter(File::exists).findFirst();
    }

    private Optional<MetadataResponsePartition> partition(TopicPartition id) throws IOException {
        return broker.partition(id.topic(), id.partition());
    }

    private Optional<MetadataResponsePartition> replica(TopicPartition id) throws IOException {
        return partition(id).filter(partition -> partition.replicaNodes().contains(broker.id));
    }

    private Optional<Node> node(int id, Object listener) throws IOException {
        return Optional.ofNullable(broker.metadata().brokers().find(id)).map(live ->
            new Node(id, live.host(), broker.cluster.broker(id).settings.ports.get(((ListenerName) listener).value()), live.rack()));
    }
}
