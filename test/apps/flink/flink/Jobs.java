import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.lang.reflect.Field;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.flink.api.common.JobID;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.functions.MapFunction;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.sink.TransactionNamingStrategy;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.connector.kafka.source.enumerator.initializer.OffsetsInitializer;
import org.apache.flink.core.execution.SavepointFormatType;
import org.apache.flink.runtime.jobgraph.JobGraph;
import org.apache.flink.runtime.jobgraph.SavepointRestoreSettings;
import org.apache.flink.runtime.minicluster.MiniCluster;
import org.apache.flink.runtime.minicluster.MiniClusterConfiguration;
import org.apache.flink.runtime.state.FunctionInitializationContext;
import org.apache.flink.runtime.state.FunctionSnapshotContext;
import org.apache.flink.runtime.taskexecutor.TaskExecutor;
import org.apache.flink.streaming.api.checkpoint.CheckpointedFunction;
import org.apache.flink.streaming.api.datastream.DataStream;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.streaming.api.functions.sink.v2.DiscardingSink;
import org.apache.kafka.common.TopicPartition;

/**
 * Runs jobs that copy NAME-in to NAME-out with exactly-once delivery. Each line of standard input is a
 * command, a job's name and KEY=VALUE options, and gets one line of response. Checkpoints happen only on request.
 * The command "failures" takes no job, and counts the TaskManagers that have failed.
 */
public class Jobs {
    private static final int PARALLELISM = 2;
    private static final Map<String, Hold> HOLDS = new ConcurrentHashMap<>();

    private final Map<String, JobID> jobs = new HashMap<>();
    private final AtomicInteger failedTaskManagers = new AtomicInteger();
    private final MiniCluster cluster;
    private final String directory;

    /** A checkpoint that the sink has passed, and that cannot complete until it is released. */
    private static class Hold {
        final CountDownLatch reached = new CountDownLatch(1), released = new CountDownLatch(1);
        CompletableFuture<String> path;
    }

    /** The operator that holds it, on a branch of its own. */
    private static class Gate implements MapFunction<String, String>, CheckpointedFunction {
        private final String job;

        Gate(String job) {
            this.job = job;
        }

        @Override
        public String map(String value) {
            return value;
        }

        @Override
        public void snapshotState(FunctionSnapshotContext context) throws InterruptedException {
            Hold hold = HOLDS.get(job);
            if (hold != null) {
                hold.reached.countDown();
                hold.released.await();
            }
        }

        @Override
        public void initializeState(FunctionInitializationContext context) {}
    }

    private Jobs(String directory) throws Exception {
        this.directory = "file://" + directory;
        Configuration config = Configuration.fromMap(Map.of(
                "rest.bind-port", "0", "rest.bind-address", "127.0.0.1", "rest.address", "127.0.0.1", "jobmanager.bind-host", "127.0.0.1",
                "taskmanager.bind-host", "127.0.0.1", "io.tmp.dirs", directory, "taskmanager.memory.network.min", "128m", "taskmanager.memory.network.max", "128m"));
        cluster = new MiniCluster(new MiniClusterConfiguration.Builder().setConfiguration(config).setNumSlotsPerTaskManager(32).build());
        cluster.start();
        Thread.ofPlatform().daemon().start(this::replaceTaskManagers);
    }

    /** Starts another TaskManager whenever one has failed, as Kubernetes and YARN do. A MiniCluster does not. */
    private void replaceTaskManagers() {
        try {
            Field field = MiniCluster.class.getDeclaredField("taskManagers"); // no method shows that one has ended
            field.setAccessible(true);
            List<?> started = (List<?>) field.get(cluster);
            while (true) {
                ((TaskExecutor) started.getLast()).getTerminationFuture().exceptionally(failure -> null).get();
                failedTaskManagers.incrementAndGet();
                cluster.startTaskManager();
            }
        } catch (Exception e) {
            e.printStackTrace();
            Runtime.getRuntime().halt(1);
        }
    }

    public static void main(String[] args) throws Exception {
        try {
            Jobs jobs = new Jobs(args[0]);
            BufferedReader in = new BufferedReader(new InputStreamReader(System.in));
            for (String line; (line = in.readLine()) != null; ) {
                System.out.println(jobs.run(line.split(" ")));
            }
        } catch (Throwable e) {
            e.printStackTrace();
        }
        Runtime.getRuntime().halt(1);
    }

