package e2e

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/test/fixture/harness"
)

func wantDescribed(t *testing.T, described kadm.ResourceConfigs, err error, want map[string]string) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
	got := map[string]string{}
	for _, c := range described[0].Configs {
		got[c.Key] = c.MaybeValue()
	}
	for key, value := range want {
		if got[key] != value {
			t.Errorf("%s is %q, want %q", key, got[key], value)
		}
	}
}

func TestSettingsThatKafkaAcceptsAreAccepted(t *testing.T) {
	t.Parallel()
	b, ctx := harness.StartBroker(t), harness.Context(t)
	cl, admin := b.Client(t), b.Admin(t)
	const throttle = "replica.alter.log.dirs.io.max.bytes.per.second"
	alterConfig(t, cl, kmsg.ConfigResourceTypeBroker, "1", throttle, "1000", nil)
	alterConfig(t, cl, kmsg.ConfigResourceTypeBroker, "", "num.replica.fetchers", "4", nil)
	alterConfig(t, cl, kmsg.ConfigResourceTypeBroker, "", "num.io.threads", "many", kerr.InvalidRequest)
	described, err := admin.DescribeBrokerConfigs(ctx, 1)
	wantDescribed(t, described, err, map[string]string{
		throttle: "1000", "num.replica.fetchers": "4", "broker.id": "1", "log.retention.hours": "168",
		"inter.broker.protocol.version": "4.4",
	})

	configs := map[string]string{
		"retention.bytes": "-2", "remote.storage.enable": "False", "internal.segment.bytes": "2000", "cleanup.policy": "compact, delete",
	}
	b.CreateTopic(t, "t", 1, configs)
	described, err = admin.DescribeTopicConfigs(ctx, "t")
	wantDescribed(t, described, err, map[string]string{
		"retention.bytes": "-2", "remote.storage.enable": "false", "internal.segment.bytes": "2000", "cleanup.policy": "compact,delete",
	})
	if c := b.Config().Topic(configs); c.RetentionBytes != -1 || c.SegmentBytes != 2000 {
		t.Errorf("in force: %+v", c)
	}

	altered, err := admin.AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "user", Name: kadm.StringPtr("app")}},
		Ops:    []kadm.AlterClientQuotaOp{{Key: "controller_mutation_rate", Value: 2.5}, {Key: "producer_byte_rate", Value: 1000}},
	}})
	if err != nil || altered[0].Err != nil {
		t.Fatal(altered, err)
	}
	if quotas, err := admin.DescribeClientQuotas(ctx, false, nil); err != nil || len(quotas) != 1 || len(quotas[0].Values) != 2 {
		t.Errorf("quotas: %+v, %v", quotas, err)
	}
}

func TestALargeCompressedRecordIsAcceptedWhereTheTopicAllowsIt(t *testing.T) {
	t.Parallel()
	b := harness.StartBroker(t)
	b.CreateTopic(t, "t", 1, map[string]string{"max.message.bytes": "80000000"})
	cl := b.Client(t, kgo.ProducerBatchCompression(kgo.Lz4Compression()), kgo.ProducerBatchMaxBytes(80_000_000))
	if err := cl.ProduceSync(harness.Context(t), &kgo.Record{Topic: "t", Value: make([]byte, 70_000_000)}).FirstErr(); err != nil {
		t.Fatal(err)
	}
}
