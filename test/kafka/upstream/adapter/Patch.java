package adapter;

import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import javassist.CannotCompileException;
import javassist.ClassPool;
import javassist.CtClass;
import javassist.CtField;
import javassist.CtMethod;
import javassist.Modifier;
import javassist.NotFoundException;
import javassist.expr.ExprEditor;
import javassist.expr.MethodCall;

/**
 * Writes changed copies of Kafka's broker and harness classes, which go first on the tests' class path. They call {@link Hooks}
 * instead of running a broker. No assertion of a test is changed.
 */
public final class Patch {
    private static final String KAFKA = "org.apache.kafka.";
    private static final String TEST_KIT = KAFKA + "common.test.KafkaClusterTestKit";
    private final ClassPool pool = ClassPool.getDefault();
    private final Set<CtClass> changed = new HashSet<>();

    /** Takes the release, the directory with the jars of all releases, and the output directory. */
    public static void main(String[] args) throws Exception {
        Patch patch = new Patch();
        Release release = new Release(args[0]);
        patch.pool.importPackage("adapter");
        patch.clients();
        if (args[0].equals("3.9")) {
            patch.streamsHarness();
        } else {
            patch.servers(release);
            patch.scalaHarness();
            patch.testKit(release);
        }
        if (release.latest) {
            patch.latestHarness();
            patch.shareConsumerTest(args[1] + "/4.0/libs/*");
        }
        for (CtClass type : patch.changed) {
            type.writeFile(args[2]);
        }
        Path services = Files.createDirectories(Path.of(args[2], "META-INF/services"));
        Files.writeString(services.resolve("org.junit.jupiter.api.extension.Extension"), Invocations.class.getName());
    }

    private void clients() throws Exception {
        prepend(KAFKA + "common.requests.ResponseHeader", "parse", "Hooks.reachedBroker();");
        prepend(KAFKA + "common.requests.AbstractRequest", "toSend", "Hooks.clientSends(data());");
        // SASL providers are global to the JVM, and the control has to register the servers of its own class loader.
        replace(KAFKA + "common.security.plain.internals.PlainSaslServerProvider", "initialize", "{}");
        replace(KAFKA + "common.security.scram.internals.ScramSaslServerProvider", "initialize", "{}");
    }

    private void servers(Release release) throws Exception {
        redirect("kafka.server.BrokerServer", "kafka.server.ControllerServer", "kafka.network.SocketServer", "kafka.server.KafkaApis",
            "kafka.server.ReplicaManager", "kafka.cluster.Partition", release.metadataCache, release.logManager, release.log);
        if (!release.latest) {
            redirect("kafka.server.BrokerLifecycleManager");
        }
        edit("kafka.server.BrokerServer").getDeclaredConstructors()[0].setBody("standIn = Hooks.newBroker($1);");
        edit("kafka.server.ControllerServer").getDeclaredConstructors()[0].setBody("standIn = Hooks.newController($1, $3.records());");
        prepend(KAFKA + "metadata.storage.Formatter", "setScramArguments", "Hooks.initialUsers($1);");
    }

    private void scalaHarness() throws Exception {
        String harness = "kafka.integration.KafkaServerTestHarness";
        prepend(harness, "createBrokers", "Hooks.expectBrokers(configs().length());");
        prepend(harness, "tearDown", "Hooks.tearDown();");
        replace(harness, "waitForUserScramCredentialToAppearOnAllBrokers", "Hooks.awaitMetadata();");
        replace("kafka.utils.TestUtils$", "ensureConsistentKRaftMetadata", "Hooks.awaitMetadata();");
        // The checks for leaked threads would blame a test for the adapter's threads, and for those of an earlier failure.
        replace("kafka.server.QuorumTestHarness$", "verifyNoUnexpectedThreads", "{}");
        replace(KAFKA + "common.test.junit.ClusterTestExtensions", "beforeEach", "{}");
        replace(KAFKA + "common.test.junit.ClusterTestExtensions", "afterEach", "{}");
    }

