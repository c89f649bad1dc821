import java.io.*;
import java.lang.reflect.InvocationTargetException;
import java.nio.file.*;
import java.util.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.utils.Utils;
import org.apache.kafka.common.utils.internals.Exit;

/**
 * Runs Kafka's tools and the admin requests of Cruise Control for each BOOTSTRAP FILE, which follow the returned topic and
 * the prefix of the other topics. One JVM runs them all, because a start costs more than a tool.
 */
public class Tools {
    static final String GUEST = "1999999999";
    static String returned, prefix, bootstrap, file;

    /** An Error, which the tools do not catch. */
    static class Exited extends Error {}

    public static void main(String[] args) throws Exception {
        returned = args[0];
        prefix = args[1];
        for (int i = 2; i < args.length; i += 2) {
            bootstrap = args[i];
            file = args[i + 1];
            runTools();
            Properties props = Utils.loadProps(file);
            props.put("bootstrap.servers", bootstrap);
            for (int n = 0; n < 6; n++) {
                try (Admin admin = Admin.create(props)) {
                    actAsCruiseControl(admin, prefix + "java-" + i + "-" + n);
                }
            }
            System.out.println("all requests have worked at " + bootstrap);
        }
        System.exit(0);
    }

    static void runTools() throws Exception {
        Path plan = Files.writeString(Path.of(file + ".json"),
            "{\"version\":1,\"partitions\":[{\"topic\":\"" + prefix + "moved\",\"partition\":0,\"replicas\":[1]}]}");
        tool("TopicCommand", "--describe", "Leader: " + GUEST);
        tool("ConfigCommand", "--describe --entity-type brokers", GUEST);
        tool("LogDirsCommand", "--describe", GUEST);
        tool("BrokerApiVersionsCommand", "", "id: " + GUEST);
        tool("consumer.group.ConsumerGroupCommand", "--list", "lagging");
        tool("consumer.group.ConsumerGroupCommand", "--describe --all-groups", returned + " 0 5 50 45");
        tool("GetOffsetShell", "", returned + ":0:50");
        tool("GroupsCommand", "--list", "lagging");
        tool("TransactionsCommand", "list", "TransactionalId");
        tool("AclCommand", "--list", "");
        tool("FeatureCommand", "describe", "metadata.version");
        tool("MetadataQuorumCommand", "describe --status", "LeaderId");
        tool("reassign.ReassignPartitionsCommand", "--execute --throttle 1000000 --reassignment-json-file " + plan, "Successfully");
        tool("reassign.ReassignPartitionsCommand", "--verify --reassignment-json-file " + plan, "Clearing topic-level throttles");
    }

    /** Requires the exit code 0, and a text in the output. */
    static void tool(String name, String flags, String wanted) throws Exception {
        String[] args = ("--bootstrap-server " + bootstrap + " --command-config " + file + " " + flags).split(" ");
        List<Integer> codes = new ArrayList<>();
        Exit.setExitProcedure((code, message) -> {
            codes.add(code);
            throw new Exited();
        });
        PrintStream console = System.out;
        ByteArrayOutputStream out = new ByteArrayOutputStream();
        System.setOut(new PrintStream(out));
        try {
            Class.forName("org.apache.kafka.tools." + name).getMethod("main", String[].class).invoke(null, (Object) args);
        } catch (InvocationTargetException e) {
            if (!(e.getCause() instanceof Exited)) throw e;
        } finally {
            System.setOut(console);
        }
        String said = out.toString().replaceAll("\\s+", " ");
        if (!codes.isEmpty() && codes.getFirst() != 0 || !said.contains(wanted) || said.contains("ERROR") || said.contains("Error")) {
            throw new AssertionError(name + " " + flags + " at " + bootstrap + " exits with " + codes + ":\n" + out);
        }
    }

    /** Its monitor and its detectors read all topics and brokers, and its executor moves one of Kafka's own partitions. */
    static void actAsCruiseControl(Admin admin, String created) throws Exception {
        Set<String> topics = admin.listTopics(new ListTopicsOptions().listInternal(true)).names().get();
        admin.describeTopics(topics).allTopicNames().get();
        List<Integer> brokers = admin.describeCluster().nodes().get().stream().map(Node::id).toList();
        admin.describeLogDirs(brokers).allDescriptions().get();
        admin.describeConfigs(topics.stream().map(t -> new ConfigResource(ConfigResource.Type.TOPIC, t)).toList()).all().get();
        admin.describeConfigs(List.of(new ConfigResource(ConfigResource.Type.BROKER, ""))).all().get();
        admin.createTopics(List.of(new NewTopic(created, 2, (short) 1))).all().get();
        admin.createPartitions(Map.of(created, NewPartitions.increaseTo(3))).all().get();

        TopicPartition moved = new TopicPartition(prefix + "moved", 0);
        admin.listPartitionReassignments().reassignments().get();
        admin.describeReplicaLogDirs(List.of(new TopicPartitionReplica(moved.topic(), 0, 1))).all().get();
        admin.alterPartitionReassignments(Map.of(moved, Optional.of(new NewPartitionReassignment(List.of(1))))).all().get();
        admin.electLeaders(ElectionType.PREFERRED, Set.of(moved)).partitions().get();
        var unthrottle = new AlterConfigOp(new ConfigEntry("leader.replication.throttled.rate", null), AlterConfigOp.OpType.DELETE);
        for (int id : brokers) {
            ConfigResource broker = new ConfigResource(ConfigResource.Type.BROKER, String.valueOf(id));
            admin.describeConfigs(List.of(broker)).all().get();
            admin.incrementalAlterConfigs(Map.of(broker, List.of(unthrottle))).all().get();
        }
    }
}
