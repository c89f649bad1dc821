package e2e

import (
	"errors"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/types"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

func expectKafkaError(t *testing.T, what string, code int16, want error) {
	t.Helper()
	if got := kerr.ErrorForCode(code); !errors.Is(got, want) {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

func TestUnusualNamesAndValuesAreTreatedAsByKafka(t *testing.T) {
	t.Parallel()
	b := guardedBroker(t, fewOffsets)
	cl, ctx := b.Client(t), harness.Context(t)
	alterConfig(t, cl, kmsg.ConfigResourceTypeTopic, "", "retention.ms", "1", kerr.InvalidRequest)
	alterConfig(t, cl, kmsg.ConfigResourceTypeBroker, "", "log.retention.ms", "-5", nil)

	for remove, want := range map[bool]error{false: kerr.InvalidRequest, true: nil} {
		altered, err := b.Admin(t).AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{{
			Entity: kadm.ClientQuotaEntity{{Type: "user", Name: new("")}},
			Ops:    []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 1000, Remove: remove}},
		}})
		must.NoError(t, err)
		if !errors.Is(altered[0].Err, want) {
			t.Errorf("a quota of the empty user, remove=%t: got %v, want %v", remove, altered[0].Err, want)
		}
	}

	describe := kmsg.DescribeProducersRequest{Topics: []kmsg.DescribeProducersRequestTopic{{Topic: "a b", Partitions: []int32{0}}}}
	producers, err := describe.RequestWith(ctx, cl.SeedBrokers()[0])
	must.NoError(t, err)
	expectKafkaError(t, "producers of an invalid topic", producers.Topics[0].Partitions[0].ErrorCode, kerr.InvalidTopicException)

	request := kmsg.MetadataRequest{IncludeTopicAuthorizedOperations: true, Topics: []kmsg.MetadataRequestTopic{{Topic: new("missing")}}}
	metadata, err := request.RequestWith(ctx, cl.SeedBrokers()[0])
	must.NoError(t, err)
	if got := metadata.Topics[0].AuthorizedOperations; got&(1<<acl.Create) == 0 {
		t.Errorf("the operations on a missing topic lack CREATE: %b", got)
	}
}

func TestAReplicatedTopicGetsKafkasErrors(t *testing.T) {
	t.Parallel()
	c, ctx := harness.StartCluster(t, 3), harness.Context(t)
	c.CreateTopic(t, "t", []types.BrokerID{1, 2}, nil)
	c.Nodes[1].Produce(t, "t", 0, "a")
	follower := c.Nodes[2].Client(t).SeedBrokers()[0]
	current := int32(c.Nodes[1].RecordOf("t", 0).LeaderEpoch)
	for epoch, want := range map[int32]error{current: kerr.NotLeaderForPartition, current + 1: kerr.UnknownLeaderEpoch} {
		list := kmsg.ListOffsetsRequest{ReplicaID: -1, Topics: []kmsg.ListOffsetsRequestTopic{
			{Topic: "t", Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: epoch, Timestamp: -1}}},
		}}
		offsets, err := list.RequestWith(ctx, follower)
		must.NoError(t, err)
		expectKafkaError(t, "ListOffsets at a follower", offsets.Topics[0].Partitions[0].ErrorCode, want)
		find := kmsg.OffsetForLeaderEpochRequest{ReplicaID: -1, Topics: []kmsg.OffsetForLeaderEpochRequestTopic{
			{Topic: "t", Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{{CurrentLeaderEpoch: epoch}}},
		}}
		ends, err := find.RequestWith(ctx, follower)
		must.NoError(t, err)
		expectKafkaError(t, "OffsetForLeaderEpoch at a follower", ends.Topics[0].Partitions[0].ErrorCode, want)
	}

	add := kmsg.CreatePartitionsRequest{TimeoutMillis: 60_000, Topics: []kmsg.CreatePartitionsRequestTopic{
		{Topic: "t", Count: 2, Assignment: []kmsg.CreatePartitionsRequestTopicAssignment{{Replicas: []int32{1}}}},
	}}
	added, err := add.RequestWith(ctx, follower)
	must.NoError(t, err)
	expectKafkaError(t, "a new partition with fewer replicas", added.Topics[0].ErrorCode, kerr.InvalidReplicaAssignment)

	c.Nodes[2].Stop(t)
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(int16(kmsg.Metadata), 0)
	old := c.Nodes[1].Client(t, kgo.MaxVersions(versions)).SeedBrokers()[0]
	harness.Eventually(t, "Metadata version 0 omits the stopped replica", func() bool {
		request := kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new("t")}}}
		metadata, err := request.RequestWith(ctx, old)
		must.NoError(t, err)
		p := metadata.Topics[0].Partitions[0]
		return p.ErrorCode == kerr.ReplicaNotAvailable.Code && slices.Equal(p.Replicas, []int32{1})
	})
}
