package e2e

import (
	"bytes"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/meta"
	"tidemark/internal/metastore"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/server"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

// awaitTopicSetting waits for a value in force, and for whether it is the topic's own.
func awaitTopicSetting(t *testing.T, b *harness.Broker, topic, key, value string, own bool) {
	t.Helper()
	adm := b.Admin(t)
	harness.Eventually(t, topic+" has "+key+"="+value, func() bool {
		described, err := adm.DescribeTopicConfigs(harness.Context(t), topic)
		if err != nil {
			return false
		}
		for _, c := range described[0].Configs {
			if c.Key == key {
				return c.MaybeValue() == value && own == (c.Source == kmsg.ConfigSourceDynamicTopicConfig)
			}
		}
		return false
	})
}

func setBrokerDefault(t *testing.T, b *harness.Broker, key, value string) {
	t.Helper()
	alterConfig(t, b.Client(t), kmsg.ConfigResourceTypeBroker, "", key, value, nil)
}

func TestInheritedSettingsOutliveTheSourceAndTheMirror(t *testing.T) {
	t.Parallel()
	source := harness.StartBroker(t, harness.WithSetting("log.retention.hours", "-1"),
		harness.WithSetting("message.max.bytes", "2097152"), harness.WithSetting("num.partitions", "3"),
		harness.WithSetting("default.replication.factor", "3"), harness.WithSetting("offset.metadata.max.bytes", "8192"),
		harness.WithSetting("transaction.max.timeout.ms", "3600000"))
	source.CreateTopic(t, "orders", 1, nil)
	produceAged(t, source, "orders")
	standby, ctx := startStandby(t, eagerRetention), harness.Context(t)
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{source.Addr}})
	awaitEnd(t, standby, "orders", 0, 100)
	awaitTopicSetting(t, standby, "orders", "retention.ms", "-1", false)
	source.Stop(t)
	standby = standby.Restart(t)
	run := commandAt(t, serveAPI(t, standby).Addr())
	run("mirror failover m --yes", 0)
	run("mirror delete m --yes", 0)

	adm := standby.Admin(t)
	declared, err := adm.AlterTopicConfigsState(ctx, nil, "orders")
	must.NoError(t, err, declared[0].Err)
	setBrokerDefault(t, standby, "message.max.bytes", "8388608")
	awaitTopicSetting(t, standby, "orders", "max.message.bytes", "8388608", false)
	setBrokerDefault(t, standby, "message.max.bytes", "")
	awaitTopicSetting(t, standby, "orders", "max.message.bytes", "2097152", false)
	awaitRetention(t, standby, "weekly")
	awaitLogStart(t, adm, "orders", 0)

	created, err := adm.CreateTopic(ctx, -1, -1, nil, "new")
	if err != nil || created.NumPartitions != 3 || created.ReplicationFactor != 1 {
		t.Errorf("a new topic is %+v, %v", created, err)
	}
	awaitTopicSetting(t, standby, "new", "retention.ms", "-1", false)
}

func TestRunningCoordinatorsInheritLimits(t *testing.T) {
	t.Parallel()
	source := harness.StartBroker(t, harness.WithSetting("offset.metadata.max.bytes", "8192"),
		harness.WithSetting("transaction.max.timeout.ms", "3600000"))
	standby, ctx := startStandby(t, harness.WithSetting("transaction.state.log.num.partitions", "1")), harness.Context(t)
	standby.CreateTopic(t, "local", 1, nil)
	commitWith := func(metadata int) error {
		offsets := kadm.Offsets{"local": {0: {Topic: "local", LeaderEpoch: -1, Metadata: strings.Repeat("m", metadata)}}}
		return standby.Admin(t).CommitAllOffsets(ctx, "g", offsets)
	}
	initWith := func(timeout time.Duration) error {
		_, _, err := standby.Client(t, kgo.TransactionalID("p"), kgo.TransactionTimeout(timeout)).ProducerID(ctx)
		return err
	}
	must.NoError(t, commitWith(1), initWith(time.Minute))
	if commitWith(8000) == nil || initWith(time.Hour) == nil {
		t.Fatal("the built-in limits do not apply")
	}
	source.CreateTopic(t, "orders", 1, nil)
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{source.Addr}})
	awaitTopicSetting(t, standby, "orders", "cleanup.policy", "delete", false)
	must.NoError(t, commitWith(8000), initWith(time.Hour))
}

func TestAShorterDefaultSparesLocalTopics(t *testing.T) {
	t.Parallel()
	source, standby := harness.StartBroker(t), startStandby(t)
	source.CreateTopic(t, "orders", 1, nil)
	standby.CreateTopic(t, "local", 1, nil)
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{source.Addr}})
	awaitTopicSetting(t, standby, "orders", "retention.ms", "604800000", false)
	setBrokerDefault(t, source, "log.retention.ms", "3600000")
	awaitTopicSetting(t, standby, "orders", "retention.ms", "3600000", true)
	awaitTopicSetting(t, standby, "local", "retention.ms", "604800000", false)

	alterConfig(t, standby.Client(t), kmsg.ConfigResourceTypeTopic, "local", "retention.ms", "-1", nil)
	awaitTopicSetting(t, standby, "orders", "retention.ms", "3600000", false)
}

