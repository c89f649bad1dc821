package shares_test

import (
	"context"
	"fmt"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/group/delivery"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/test/fixture/harness"
)

const accept, release, reject, renew = delivery.Accept, delivery.Release, delivery.Reject, delivery.Renew

func TestAcknowledgementsSurviveARestart(t *testing.T) {
	b := start(t)
	b.Produce(t, topic, 0, harness.Values("v", 8)...)
	first, second := join(t, b, "first"), join(t, b, "second")
	expect(t, first.take(5), "0-4*1")
	expect(t, second.take(1), "5-5*1")
	expect(t, second.ack(4, accept, accept), errcode.InvalidRecordState)
	expect(t, second.ack(5, 9), errcode.InvalidRequest)
	expect(t, second.ack(5, accept), errcode.None)
	expect(t, first.ack(0, accept, release, reject, accept, release), errcode.None)
	expect(t, position(t, first.client), "1+4")

	b = b.Restart(t)
	first = connect(t, b, "first")
	expect(t, first.heartbeat(1), errcode.None)
	first.epoch = 2
	expect(t, first.ack(1, accept), errcode.ShareSessionNotFound)
	first.epoch = 0
	expect(t, first.take(100), "1-1*2 4-4*2 6-7*1")
	first.epoch = 7
	expect(t, first.take(100), errcode.InvalidShareSessionEpoch)
}

func TestRecordsReturnWhenALockOrAConnectionEnds(t *testing.T) {
	b := start(t)
	configure(t, b, "share.record.lock.duration.ms", "1000")
	b.Produce(t, topic, 0, "one")
	first, second := join(t, b, "first"), join(t, b, "second")
	expect(t, first.take(1), "0-0*1")
	configure(t, b, "share.record.lock.duration.ms", "3600000")
	expect(t, second.take(1), "0-0*2")
	expect(t, first.ack(0, renew), errcode.InvalidRecordState)
	expect(t, second.ack(0, renew), errcode.None)
	configure(t, b, "share.renew.acknowledge.enable", "false")
	expect(t, second.ack(0, renew), errcode.InvalidRecordState)
	second.client.Close()
	expect(t, first.take(1), "0-0*3")
}

func TestSessionsAreLimited(t *testing.T) {
	b := start(t, harness.WithSetting("group.share.max.share.sessions", "1"))
	first, second := join(t, b, "first"), join(t, b, "second")
	expect(t, first.fetch(1, 0), "")
	expect(t, second.fetch(1, 0), errcode.ShareSessionLimitReached)
	first.epoch = -1
	expect(t, first.fetch(0, 0), "")
	expect(t, second.fetch(1, 0), "")
}

func TestASessionKeepsFewUnknownPartitions(t *testing.T) {
	m := join(t, start(t), "m")
	unknown := kmsg.ShareFetchRequestTopic{TopicID: [16]byte{9}}
	for n := range int32(101) {
		unknown.Partitions = append(unknown.Partitions, kmsg.ShareFetchRequestTopicPartition{Partition: n})
	}
	resp := ask[*kmsg.ShareFetchResponse](t, m.client, &kmsg.ShareFetchRequest{GroupID: new(group), MemberID: &m.id, MaxRecords: 1, Topics: []kmsg.ShareFetchRequestTopic{unknown}})
	for n := range 101 {
		expect(t, errcode.Code(resp.Topics[0].Partitions[n].ErrorCode), errcode.UnknownTopicID)
	}
	m.epoch = 1
	expect(t, m.fetch(1, 0), errcode.InvalidShareSessionEpoch)
}

func TestReadCommittedSkipsAbortedRecordsAndMarkers(t *testing.T) {
	b := start(t)
	configure(t, b, "share.isolation.level", "read_committed")
	producer, m := b.Client(t, kgo.TransactionalID("writer")), join(t, b, "m")
	write := func() {
		expect(t, producer.BeginTransaction(), nil)
		expect(t, producer.ProduceSync(harness.Context(t), &kgo.Record{Topic: topic}).FirstErr(), nil)
	}
	write()
	expect(t, producer.EndTransaction(harness.Context(t), kgo.TryAbort), nil)
	write()
	expect(t, m.fetch(10, 50), "")
	expect(t, producer.EndTransaction(harness.Context(t), kgo.TryCommit), nil)
	expect(t, m.take(10), "2-2*1")
	expect(t, m.ack(2, accept), errcode.None)
	expect(t, position(t, m.client), "4+0")
}

