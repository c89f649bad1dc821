//go:build kafka

package kafka_test

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/errcode"
	"tidemark/internal/protocol/wire"
	"tidemark/internal/testkit/tier"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/must"
)

var (
	shareProps      = map[string]string{"group.share.heartbeat.interval.ms": "500", "offsets.topic.num.partitions": "1"}
	kafkaShareProps = map[string]string{
		"group.share.heartbeat.interval.ms": "500", "group.share.min.heartbeat.interval.ms": "500", "offsets.topic.num.partitions": "1", "broker.session.timeout.ms": "60000",
		"share.coordinator.state.topic.num.partitions": "1", "share.coordinator.state.topic.replication.factor": "1", "share.coordinator.state.topic.min.isr": "1",
	}
)

func startShareNode(t testing.TB) *node {
	var args []string
	for key, value := range shareProps {
		args = append(args, "--set", key+"="+value)
	}
	return startNode(t, "serve", args...)
}

func readFromEarliest(ctx context.Context, t testing.TB, cl *kgo.Client, group string) {
	req := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "share.auto.offset.reset", Value: new("earliest")}}}}}
	if resp, err := req.RequestWith(ctx, cl); err != nil || resp.Resources[0].ErrorCode != 0 {
		t.Fatalf("configure %s: %v, %+v", group, err, resp)
	}
}

// TestShareGroupsAgainstKafka does the same on Kafka and on Tidemark, and compares what it sees.
func TestShareGroupsAgainstKafka(t *testing.T) {
	tier.Long(t)
	brokers := []string{cluster.Start(t, cluster.Options{Props: kafkaShareProps}).Bootstrap(), startShareNode(t).kafka}
	for name, script := range map[string]func(*shareScript){"requests": (*shareScript).requests, "tools": (*shareScript).tools} {
		t.Run(name, func(t *testing.T) {
			var seen [2][]string
			for i, addr := range brokers {
				s := &shareScript{T: t, ctx: testContext(t, 5*time.Minute), addr: addr, client: client(t, addr), name: name, epochs: map[string]int32{}}
				s.prepare()
				script(s)
				seen[i] = s.seen
			}
			t.Log(strings.Join(seen[1], "\n"))
			if diff := cmp.Diff(seen[0], seen[1]); diff != "" {
				t.Errorf("-Kafka +Tidemark:\n%s", diff)
			}
		})
	}
}

// shareScript uses a group and a topic of one name.
type shareScript struct {
	*testing.T
	ctx        context.Context
	addr, name string
	client     *kgo.Client
	topicID    [16]byte
	epochs     map[string]int32
	seen       []string
}

// prepare writes ten records in one batch.
func (s *shareScript) prepare() {
	createTopic(s.ctx, s.T, s.client, s.name, 1, 1)
	readFromEarliest(s.ctx, s.T, s.client, s.name)
	producer := client(s.T, s.addr, kgo.ManualFlushing())
	for i := range 10 {
		producer.Produce(s.ctx, &kgo.Record{Topic: s.name, Value: fmt.Append(nil, "job-", i)}, nil)
	}
	must.NoError(s, producer.Flush(s.ctx))
	s.topicID = s.ask(&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &s.name}}}).(*kmsg.MetadataResponse).Topics[0].TopicID
	eventually(s.T, time.Minute, "the coordinator has loaded", func() error {
		s.ask(&kmsg.FindCoordinatorRequest{CoordinatorKeys: []string{s.name}})
		if code := s.describe(); code != errcode.GroupIDNotFound {
			return code
		}
		return nil
	})
}

func (s *shareScript) note(what string, seen any) {
	s.seen = append(s.seen, fmt.Sprint(what, ": ", seen))
}

func (s *shareScript) ask(req kmsg.Request) kmsg.Response {
	resp, err := s.client.SeedBrokers()[0].Request(s.ctx, req)
	must.NoError(s, err)
	return resp
}

func (s *shareScript) describe() wire.ErrCode {
	return wire.ErrCode(s.ask(&kmsg.ShareGroupDescribeRequest{GroupIDs: []string{s.name}}).(*kmsg.ShareGroupDescribeResponse).Groups[0].ErrorCode)
}

