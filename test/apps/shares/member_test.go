// Package shares_test tests share groups on nodes in this process, with single requests and with franz-go.
package shares_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/errcode"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

const group, topic = "workers", "jobs"

var quick = []harness.Option{harness.WithSetting("group.share.heartbeat.interval.ms", "100"), harness.WithSetting("offsets.topic.num.partitions", "1")}

// start returns a broker with the topic, of one partition, and a group that reads from the earliest offset.
func start(t *testing.T, opts ...harness.Option) *harness.Broker {
	t.Parallel()
	b := harness.StartBroker(t, append(opts, quick...)...)
	b.CreateTopic(t, topic, 1, nil)
	configure(t, b, "share.auto.offset.reset", "earliest")
	return b
}

func configure(t *testing.T, b *harness.Broker, name, value string) {
	t.Helper()
	expect(t, setConfig(t, b.Client(t), name, value), errcode.None)
}

func setConfig(t *testing.T, client *kgo.Client, name, value string) errcode.Code {
	req := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group, Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: name, Value: &value}},
	}}}
	return errcode.Code(ask[*kmsg.IncrementalAlterConfigsResponse](t, client, req).Resources[0].ErrorCode)
}

func expect(t *testing.T, got, want any) {
	t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Fatalf("got %v, want %v", got, want)
	}
}

// ask sends a request to the client's first seed broker.
func ask[R kmsg.Response](t *testing.T, client *kgo.Client, req kmsg.Request) R {
	t.Helper()
	resp, err := client.SeedBrokers()[0].Request(harness.Context(t), req)
	must.NoError(t, err)
	return resp.(R)
}

// member is a share consumer that sends one request for each call.
type member struct {
	*testing.T
	client  *kgo.Client
	id      string
	topicID [16]byte
	epoch   int32 // of its session
}

func connect(t *testing.T, b *harness.Broker, id string, opts ...kgo.Opt) *member {
	t.Helper()
	harness.Eventually(t, "the group's coordinator has loaded", func() bool {
		_, err := b.Groups().FindCoordinator(t.Context(), group)
		_, code := b.Groups().StartOffsets(t.Context(), group)
		return err == nil && code == errcode.None
	})
	found, _ := b.Image().TopicByName(topic)
	return &member{T: t, client: b.Client(t, opts...), id: id, topicID: found.ID}
}

func join(t *testing.T, b *harness.Broker, id string) *member {
	t.Helper()
	m := connect(t, b, id)
	expect(t, m.heartbeat(0), errcode.None)
	return m
}

func (m *member) heartbeat(epoch int32) errcode.Code {
	req := &kmsg.ShareGroupHeartbeatRequest{GroupID: group, MemberID: m.id, MemberEpoch: epoch, SubscribedTopicNames: []string{topic}}
	return errcode.Code(ask[*kmsg.ShareGroupHeartbeatResponse](m.T, m.client, req).ErrorCode)
}

// fetch returns the acquired ranges as "first-last*count", or the error.
func (m *member) fetch(records, waitMs int32) string {
	m.Helper()
	resp := ask[*kmsg.ShareFetchResponse](m.T, m.client, &kmsg.ShareFetchRequest{
		GroupID: new(group), MemberID: &m.id, ShareSessionEpoch: m.epoch, MaxWaitMillis: waitMs, MaxBytes: 1 << 20, MaxRecords: records, ShareAcquireMode: 1,
		Topics: []kmsg.ShareFetchRequestTopic{{TopicID: m.topicID, Partitions: []kmsg.ShareFetchRequestTopicPartition{{}}}},
	})
	if resp.ErrorCode != 0 {
		return errcode.Code(resp.ErrorCode).String()
	}
	m.epoch++
	p := resp.Topics[0].Partitions[0]
	if p.ErrorCode != 0 {
		return errcode.Code(p.ErrorCode).String()
	}
	var ranges []string
	for _, r := range p.AcquiredRecords {
		ranges = append(ranges, fmt.Sprintf("%d-%d*%d", r.FirstOffset, r.LastOffset, r.DeliveryCount))
	}
	return strings.Join(ranges, " ")
}

// take waits for records.
func (m *member) take(records int32) string { return m.fetch(records, 8000) }

// ack acknowledges offsets from first on, one for each type.
func (m *member) ack(first int64, types ...int8) errcode.Code {
	m.Helper()
	batch := kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch{FirstOffset: first, LastOffset: first + int64(len(types)) - 1, AcknowledgeTypes: types}
	resp := ask[*kmsg.ShareAcknowledgeResponse](m.T, m.client, &kmsg.ShareAcknowledgeRequest{
		GroupID: new(group), MemberID: &m.id, ShareSessionEpoch: m.epoch, IsRenewAck: true,
		Topics: []kmsg.ShareAcknowledgeRequestTopic{{TopicID: m.topicID, Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{
			{AcknowledgementBatches: []kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch{batch}},
		}}},
	})
	if resp.ErrorCode != 0 {
		return errcode.Code(resp.ErrorCode)
	}
	m.epoch++
	return errcode.Code(resp.Topics[0].Partitions[0].ErrorCode)
}

// position returns the group's start offset and lag as "start+lag", or the error.
func position(t *testing.T, client *kgo.Client) string {
	t.Helper()
	req := &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: group}}}
	resp, err := req.RequestWith(harness.Context(t), client)
	switch {
	case err != nil:
		return err.Error()
	case resp.Groups[0].ErrorCode != 0 || len(resp.Groups[0].Topics) == 0:
		return errcode.Code(resp.Groups[0].ErrorCode).String()
	}
	p := resp.Groups[0].Topics[0].Partitions[0]
	return fmt.Sprintf("%d+%d", p.StartOffset, p.Lag)
}

// positionAt is position with a new client, because franz-go keeps sending this request to a coordinator that has stopped.
func positionAt(t *testing.T, b *harness.Broker) string {
	t.Helper()
	client := b.Client(t)
	defer client.Close()
	return position(t, client)
}

func (m *member) reset(offset int64) errcode.Code {
	resp := ask[*kmsg.AlterShareGroupOffsetsResponse](m.T, m.client, &kmsg.AlterShareGroupOffsetsRequest{GroupID: group, Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{
		{Topic: topic, Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: offset}}},
	}})
	if resp.ErrorCode != 0 {
		return errcode.Code(resp.ErrorCode)
	}
	return errcode.Code(resp.Topics[0].Partitions[0].ErrorCode)
}

func (m *member) deleteOffsets() errcode.Code {
	resp := ask[*kmsg.DeleteShareGroupOffsetsResponse](m.T, m.client, &kmsg.DeleteShareGroupOffsetsRequest{GroupID: group, Topics: []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: topic}}})
	if resp.ErrorCode != 0 {
		return errcode.Code(resp.ErrorCode)
	}
	return errcode.Code(resp.Topics[0].ErrorCode)
}

func deleteRecords(t *testing.T, b *harness.Broker, before int64) {
	t.Helper()
	var offsets kadm.Offsets
	offsets.AddOffset(topic, 0, before, -1)
	deleted, err := b.Admin(t).DeleteRecords(harness.Context(t), offsets)
	expect(t, []error{err, deleted.Error()}, []error{nil, nil})
}