func TestStoredValuesOfAnUpgradedStandbyBecomeDefaults(t *testing.T) {
	t.Parallel()
	source := harness.StartBroker(t, harness.WithSetting("log.retention.ms", "-1"))
	source.CreateTopic(t, "orders", 1, nil)
	standby := startStandby(t)
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{source.Addr}})
	awaitTopicSetting(t, standby, "orders", "retention.ms", "-1", false)
	stored, _ := standby.Image().TopicByName("orders")
	rec := *stored.Record
	rec.Configs = map[string]string{"retention.ms": "-1"} // as releases before 0.6.0 have stored it
	maps.Copy(rec.Configs, stored.Record.Configs)
	_, err := standby.Commit(t.Context(), meta.Plan{Then: []meta.Op{meta.Put(standby.Image().Keys().Topic(rec.ID), rec.Encode())}})
	must.NoError(t, err)
	awaitTopicSetting(t, standby, "orders", "retention.ms", "-1", false)
}

func TestATopicKeepsTheSourcesValueIfOneNodeHasAnother(t *testing.T) {
	t.Parallel()
	source := harness.StartBroker(t, harness.WithSetting("message.max.bytes", "2097152"))
	source.CreateTopic(t, "orders", 1, nil)
	c := harness.StartCluster(t, 3, quick...)
	c.RestartWith(t, 3, harness.WithSetting("message.max.bytes", "1000"))
	mirrorOf(t, c.Any(), mirrorconfig.Spec{Bootstrap: []string{source.Addr}})
	awaitTopicSetting(t, c.Any(), "orders", "max.message.bytes", "2097152", true)
	c.RestartWith(t, 3, harness.WithSetting("message.max.bytes", "2097152"))
	awaitTopicSetting(t, c.Any(), "orders", "max.message.bytes", "2097152", false)
}

func TestARemovedRetentionFallsBackToTheSourcesDefault(t *testing.T) {
	t.Parallel()
	source := harness.StartBroker(t, harness.WithSetting("log.retention.ms", "-1"))
	source.CreateTopic(t, "orders", 1, nil)
	c := harness.StartCluster(t, 2, quick...)
	c.RestartWith(t, 2, harness.WithSetting("log.retention.ms", "-1"))
	mirrorOf(t, c.Any(), mirrorconfig.Spec{Bootstrap: []string{source.Addr}})
	standby := c.Nodes[1]
	awaitTopicSetting(t, standby, "orders", "retention.ms", "-1", true)
	harness.Eventually(t, "the mirror has described the topic", func() bool {
		topic, _ := standby.Image().TopicByName("orders")
		return topic.Record.Original != nil
	})
	failover(t, standby)
	declared := []kadm.AlterConfig{{Name: "max.message.bytes", Value: new("5000")}}
	altered, err := standby.Admin(t).AlterTopicConfigsState(t.Context(), declared, "orders")
	must.NoError(t, err, altered[0].Err)
	awaitTopicSetting(t, standby, "orders", "max.message.bytes", "5000", true)
	awaitTopicSetting(t, standby, "orders", "retention.ms", "-1", true)
}

func TestARemovedRetentionIsGoneIfTheDefaultsAgree(t *testing.T) {
	t.Parallel()
	source, standby := harness.StartBroker(t), startStandby(t)
	source.CreateTopic(t, "orders", 1, nil)
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{source.Addr}, Settings: map[string]string{"mirror.retention.ms": "-1"}})
	awaitTopicSetting(t, standby, "orders", "retention.bytes", "-1", true)
	failover(t, standby)
	removal := []kadm.AlterConfig{{Name: "retention.bytes", Op: kadm.DeleteConfig}}
	altered, err := standby.Admin(t).AlterTopicConfigs(t.Context(), removal, "orders")
	must.NoError(t, err, altered[0].Err)
	awaitTopicSetting(t, standby, "orders", "retention.bytes", "-1", false)
}

func TestATopicOfThePreviousLevelHasNoSourceDefaults(t *testing.T) {
	t.Parallel()
	features := meta.SupportedFeatures()
	features[meta.FeatureMetadata] = meta.LevelRange{Min: meta.LevelLatest - 1, Max: meta.LevelLatest - 1}
	unlimited := harness.WithSetting("log.retention.ms", "-1")
	c := harness.StartCluster(t, 1, append(slices.Clone(quick), unlimited, harness.WithOptions(server.Options{Features: features}))...)
	var hasDefaults atomic.Bool
	_, release := c.Stores[1].Keep(func(txn metastore.Txn) bool {
		if slices.ContainsFunc(txn.Then, func(op meta.Op) bool { return bytes.Contains(op.Value, []byte(`"defaults":{"retention`)) }) {
			hasDefaults.Store(true)
		}
		return false
	})
	defer release()
	source := harness.StartBroker(t, unlimited)
	source.CreateTopic(t, "orders", 1, nil)
	mirrorOf(t, c.Any(), mirrorconfig.Spec{Bootstrap: []string{source.Addr}})
	awaitTopicSetting(t, c.Any(), "orders", "retention.ms", "-1", true)
	if hasDefaults.Load() {
		t.Error("a record has a field that the previous release rejects")
	}
}