func TestOperatorsMoveTheStartOffset(t *testing.T) {
	b := start(t)
	b.Produce(t, topic, 0, harness.Values("v", 4)...)
	deleteRecords(t, b, 1)
	lingering := join(t, b, "lingering")
	expect(t, lingering.take(1), "1-1*1")
	deleteRecords(t, b, 3)
	expect(t, lingering.take(10), "3-3*1")
	expect(t, lingering.ack(3, accept), errcode.None)
	expect(t, lingering.reset(3), errcode.NonEmptyGroup)
	expect(t, lingering.heartbeat(-1), errcode.None)

	// The open session keeps the old state at the leader.
	expect(t, lingering.reset(3), errcode.None)
	m := join(t, b, "m")
	expect(t, m.take(10), "3-3*1")
	expect(t, m.heartbeat(-1), errcode.None)
	expect(t, m.reset(1000), errcode.None)
	expect(t, m.ack(3, accept), errcode.NotLeaderOrFollower)
	harness.Eventually(t, "the start offset is lowered to the log end", func() bool { return m.fetch(1, 50) == "" && position(t, m.client) == "4+0" })

	fetched, err := b.Admin(t).FetchOffsets(harness.Context(t), group)
	expect(t, []any{len(fetched), err}, []any{0, nil})
	expect(t, m.deleteOffsets(), errcode.None)
	expect(t, m.deleteOffsets(), errcode.UnknownTopicOrPartition)
}

func TestNothingIsAcquiredBeforeAFailover(t *testing.T) {
	source, standby := start(t), harness.StartBroker(t, quick...)
	source.Produce(t, topic, 0, harness.Values("v", 4)...)
	expect(t, standby.Mirrors().Create(harness.Context(t), mirrorconfig.Spec{Name: "m", Bootstrap: []string{source.Addr}}), nil)
	expect(t, standby.Mirrors().Start(harness.Context(t), "m"), nil)
	standby.AwaitEnd(t, topic, 4)
	standby.AwaitServed(t, topic)
	m := connect(t, standby, "m")
	expect(t, m.heartbeat(5), errcode.UnknownMemberID)
	expect(t, m.reset(2), errcode.None)
	expect(t, m.heartbeat(0), errcode.None)
	expect(t, m.fetch(10, 100), "")
	if _, err := standby.Mirrors().Failover(harness.Context(t), "m", nil); err != nil {
		t.Fatal(err)
	}
	standby.AwaitServed(t, topic)
	expect(t, m.take(10), "2-3*1")
}

func TestACLs(t *testing.T) {
	b := start(t, harness.WithSetting("listeners", "PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0"),
		harness.WithSetting("authorizer", "acl"), harness.WithSetting("super.users", "User:ANONYMOUS"))
	b.Produce(t, topic, 0, "one")
	_, err := b.Admin(t).AlterUserSCRAMs(harness.Context(t), nil, []kadm.UpsertSCRAM{{User: "app", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "secret"}})
	expect(t, err, nil)
	allow := func(resource kmsg.ACLResourceType, name string, op kmsg.ACLOperation) {
		ask[*kmsg.CreateACLsResponse](t, b.Client(t), &kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{{ResourceType: resource, ResourceName: name,
			ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral, Principal: "User:app", Host: "*", Operation: op, PermissionType: kmsg.ACLPermissionTypeAllow}}})
	}
	secured := b.Endpoints()[1]
	m := connect(t, b, "m", kgo.SeedBrokers(fmt.Sprintf("%s:%d", secured.Host, secured.Port)), kgo.SASL(scram.Auth{User: "app", Pass: "secret"}.AsSha256Mechanism()))
	describe := func() errcode.Code {
		return errcode.Code(ask[*kmsg.ShareGroupDescribeResponse](t, m.client, &kmsg.ShareGroupDescribeRequest{GroupIDs: []string{group}}).Groups[0].ErrorCode)
	}
	const onGroup, onTopic = errcode.GroupAuthorizationFailed, errcode.TopicAuthorizationFailed
	expect(t, []any{m.heartbeat(0), m.take(1), m.reset(0), describe()}, []any{onGroup, onGroup, onGroup, onGroup})
	allow(kmsg.ACLResourceTypeGroup, group, kmsg.ACLOperationRead)
	expect(t, []any{m.heartbeat(0), m.take(1), m.reset(0), m.deleteOffsets()}, []any{onTopic, onTopic, onTopic, onGroup})
	other := join(t, b, "other")
	expect(t, other.fetch(1, 8000), "0-0*1")
	expect(t, []any{describe(), position(t, m.client)}, []any{onTopic, errcode.None})
	allow(kmsg.ACLResourceTypeTopic, topic, kmsg.ACLOperationDescribe)
	expect(t, []any{m.heartbeat(0), describe(), position(t, m.client), m.take(1), m.ack(0, accept)}, []any{errcode.None, errcode.None, "0+1", onTopic, onTopic})
	expect(t, other.ack(0, release), errcode.None)
	allow(kmsg.ACLResourceTypeTopic, topic, kmsg.ACLOperationRead)
	expect(t, m.take(1), "0-0*2")
}