    private void testKit(Release release) throws Exception {
        replace(TEST_KIT, "format", "{}");
        replace(TEST_KIT, "waitForAllThreads", "{}");
        prepend(TEST_KIT, "close", "Hooks.tearDown();");
        // The adapter builds the same cluster for isolated and combined controllers, so such a test would count twice.
        for (CtMethod method : methods(KAFKA + "common.test.api.ClusterConfig", "clusterTypes")) {
            method.insertAfter("if ($_.size() > 1) $_ = java.util.Collections.singleton(" + KAFKA + "common.test.api.Type.KRAFT);");
        }
        replaceCalls(KAFKA + "common.test.junit.ClusterTestExtensions", "types",
            "$_ = $proceed(); if ($_.length > 1) $_ = new %1$s[] {%1$s.KRAFT};".formatted(KAFKA + "common.test.api.Type"));
        if (!release.latest) {
            // In 4.0, the extension claims every parameterized test, which newer versions of JUnit reject.
            replace(KAFKA + "common.test.junit.ClusterTestExtensions", "supportsTestTemplate",
                "return Discovery.hasClusterAnnotation($1.getRequiredTestMethod());");
            // Its wait for metadata is a loop over the controllers.
            replaceCalls(KAFKA + "common.test.ClusterInstance", "controllers", "Hooks.awaitMetadata(); $_ = new java.util.HashMap();");
        }
    }

    private void latestHarness() throws Exception {
        replace(KAFKA + "common.test.ClusterInstance", "ensureConsistentMetadata", "Hooks.awaitMetadata();");
        // Both brokers serve released API versions only.
        replace("kafka.server.GroupCoordinatorBaseRequestTest", "isUnstableApiEnabled", "return false;");
        // These tests expect a closed connection instead of a response.
        prepend("kafka.server.EdgeCaseRequestTest", "sendRequest", "Hooks.reachedBroker();");
        // This setup step turns off a feature that only Kafka has.
        prepend("kafka.api.PlaintextAdminIntegrationTest", "disableEligibleLeaderReplicas", "if (!Hooks.isControl()) return;");
        // Generating keys costs more than most tests, so certificates share one, and plaintext clusters get none.
        CtClass ssl = edit(KAFKA + "test.TestSslUtils");
        ssl.addField(CtField.make("static java.util.Map keys = new java.util.HashMap();", ssl));
        ssl.getDeclaredMethod("generateKeyPair").insertAfter("keys.put($1, $_);");
        prepend(ssl.getName(), "generateKeyPair", "if (keys.containsKey($1)) return (java.security.KeyPair) keys.get($1);");
        replaceCalls(TEST_KIT + "$Builder", "createSslConfig",
            "if (brokerSecurityProtocol.indexOf(\"SSL\") >= 0) $_ = $proceed(); else $_ = new java.util.HashMap();");
    }

    /** Only 4.0 publishes the share consumer's test, but its client speaks a preview of the protocol. It gets the client of 4.4. */
    private void shareConsumerTest(String jars) throws Exception {
        pool.appendClassPath(jars);
        CtClass test = edit("kafka.test.api.ShareConsumerTest");
        changed.addAll(List.of(test.getNestedClasses()));
        CtClass kit = edit(TEST_KIT);
        kit.addField(CtField.make("public boolean explicit;", kit));
        kit.addMethod(CtMethod.make(
            "public java.util.Properties clientProperties() { return Hooks.shareClient(bootstrapServers(), explicit); }", kit));
        // Kafka 4.4 allows fewer locks, and assigns partitions at a later heartbeat, which the test's single poll has to include.
        replaceCalls(test.getName(), "setConfigProp", """
            $0.setConfigProp("group.share.max.partition.max.record.locks", "10000");
            $0.setConfigProp("group.share.min.heartbeat.interval.ms", "500");
            $0.setConfigProp("group.share.heartbeat.interval.ms", "500");
            $_ = $proceed($$);""");
        for (CtMethod method : test.getDeclaredMethods()) {
            Set<String> called = new HashSet<>();
            method.instrument(new ExprEditor() {
                @Override
                public void edit(MethodCall call) {
                    called.add(call.getMethodName());
                }
            });
            if (called.contains("getAliveBrokerNodes")) { // The setup waits for the broker through a class that 4.4 lacks.
                method.setBody("return true;");
            } else if (method.getName().startsWith(called.contains("acknowledge") ? "test" : "testExplicit")) {
                // The old client inferred the acknowledgement mode from the calls.
                method.insertBefore("cluster.explicit = true;");
            }
        }
    }

