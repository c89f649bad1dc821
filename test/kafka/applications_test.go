//go:build kafka

package kafka_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/must"
)

// TestApplicationsKeepTheirSettings uses Kafka's tools and Java clients on a standby, before and after its failover.
func TestApplicationsKeepTheirSettings(t *testing.T) {
	ctx := testContext(t, 8*time.Minute)
	kafka := cluster.Start(t, cluster.Options{Props: map[string]string{"delegation.token.secret.key": "for-this-test", "broker.session.timeout.ms": "60000"}})
	from := client(t, kafka.Bootstrap())
	createTopic(ctx, t, from, "orders", 4, 1, "max.decompressed.message.bytes", "500000")
	kafka.SetFetchQuota("user", "billing", 12345)
	kafkaConfigs(t, kafka.Bootstrap(), "--alter --client slow --add-config producer_byte_rate=10000,controller_mutation_rate=5")
	joinShareAndStreamsGroups(t, from)
	n := startStandby(t, kafka.Bootstrap(), "--set", "offsets.topic.num.partitions=1", "--set", "mirror.scram.sync.ms=3600000",
		"--set", "mirror.check.accept=passwords-unchecked") // Kafka's listener has no SCRAM
	n.awaitSyncNote("quotas", "2 client quotas copied")
	_, check, _ := n.tidemark("mirror", "check", "standby")
	mustSay(t, "mirror check", strings.Join(strings.Fields(check), " "), `not enforced here: \S*controller_mutation_rate`, "enables delegation tokens")
	addUserAndCheck(t, n, kafka.Bootstrap(), "FAIL users")
	addUserAndCheck(t, n, n.kafka, "ACCEPTED users")
	want, got := topicConfigValues(t, from), topicConfigValues(t, client(t, n.kafka))
	for name, value := range want {
		if here, ok := got[name]; !ok || here != value {
			t.Errorf("topic config %s is %q, and %q in Kafka", name, here, value)
		}
	}
	n.failover()
	kafka.KillAll()

	t.Run("quotas", func(t *testing.T) {
		setScramUser(t, client(t, n.kafka))
		mustSay(t, "users", kafkaConfigs(t, n.kafka, "--describe --entity-type users"), `'billing' are consumer_byte_rate=12345`, `'alice' are SCRAM-SHA-256`)
		createTopic(ctx, t, client(t, n.kafka), "bulk", 1, 1)
		out := tool(ctx, t, "org.apache.kafka.tools.ProducerPerformance", strings.Fields(
			"--topic bulk --num-records 1 --record-size 120000 --throughput -1 --print-metrics --command-property client.id=slow bootstrap.servers="+n.kafka)...)
		mustSay(t, "the producer", out, `produce-throttle-time-max\S*\s+: 20\d\d\.`)
	})
	t.Run("tools", func(t *testing.T) {
		kafkaConfigs(t, n.kafka, "--alter --broker 1 --add-config log.retention.ms=999999999,log.cleaner.threads=2,max.connections.per.ip=500")
		kafkaConfigs(t, n.kafka, "--alter --broker-logger 1 --add-config root=DEBUG")
		kafkaConfigs(t, n.kafka, "--alter --group readers --add-config consumer.heartbeat.interval.ms=200")
		mustSay(t, "broker", kafkaConfigs(t, n.kafka, "--describe --broker 1"), `DYNAMIC_BROKER_CONFIG:log.cleaner.threads=2`)
		mustSay(t, "groups", kafkaConfigs(t, n.kafka, "--describe --entity-type groups"), `(?s)readers.*DYNAMIC_GROUP_CONFIG:consumer.heartbeat.interval.ms=200`)
		plan := filepath.Join(t.TempDir(), "rollback.json")
		if err := os.WriteFile(plan, fmt.Appendf(nil, `{"version":1,"partitions":[{"topic":"orders","partition":0,"replicas":[1],"log_dirs":[%q]}]}`, n.dir), 0o600); err != nil {
			t.Fatal(err)
		}
		tool(ctx, t, "org.apache.kafka.tools.reassign.ReassignPartitionsCommand", "--bootstrap-server", n.kafka, "--execute", "--reassignment-json-file", plan)
	})
	n.stop()
	mustSay(t, "the log", n.LogEnd(1<<20), "level=DEBUG")
}

func kafkaConfigs(t *testing.T, bootstrap, args string) string {
	t.Helper()
	return tool(t.Context(), t, "org.apache.kafka.tools.ConfigCommand", strings.Fields("--bootstrap-server "+bootstrap+" "+args)...)
}

func setScramUser(t *testing.T, cl *kgo.Client) {
	user := kadm.UpsertSCRAM{User: "alice", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "secret"}
	if altered, err := kadm.NewClient(cl).AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{user}); err != nil || !altered.Ok() {
		t.Fatal(altered, err)
	}
}

// topicConfigValues asks with an empty list of names, which means all.
func topicConfigValues(t *testing.T, cl *kgo.Client) map[string]string {
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "orders", ConfigNames: []string{}}}
	resp, err := req.RequestWith(t.Context(), cl)
	if err != nil || len(resp.Resources[0].Configs) == 0 {
		t.Fatal(resp, err)
	}
	values := map[string]string{}
	for _, c := range resp.Resources[0].Configs {
		if c.Value != nil {
			values[c.Name] = *c.Value
		}
	}
	return values
}