func (s *shareScript) heartbeat(member string, epoch int32) *kmsg.ShareGroupHeartbeatResponse {
	return s.ask(&kmsg.ShareGroupHeartbeatRequest{GroupID: s.name, MemberID: member, MemberEpoch: epoch, SubscribedTopicNames: []string{s.name}}).(*kmsg.ShareGroupHeartbeatResponse)
}

// fetch acknowledges offsets from first on, one for each type, and acquires up to the given number of records.
func (s *shareScript) fetch(member string, records int32, first int64, types ...int8) string {
	part := kmsg.ShareFetchRequestTopicPartition{}
	if len(types) > 0 {
		part.AcknowledgementBatches = append(part.AcknowledgementBatches,
			kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch{FirstOffset: first, LastOffset: first + int64(len(types)) - 1, AcknowledgeTypes: types})
	}
	req := &kmsg.ShareFetchRequest{GroupID: &s.name, MemberID: &member, ShareSessionEpoch: s.epochs[member], IsRenewAck: len(types) > 0 && types[0] == 4,
		Topics: []kmsg.ShareFetchRequestTopic{{TopicID: s.topicID, Partitions: []kmsg.ShareFetchRequestTopicPartition{part}}}}
	if records > 0 {
		req.MaxWaitMillis, req.MinBytes, req.MaxBytes, req.MaxRecords, req.BatchSize, req.ShareAcquireMode = 3000, 1, 1<<20, records, records, 1
	}
	resp := s.ask(req).(*kmsg.ShareFetchResponse)
	if resp.ErrorCode != 0 {
		return wire.ErrCode(resp.ErrorCode).String()
	}
	s.epochs[member]++
	said := ""
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode != 0 || p.AcknowledgeErrorCode != 0 {
				said += fmt.Sprint(wire.ErrCode(p.ErrorCode), " ", wire.ErrCode(p.AcknowledgeErrorCode))
			}
			for _, r := range p.AcquiredRecords {
				for o := r.FirstOffset; o <= r.LastOffset; o++ {
					said += fmt.Sprintf(" %d*%d", o, r.DeliveryCount)
				}
			}
		}
	}
	return said
}

func (s *shareScript) offsets(topics ...kmsg.DescribeShareGroupOffsetsRequestGroupTopic) kmsg.DescribeShareGroupOffsetsResponseGroup {
	req := &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: s.name, Topics: topics}}}
	return s.ask(req).(*kmsg.DescribeShareGroupOffsetsResponse).Groups[0]
}

func (s *shareScript) noteOffsets(what string, topics ...kmsg.DescribeShareGroupOffsetsRequestGroupTopic) {
	g := s.offsets(topics...)
	said := []any{wire.ErrCode(g.ErrorCode)}
	for _, t := range g.Topics {
		said = append(said, t.Topic, t.Partitions[0].StartOffset, t.Partitions[0].Lag, wire.ErrCode(t.Partitions[0].ErrorCode))
	}
	s.note(what, said)
}

func (s *shareScript) noteChanges(when string) {
	altered := s.ask(&kmsg.AlterShareGroupOffsetsRequest{GroupID: s.name, Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{
		{Topic: s.name, Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: 3}}},
	}}).(*kmsg.AlterShareGroupOffsetsResponse)
	s.note("reset "+when, wire.ErrCode(altered.ErrorCode))
	s.noteOffsets("offsets after the reset " + when)
	for range 2 {
		deleted := s.ask(&kmsg.DeleteShareGroupOffsetsRequest{GroupID: s.name, Topics: []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: s.name}}}).(*kmsg.DeleteShareGroupOffsetsResponse)
		codes := []wire.ErrCode{wire.ErrCode(deleted.ErrorCode)}
		for _, t := range deleted.Topics {
			codes = append(codes, wire.ErrCode(t.ErrorCode))
		}
		s.note("delete offsets "+when, codes)
	}
	s.note("delete "+when, wire.ErrCode(s.ask(&kmsg.DeleteGroupsRequest{Groups: []string{s.name}}).(*kmsg.DeleteGroupsResponse).Groups[0].ErrorCode))
}