    private String run(String[] words) throws Exception {
        if (words[0].equals("failures")) {
            return failedTaskManagers.toString();
        }
        String name = words[1];
        JobID job = jobs.get(name);
        switch (words[0]) {
            case "start":
                Map<String, String> options = new HashMap<>();
                for (int i = 2; i < words.length; i++) {
                    options.put(words[i].split("=", 2)[0], words[i].split("=", 2)[1]);
                }
                jobs.put(name, cluster.submitJob(graph(name, options)).get().getJobID());
                return "started";
            case "checkpoint":
                return onceRunning(() -> cluster.triggerCheckpoint(job).get());
            case "hold":
                Hold hold = new Hold();
                HOLDS.put(name, hold);
                hold.path = cluster.triggerCheckpoint(job);
                hold.reached.await();
                return "held";
            case "release":
                Hold held = HOLDS.remove(name);
                held.released.countDown();
                return held.path.get();
            case "stop":
                return onceRunning(() -> cluster.stopWithSavepoint(job, directory, false, SavepointFormatType.CANONICAL).get());
            default:
                throw new IllegalArgumentException("unknown command " + words[0]);
        }
    }

    /** Repeats a request that fails while the job is starting or restarting. The test's timeout ends it. */
    private static String onceRunning(Callable<String> request) throws Exception {
        while (true) {
            try {
                return request.call();
            } catch (ExecutionException e) {
                Thread.sleep(200);
            }
        }
    }

    private JobGraph graph(String name, Map<String, String> options) throws Exception {
        StreamExecutionEnvironment env = new StreamExecutionEnvironment(Configuration.fromMap(Map.of(
                "execution.checkpointing.dir", directory, "execution.checkpointing.num-retained", "10",
                "execution.checkpointing.externalized-checkpoint-retention", "RETAIN_ON_CANCELLATION",
                "execution.checkpointing.tolerable-failed-checkpoints", "1000",
                "restart-strategy.type", "fixed-delay", "restart-strategy.fixed-delay.attempts", "1000", "restart-strategy.fixed-delay.delay", "500ms")));
        env.setParallelism(PARALLELISM);
        env.enableCheckpointing(Long.MAX_VALUE / 4); // the first one comes after a random part of the interval
        env.getCheckpointConfig().setMinPauseBetweenCheckpoints(0);
        String bootstrap = options.get("bootstrap");
        KafkaSource<String> source = KafkaSource.<String>builder().setBootstrapServers(bootstrap).setTopics(name + "-in").setGroupId(name)
                .setStartingOffsets(startingOffsets(options.get("offsets"))).setValueOnlyDeserializer(new SimpleStringSchema()).build();
        KafkaSink<String> sink = KafkaSink.<String>builder().setBootstrapServers(bootstrap)
                .setRecordSerializer(KafkaRecordSerializationSchema.<String>builder().setTopic(name + "-out")
                        .setKeySerializationSchema(new SimpleStringSchema()).setValueSerializationSchema(new SimpleStringSchema()).build())
                .setDeliveryGuarantee(DeliveryGuarantee.EXACTLY_ONCE).setTransactionalIdPrefix(name)
                .setTransactionNamingStrategy(TransactionNamingStrategy.valueOf(options.getOrDefault("naming", "INCREMENTING")))
                .setProperty("transaction.timeout.ms", Long.toString(Duration.ofMinutes(15).toMillis())).build();
        DataStream<String> records = env.fromSource(source, WatermarkStrategy.noWatermarks(), "source").uid(options.getOrDefault("source", "source"));
        records.sinkTo(sink).uid(options.getOrDefault("sink", "sink"));
        records.rebalance().map(new Gate(name)).uid("gate").setParallelism(1).sinkTo(new DiscardingSink<>()).setParallelism(1);
        JobGraph graph = env.getStreamGraph().getJobGraph();
        if (options.containsKey("from")) {
            boolean allowNonRestoredState = options.containsKey("source") || options.containsKey("sink");
            graph.setSavepointRestoreSettings(SavepointRestoreSettings.forPath(options.get("from"), allowNonRestoredState));
        }
        return graph;
    }

    private static OffsetsInitializer startingOffsets(String json) throws Exception {
        if (json == null) {
            return OffsetsInitializer.earliest();
        }
        Map<TopicPartition, Long> offsets = new HashMap<>();
        new ObjectMapper().readTree(json).fields().forEachRemaining(topic -> topic.getValue().fields().forEachRemaining(
                partition -> offsets.put(new TopicPartition(topic.getKey(), Integer.parseInt(partition.getKey())), partition.getValue().asLong())));
        return OffsetsInitializer.offsets(offsets);
    }
}