// joinShareAndStreamsGroups creates the share group "queue" and the streams group "counter".
func joinShareAndStreamsGroups(t *testing.T, cl *kgo.Client) {
	const member = "AAAAAAAAAAAAAAAAAAAAAg"
	share := kmsg.NewPtrShareGroupHeartbeatRequest()
	share.GroupID, share.MemberID, share.SubscribedTopicNames = "queue", member, []string{"absent"}
	streams := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	streams.Group, streams.MemberID, streams.RebalanceTimeoutMillis, streams.ProcessID = "counter", member, 60000, kmsg.StringPtr("p")
	streams.ActiveTasks, streams.StandbyTasks, streams.WarmupTasks = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
	streams.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{
		Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{SubtopologyID: "0", SourceTopics: []string{"orders"}}}}
	eventually(t, time.Minute, "the groups exist", func() error {
		a, err := share.RequestWith(t.Context(), cl)
		if err != nil {
			return err
		}
		b, err := streams.RequestWith(t.Context(), cl.SeedBrokers()[0])
		if err != nil {
			return err
		}
		return errors.Join(kerr.ErrorForCode(a.ErrorCode), kerr.ErrorForCode(b.ErrorCode))
	})
}

// TestJavaGroupMigrates upgrades a live classic group, adds a classic member, restarts the node and downgrades the group.
func TestJavaGroupMigrates(t *testing.T) {
	ctx := testContext(t, 4*time.Minute)
	n := startNode(t, "serve", "--set", "offsets.topic.num.partitions=1", "--set", "group.consumer.heartbeat.interval.ms=200", "--set", "group.initial.rebalance.delay.ms=0")
	cl := client(t, n.kafka, partitioned())
	createTopic(ctx, t, cl, "orders", 4, 1)
	classic := []string{"group.protocol=classic", "heartbeat.interval.ms=200"}
	var members []*javaMember
	join := func(properties ...string) {
		members = append(members, startJavaMember(ctx, t, n.kafka, "readers", "orders", properties...))
	}
	produced := 0
	readOnce := func(step string) {
		produceValues(ctx, t, cl, "orders", 4, produced, produced+40)
		produced += 40
		if twice := awaitRead(t, step, members, produced); len(twice) > 0 {
			t.Fatalf("%s: read twice: %v", step, twice)
		}
	}
	join(classic...)
	readOnce("classic")
	join()
	awaitMembers(ctx, t, cl, "readers", 2, 2)
	readOnce("upgraded")
	join(append(classic, "group.instance.id=static", "partition.assignment.strategy=org.apache.kafka.clients.consumer.CooperativeStickyAssignor")...)
	awaitMembers(ctx, t, cl, "readers", 1, 1, 2)
	n.stop()
	n.start()
	n.waitReady()
	readOnce("mixed, after a restart")
	members[1].end(t)
	eventually(t, time.Minute, "the group is classic", func() error {
		d, err := kadm.NewClient(cl).DescribeGroups(ctx, "readers")
		if g := d["readers"]; err != nil || g.State != "Stable" || len(g.Members) != 2 {
			return fmt.Errorf("%+v: %w", g, err)
		}
		return nil
	})
	readOnce("downgraded")
	dump := tool(ctx, t, "org.apache.kafka.tools.DumpLogSegments", "--offsets-decoder", "--files", filepath.Join(n.dir, "__consumer_offsets-0", "00000000000000000000.log"))
	mustSay(t, "Kafka's decoder", dump, `"classicMemberMetadata":\{"sessionTimeoutMs":45000,"supportedProtocols":\[\{"name":"range"`)
}

func TestKafkaJSCreatesATopicWithDefaults(t *testing.T) {
	const script = `const admin = new (require(process.argv[1]).Kafka)({brokers: [process.argv[2]]}).admin();
admin.connect().then(() => admin.createTopics({topics: [{topic: 'x'}]})).then(console.log).then(admin.disconnect)`
	n := startNode(t, "serve")
	module := filepath.Join(filepath.Dir(cluster.Libs(t)), "js", "node_modules", "kafkajs")
	mustSay(t, "kafkajs", strings.Join(runReader(t.Context(), t, "node", "-e", script, module, n.kafka), " "), `^true$`)
}

// addUserAndCheck requires the check to notice a new user without a periodic sync.
func addUserAndCheck(t *testing.T, n *node, bootstrap, item string) {
	user := []kadm.UpsertSCRAM{{User: "billing", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "secret"}}
	_, err := kadm.NewClient(client(t, bootstrap)).AlterUserSCRAMs(t.Context(), nil, user)
	must.NoError(t, err)
	eventually(t, time.Minute, item, func() error {
		_, check, _ := n.tidemark("mirror", "check", "standby")
		if !strings.Contains(strings.Join(strings.Fields(check), " "), item) {
			return errors.New(check)
		}
		return nil
	})
}
