package e2e

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"tidemark/internal/core/acl"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

func TestTimestampLimitOfZeroIsALimit(t *testing.T) {
	t.Parallel()
	b := harness.StartBroker(t)
	for key, rejected := range map[string]time.Duration{"before": -time.Minute, "after": time.Minute} {
		b.CreateTopic(t, key, 1, map[string]string{"message.timestamp." + key + ".max.ms": "0"})
		write := func(shift time.Duration) error {
			record := &kgo.Record{Topic: key, Timestamp: time.Now().Add(shift)}
			return b.Client(t).ProduceSync(harness.Context(t), record).FirstErr()
		}
		if err := write(rejected); !errors.Is(err, kerr.InvalidTimestamp) {
			t.Errorf("%s, beyond the limit: %v", key, err)
		}
		if err := write(-rejected); err != nil {
			t.Errorf("%s, in the other direction: %v", key, err)
		}
	}
}

func TestEmptyCleanupPolicyIsInheritedAndAllowsDeleteRecords(t *testing.T) {
	t.Parallel()
	source, standby := harness.StartBroker(t, harness.WithSetting("log.cleanup.policy", "")), startStandby(t)
	source.CreateTopic(t, "old", 1, nil)
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{source.Addr}})
	harness.Eventually(t, "the empty policy is inherited", func() bool {
		policy, inherited := standby.Image().Inherited().Configs["log.cleanup.policy"]
		return inherited && policy == ""
	})
	awaitEnd(t, standby, "old", 0, 0)
	failover(t, standby)
	standby.CreateTopic(t, "new", 1, nil)
	admin, ctx := standby.Admin(t), harness.Context(t)
	described, err := admin.DescribeTopicConfigs(ctx, "old", "new")
	must.NoError(t, err)
	for _, topic := range described {
		for _, c := range topic.Configs {
			if c.Key == "cleanup.policy" && c.MaybeValue() != "" {
				t.Errorf("%s has the policy %q", topic.Name, c.MaybeValue())
			}
		}
	}
	standby.Produce(t, "new", 0, "a", "b")
	var before kadm.Offsets
	before.AddOffset("new", 0, 1, -1)
	deleted, err := admin.DeleteRecords(ctx, before)
	must.NoError(t, err, deleted.Error())
}

func TestDescribeTransactionsHidesTopicsWithoutDescribe(t *testing.T) {
	t.Parallel()
	b, ctx := guardedBroker(t), harness.Context(t)
	setPassword(t, b, "viewer", "secret")
	grant(t, b, allowed("viewer", acl.Describe, acl.TransactionalID, "app"),
		allowed("viewer", acl.Describe, acl.Topic, "open"))
	producer := b.Client(t, kgo.TransactionalID("app"))
	must.NoError(t, producer.BeginTransaction())
	for _, topic := range []string{"open", "secret"} {
		b.CreateTopic(t, topic, 1, nil)
		produceTo(t, producer, topic, 0, "v")
	}
	viewer := harness.Connect(t, kgo.SeedBrokers(at(t, b, "SASL_PLAINTEXT")),
		kgo.SASL(scram.Auth{User: "viewer", Pass: "secret"}.AsSha256Mechanism()))
	described, err := kadm.NewClient(viewer).DescribeTransactions(ctx, "app")
	must.NoError(t, err, described["app"].Err)
	if topics := described["app"].Topics.Topics(); !slices.Equal(topics, []string{"open"}) {
		t.Errorf("the transaction shows %q", topics)
	}
}
