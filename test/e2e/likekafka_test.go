package e2e

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/types"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

func TestAdminMistakesGetKafkasErrors(t *testing.T) {
	t.Parallel()
	b := guardedBroker(t, fewOffsets, harness.WithSetting("connections.max.idle.ms", "-1"),
		harness.WithSetting("group.min.session.timeout.ms", "0"))
	adm, ctx := b.Admin(t), harness.Context(t)
	expect := func(what string, got, want error) {
		t.Helper()
		if !errors.Is(got, want) {
			t.Errorf("%s: got %v, want %v", what, got, want)
		}
	}
	_, err := adm.CreateTopic(ctx, 1, 1, map[string]*string{"retention.ms": nil}, "t")
	expect("a config without a value", err, kerr.InvalidConfig)
	_, err = adm.CreateTopic(ctx, 1, 1, nil, "__cluster_metadata")
	expect("a reserved name", err, kerr.InvalidRequest)
	_, err = adm.DescribeClientQuotas(ctx, false, []kadm.DescribeClientQuotaComponent{
		{Type: "ip", MatchType: kmsg.QuotasMatchTypeAny}, {Type: "user", MatchType: kmsg.QuotasMatchTypeAny},
	})
	expect("quotas of an address and a user", err, kerr.InvalidRequest)

	b.CreateTopic(t, "t", 1, nil)
	commit(t, adm, "g", "t", 0)
	deleted, err := adm.DeleteOffsets(ctx, "g", kadm.TopicsSet{"t": {5: {}}})
	must.NoError(t, err)
	expect("the offset of a missing partition", deleted["t"][5], kerr.UnknownTopicOrPartition)

	setPassword(t, b, "viewer", "secret")
	grant(t, b, allowed("viewer", acl.Describe, acl.Topic, "missing"), allowed("viewer", acl.Describe, acl.Topic, "t"))
	viewer := as(t, b, sha256Of("viewer", "secret"))
	for topic, want := range map[string]error{
		"missing": kerr.UnknownTopicOrPartition, "t": kerr.TopicAuthorizationFailed, "hidden": kerr.TopicAuthorizationFailed,
	} {
		req := &kmsg.DeleteTopicsRequest{TimeoutMillis: 60_000, Topics: []kmsg.DeleteTopicsRequestTopic{{Topic: &topic}}}
		resp, err := req.RequestWith(ctx, viewer)
		must.NoError(t, err)
		expect("deleting "+topic, kerr.ErrorForCode(resp.Topics[0].ErrorCode), want)
	}

	configs, err := adm.DescribeBrokerConfigs(ctx, int32(b.NodeID()))
	must.NoError(t, err)
	for _, c := range configs[0].Configs {
		if c.Key == "super.users" && c.Value != nil {
			t.Errorf("the super users are shown: %s", *c.Value)
		}
	}
}

func TestADebuggingToolGetsAFollowersOffsets(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t, 2)
	c.CreateTopic(t, "t", []types.BrokerID{1, 2}, nil)
	c.Nodes[1].Produce(t, "t", 0, "a", "b")
	follower := c.Nodes[2].Client(t).SeedBrokers()[0]
	ask := func(replica int32, timestamp int64) kmsg.ListOffsetsResponseTopicPartition {
		req := &kmsg.ListOffsetsRequest{ReplicaID: replica, Topics: []kmsg.ListOffsetsRequestTopic{
			{Topic: "t", Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1, Timestamp: timestamp}}},
		}}
		resp, err := req.RequestWith(harness.Context(t), follower)
		must.NoError(t, err)
		return resp.Topics[0].Partitions[0]
	}
	harness.Eventually(t, "the follower shows its log end", func() bool { return ask(-2, -1).Offset == 2 })
	if got := ask(-1, -2); got.ErrorCode != kerr.NotLeaderForPartition.Code {
		t.Errorf("a consumer gets %+v", got)
	}
}

func TestAMemberWithoutMirroredOffsetsIsToldToRejoin(t *testing.T) {
	t.Parallel()
	o := newOutage(t, nil, "a=0")
	o.failOver()
	o.standby.CreateTopic(t, "local", 1, nil)
	for name, want := range map[string]error{"t": kerr.UnknownMemberID, "local": kerr.GroupIDNotFound} {
		topic, _ := o.standby.Image().TopicByName(name)
		req := &kmsg.OffsetCommitRequest{Group: "new", MemberID: "m", Generation: 3, Topics: []kmsg.OffsetCommitRequestTopic{
			{Topic: name, TopicID: topic.ID, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{LeaderEpoch: -1}}},
		}}
		resp, err := req.RequestWith(harness.Context(t), o.standby.Client(t))
		must.NoError(t, err)
		if got := kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode); !errors.Is(got, want) {
			t.Errorf("%s: got %v, want %v", name, got, want)
		}
	}
}