    /** The harness of Streams 3.9 expects ZooKeeper, whose lifetime becomes that of the cluster. */
    private void streamsHarness() throws Exception {
        redirect("kafka.server.KafkaServer");
        CtClass zookeeper = pool.makeClass("kafka.zk.EmbeddedZookeeper");
        changed.add(zookeeper);
        zookeeper.addMethod(CtMethod.make("public int port() { return 0; }", zookeeper));
        zookeeper.addMethod(CtMethod.make("public void shutdown() { Hooks.closeCluster(); }", zookeeper));
        String utils = KAFKA + "streams.integration.utils.";
        replaceCalls(utils + "KafkaEmbedded", "createServer", "$_ = ($r) Hooks.startBroker($1, $type);");
        replace(utils + "KafkaEmbedded", "brokerList", "return Hooks.address(kafkaServer().config().brokerId());");
        prepend(utils + "EmbeddedKafkaCluster", "start", "Hooks.expectBrokers(brokers.length);");
        prepend(utils + "EmbeddedKafkaCluster", "stop", "Hooks.tearDown();");
        replace(utils + "EmbeddedKafkaCluster", "getLogConfig", "return Hooks.topicConfig($1);");
        replace(utils + "EmbeddedKafkaCluster", "getAllTopicsInCluster", "return Hooks.topics();");
        replace(utils + "IntegrationTestUtils", "waitUntilMetadataIsPropagated", "Hooks.awaitLeader($2, $3);");
    }

    /** Makes the public methods of the classes call the object's {@link StandIn}. */
    private void redirect(String... classes) throws Exception {
        for (String name : classes) {
            CtClass type = edit(name);
            type.addField(CtField.make("public StandIn standIn;", type));
            for (CtMethod method : type.getDeclaredMethods()) {
                int modifiers = method.getModifiers();
                if (Set.of("equals", "hashCode", "toString").contains(method.getName())) {
                    type.removeMethod(method);
                } else if (Modifier.isPublic(modifiers) && !Modifier.isStatic(modifiers) && !method.getName().contains("$default$")) {
                    method.setBody("return ($r) Hooks.call(standIn, \"%s\", \"%s\", $args, $type);"
                        .formatted(type.getSimpleName(), method.getName()));
                }
            }
        }
    }

    private void replace(String type, String name, String body) throws Exception {
        for (CtMethod method : methods(type, name)) {
            method.setBody(body);
        }
    }

    private void prepend(String type, String name, String statement) throws Exception {
        for (CtMethod method : methods(type, name)) {
            method.insertBefore(statement);
        }
    }

    private void replaceCalls(String caller, String name, String statement) throws Exception {
        edit(caller).instrument(new ExprEditor() {
            @Override
            public void edit(MethodCall call) throws CannotCompileException {
                if (call.getMethodName().equals(name)) {
                    call.replace(statement);
                }
            }
        });
    }

    private CtMethod[] methods(String type, String name) throws NotFoundException {
        CtMethod[] methods = edit(type).getDeclaredMethods(name);
        if (methods.length == 0) {
            throw new NotFoundException(type + "." + name);
        }
        return methods;
    }

    private CtClass edit(String name) throws NotFoundException {
        CtClass type = pool.get(name);
        changed.add(type);
        return type;
    }
}