// tally counts how often consumers receive each offset.
type tally struct {
	mu       sync.Mutex
	received map[int64]int
}

func (y *tally) consume(ctx context.Context, client *kgo.Client) {
	for ctx.Err() == nil {
		client.PollRecords(ctx, 20).EachRecord(func(r *kgo.Record) {
			y.mu.Lock()
			defer y.mu.Unlock()
			y.received[r.Offset]++
		})
	}
}

func TestConsumersContinueThroughTheLossOfEachNode(t *testing.T) {
	t.Parallel()
	const round = 200
	c := harness.StartCluster(t, 3, quick...)
	c.CreateTopic(t, topic, []types.BrokerID{1, 2, 3}, nil)
	for _, b := range c.Nodes {
		configure(t, b, "share.auto.offset.reset", "earliest")
	}
	y := &tally{received: map[int64]int{}}
	ctx, stop := context.WithCancel(t.Context())
	var consumers sync.WaitGroup
	defer consumers.Wait()
	defer stop()
	for range 3 {
		client := c.Client(t, kgo.ShareGroup(group), kgo.ConsumeTopics(topic), kgo.ShareMaxRecords(20), kgo.ShareMaxRecordsStrict())
		consumers.Go(func() { y.consume(ctx, client) })
	}
	for id := range types.BrokerID(4) {
		if id > 0 {
			c.AwaitISR(t, topic, 1, 2, 3)
			c.AwaitISR(t, "__consumer_offsets", 1, 2, 3)
			c.Nodes[id].Stop(t)
		}
		c.ProduceAll(t, topic, kgo.AllISRAcks(), harness.Values("v", round)...)
		observer := c.Nodes[id%3+1]
		harness.Eventually(t, "every record is accepted", func() bool { return positionAt(t, observer) == fmt.Sprint(round*(id+1), "+0") })
		if id > 0 {
			c.Restart(t, id)
		}
	}
	y.mu.Lock()
	defer y.mu.Unlock()
	for offset := range int64(4 * round) {
		if y.received[offset] != 1 {
			t.Fatalf("offset %d was received %d times", offset, y.received[offset])
		}
	}
}

// After an unclean election, other records have the offsets that the group had accepted.
func TestRecordsAtReusedOffsetsAreDelivered(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t, 3, quick...)
	c.CreateTopic(t, topic, []types.BrokerID{1, 2}, map[string]string{"unclean.leader.election.enable": "true"})
	for _, b := range c.Nodes {
		configure(t, b, "share.auto.offset.reset", "earliest")
	}
	client := c.Client(t, kgo.ShareGroup(group), kgo.ConsumeTopics(topic))
	ctx, stop := context.WithCancel(t.Context())
	y := &tally{received: map[int64]int{}}
	var consumer sync.WaitGroup
	defer consumer.Wait()
	defer stop()
	consumer.Go(func() { y.consume(ctx, client) })
	accepts := func(value string, count int, end string) {
		c.ProduceAll(t, topic, kgo.AllISRAcks(), harness.Values(value, count)...)
		harness.Eventually(t, "the group has accepted the records up to "+end, func() bool { return positionAt(t, c.Nodes[3]) == end+"+0" })
	}

	accepts("kept", 10, "10")
	c.AwaitISR(t, "__consumer_offsets", 1, 2, 3)
	c.Nodes[2].AwaitEnd(t, topic, 10)
	c.Nodes[2].Stop(t)
	c.AwaitISR(t, topic, 1)
	accepts("lost", 5, "15")
	c.Nodes[1].Stop(t)
	c.Restart(t, 2).AwaitServed(t, topic)
	accepts("new", 8, "18")

	y.mu.Lock()
	defer y.mu.Unlock()
	for offset := range int64(18) {
		want := 1
		if offset >= 10 && offset < 15 {
			want = 2
		}
		if y.received[offset] != want {
			t.Errorf("offset %d was received %d times, want %d", offset, y.received[offset], want)
		}
	}
}
