package e2e

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/test/fixture/harness"
)

// alterConfig deletes the config if value is empty.
func alterConfig(t *testing.T, cl *kgo.Client, kind kmsg.ConfigResourceType, resource, name, value string, want error) {
	t.Helper()
	change := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: name, Value: &value}
	if value == "" {
		change.Op, change.Value = kmsg.IncrementalAlterConfigOpDelete, nil
	}
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kind, ResourceName: resource, Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{change}}}
	resp, err := req.RequestWith(harness.Context(t), cl)
	if err == nil {
		err = kerr.ErrorForCode(resp.Resources[0].ErrorCode)
	}
	if !errors.Is(err, want) {
		t.Fatalf("%s=%s: %v, want %v", name, value, err, want)
	}
}

func TestDynamicBrokerConfigsTakeEffect(t *testing.T) {
	t.Parallel()
	b := harness.StartBroker(t, harness.WithSetting("log.cleaner.threads", "0"))
	b.CreateTopic(t, "t", 1, nil)
	set := func(broker, name, value string, want error) {
		t.Helper()
		alterConfig(t, b.Client(t), kmsg.ConfigResourceTypeBroker, broker, name, value, want)
	}
	produce := func(codec kgo.CompressionCodec, want error) {
		t.Helper()
		record := &kgo.Record{Topic: "t", Key: []byte("k"), Value: make([]byte, 5000)}
		if err := b.Client(t, kgo.ProducerBatchCompression(codec)).ProduceSync(harness.Context(t), record).FirstErr(); !errors.Is(err, want) {
			t.Fatalf("produce: %v, want %v", err, want)
		}
	}
	set("", "log.segment.bytes", "6000", nil)
	set("", "message.max.bytes", "1000", nil)
	produce(kgo.NoCompression(), kerr.MessageTooLarge)
	b = b.Restart(t)
	produce(kgo.NoCompression(), kerr.MessageTooLarge)
	set("1", "message.max.bytes", "9000", nil)
	for range 4 {
		produce(kgo.NoCompression(), nil)
	}
	set("", "log.cleanup.policy", "compact", nil)
	set("", "log.cleaner.threads", "2", nil)
	harness.Eventually(t, "the topic is compacted", func() bool { return len(b.LogBytes(t, "t", 0)) < 20_000 })
	set("1", "message.max.bytes", "", nil)
	produce(kgo.NoCompression(), kerr.MessageTooLarge)
	produce(kgo.Lz4Compression(), nil)
	alterConfig(t, b.Client(t), kmsg.ConfigResourceTypeTopic, "t", "max.decompressed.message.bytes", "4000", nil)
	produce(kgo.Lz4Compression(), kerr.InvalidRecord)

	set("", "min.insync.replicas", "2", nil)
	harness.Eventually(t, "the minimum applies", func() bool { return b.RecordOf("t", 0).MinISR == 2 })
	set("1", "min.insync.replicas", "2", kerr.InvalidConfig)
	for _, name := range []string{"log.retention.hours", "ssl.keystore.location", "queued.max.requests", "compression.type"} {
		set("1", name, "2", kerr.InvalidRequest)
	}
	set("", "max.connections.per.ip", "1", nil)
	if err := b.Client(t).Ping(harness.Context(t)); err == nil {
		t.Error("a connection over the limit was accepted")
	}
}

func TestGroupConfigsTakeEffect(t *testing.T) {
	t.Parallel()
	cl := harness.StartBroker(t).Client(t)
	alterConfig(t, cl, kmsg.ConfigResourceTypeGroupConfig, "g", "consumer.session.timeout.ms", "300", kerr.InvalidConfig)
	alterConfig(t, cl, kmsg.ConfigResourceTypeGroupConfig, "g", "consumer.heartbeat.interval.ms", "123", nil)
	alterConfig(t, cl, kmsg.ConfigResourceTypeGroupConfig, "g", "consumer.session.timeout.ms", "300", nil)
	for _, group := range []string{"other", "g"} {
		req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		req.Group, req.MemberID, req.RebalanceTimeoutMillis = group, "m", 1000
		req.SubscribedTopicNames, req.Topics = []string{"t"}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		harness.Eventually(t, "the member gets its group's interval", func() bool {
			resp, err := req.RequestWith(harness.Context(t), cl)
			return err == nil && resp.ErrorCode == 0 && (resp.HeartbeatIntervalMillis == 123) == (group == "g")
		})
	}
	harness.Eventually(t, "only the short session expires", func() bool {
		groups, err := kadm.NewClient(cl).ListGroups(harness.Context(t))
		return err == nil && groups["g"].State == "Empty" && groups["other"].State == "Stable"
	})
}

func TestAlterReplicaLogDirs(t *testing.T) {
	t.Parallel()
	first, second := t.TempDir(), t.TempDir()
	b := harness.StartBroker(t, harness.WithSetting("log.dirs", first+","+second))
	b.CreateTopic(t, "t", 1, nil)
	for dir, want := range map[string]error{first: nil, second: kerr.PolicyViolation, "elsewhere": kerr.LogDirNotFound} {
		out, err := b.Admin(t).AlterBrokerReplicaLogDirs(harness.Context(t), 1, kadm.AlterReplicaLogDirsReq{dir: {"t": {0: {}}}})
		if got, ok := out["t"][0]; err != nil || !ok || !errors.Is(got.Err, want) {
			t.Errorf("%s: %+v, %v; want %v", dir, out, err, want)
		}
	}
}