func (s *shareScript) requests() {
	const a, b = "AAAAAAAAAAAAAAAAAAAAAg", "AAAAAAAAAAAAAAAAAAAAAw"
	const accept, release, reject, renew = 1, 2, 3, 4
	s.noteOffsets("offsets of a missing group")
	s.noteOffsets("offsets of a missing topic", kmsg.DescribeShareGroupOffsetsRequestGroupTopic{Topic: "missing", Partitions: []int32{0}})
	epoch := int32(0)
	eventually(s.T, time.Minute, "the member has its partition", func() error {
		resp := s.heartbeat(a, epoch)
		if epoch = resp.MemberEpoch; resp.Assignment == nil || len(resp.Assignment.TopicPartitions) == 0 {
			return fmt.Errorf("%+v", resp)
		}
		return nil
	})
	s.note("heartbeats", []wire.ErrCode{wire.ErrCode(s.heartbeat(a, epoch+9).ErrorCode), wire.ErrCode(s.heartbeat(b, 1).ErrorCode), wire.ErrCode(s.heartbeat("", 0).ErrorCode)})
	s.noteOffsets("offsets before a fetch")
	s.note("acknowledge in a new session", s.fetch(a, 0, 0, accept))
	s.note("first fetch", s.fetch(a, 4, 0))
	s.note("second member", s.fetch(b, 2, 0))
	s.note("another member's record", s.fetch(b, 0, 3, accept))
	s.note("unknown type", s.fetch(a, 0, 0, 9))
	s.note("renew", s.fetch(a, 0, 0, renew))
	s.note("acknowledge", s.fetch(a, 0, 0, accept, release, reject, accept))
	s.note("acknowledge again, below and above the start offset", s.fetch(a, 0, 0, accept)+"/"+s.fetch(a, 0, 3, accept))
	s.note("lag", s.offsets().Topics[0].Partitions[0].Lag) // Kafka's start offset trails the acknowledgements
	for range 4 {
		s.note("released record", s.fetch(a, 1, 0)+s.fetch(a, 0, 1, release))
	}
	s.note("the rest", s.fetch(a, 4, 0)) // Kafka releases after its response to a close, so the next fetch must have to wait
	s.epochs[b] = 9
	s.note("wrong epoch", s.fetch(b, 1, 0))
	s.epochs[b] = -1
	s.note("close", s.fetch(b, 0, 0))
	s.note("after the close", s.fetch(a, 2, 0))
	s.epochs[b] = 3
	s.note("closed session", s.fetch(b, 1, 0))
	s.epochs[a] = 0
	s.note("a reopened session keeps its locks", s.fetch(a, 1, 0)+s.fetch(a, 0, 6, renew))
	commit := &kmsg.OffsetCommitRequest{Group: s.name, Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{{Topic: s.name, TopicID: s.topicID, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{}}}}}
	s.note("commit", wire.ErrCode(s.ask(commit).(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode))
	fetched := s.ask(&kmsg.OffsetFetchRequest{Groups: []kmsg.OffsetFetchRequestGroup{{Group: s.name, MemberEpoch: -1}}}).(*kmsg.OffsetFetchResponse).Groups[0]
	s.note("committed offsets", []any{wire.ErrCode(fetched.ErrorCode), len(fetched.Topics)})
	s.noteChanges("with a member")
	s.heartbeat(a, -1)
	s.noteChanges("without members")
	s.note("describe", s.describe())
}

// volatile matches what differs between two runs of a tool, and the start offset before a lag of 0,
// which can trail on Kafka.
var volatile = regexp.MustCompile(`(localhost|127\.0\.0\.1):\d+ +\(\d+\)|(?m)^(SLF4J|\[).*$| +\d+ +0 *$`)

func (s *shareScript) tools() {
	run := func(class, args string) {
		out := tool(s.ctx, s.T, "org.apache.kafka.tools.consumer."+class, strings.Fields("--bootstrap-server "+s.addr+" "+args)...)
		s.note(args, strings.Join(strings.Fields(volatile.ReplaceAllString(out, "")), " "))
	}
	const admin, group = "group.ShareGroupCommand", " --group tools"
	run("ConsoleShareConsumer", "--topic tools --max-messages 10 --formatter-property print.delivery=true"+group)
	run(admin, "--describe"+group)
	run(admin, "--reset-offsets --topic tools --to-earliest --execute"+group)
	run("ConsoleShareConsumer", "--topic tools --max-messages 13 --release --formatter-property print.delivery=true"+group)
	run(admin, "--describe --state"+group)
	run(admin, "--delete-offsets --topic tools"+group)
	run(admin, "--delete"+group)
}
