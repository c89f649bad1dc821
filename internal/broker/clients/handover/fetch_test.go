package handover

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/wire"
	"tidemark/internal/testkit/mirrortest"
)

// idleByName responds to the versions of Fetch that name their topics, and has no records.
type idleByName struct{ *node }

func (n idleByName) Handle(ctx context.Context, req *wire.Request) (*wire.Response, error) {
	if req.Key != wire.KeyFetch {
		return n.node.Handle(ctx, req)
	}
	return wire.Encode(req, &kmsg.FetchResponse{Topics: []kmsg.FetchResponseTopic{
		{Topic: "t", Partitions: []kmsg.FetchResponseTopicPartition{{HighWatermark: n.end}}},
	}}), nil
}

// segmentio/kafka-go sends version 10 without an epoch, and gives a transaction marker to its application as a message.
func TestOnlyAConsumerThatCanValidateItsPositionGetsAMarker(t *testing.T) {
	for name, c := range map[string]struct {
		version    int16
		epoch      int32
		unprepared int
		end        int64
	}{
		"kafka-go":                   {10, -1, 0, 10},
		"before leader epochs":       {5, -1, 0, 10},
		"an old version with epochs": {10, 0, 1, 11},
		"Java 2.3":                   {11, -1, 1, 11},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t)
			n.server = n.Clients.Wrap(n.Wrap(idleByName{n}))
			n.store(meta.Return{})
			n.connect("").send(&kmsg.FetchRequest{Version: c.version, ReplicaID: -1, Topics: []kmsg.FetchRequestTopic{
				{Topic: "t", Partitions: []kmsg.FetchRequestTopicPartition{{FetchOffset: 10, CurrentLeaderEpoch: c.epoch}}},
			}})
			n.expect(c.unprepared, c.end)
		})
	}
}

func TestAMarkerIsPutOffWhileKafkaGoReadsTheTopic(t *testing.T) {
	const java = "apache-kafka-java"
	for name, c := range map[string]struct {
		kafkaGoReads, software string
		now, releasedAt        types.Millis
		end                    int64
	}{
		"Java may be a group member":      {kafkaGoReads: "t", software: java, now: planrecord.SilentMs + 1, end: 10},
		"it was one, and is released":     {kafkaGoReads: "t", software: java, now: markerDelayMs + 1, releasedAt: 2, end: 10},
		"it is still awaited":             {kafkaGoReads: "t", software: java, now: markerDelayMs + 1, end: 11},
		"another library always needs it": {kafkaGoReads: "t", software: "librdkafka", now: 1, end: 11},
		"kafka-go reads another topic":    {kafkaGoReads: "other", software: java, now: 1, end: 11},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t)
			keys, other := meta.KeysOf(mirrortest.ClusterID), types.TopicID{15: 99}
			n.metadata.Put(t, keys.Topic(other), meta.TopicRecord{ID: other, Name: "other", Partitions: 1}.Encode())
			n.metadata.Put(t, keys.Name("other"), meta.NameRecord{ID: other}.Encode())
			// Its fetch can wait for ten seconds, so the handover has not seen one yet.
			n.connect("").send(&kmsg.FetchRequest{Version: 10, ReplicaID: -1, Topics: []kmsg.FetchRequestTopic{
				{Topic: c.kafkaGoReads, Partitions: []kmsg.FetchRequestTopicPartition{{FetchOffset: 10, CurrentLeaderEpoch: -1}}},
			}})
			n.store(meta.Return{ReleasedAt: c.releasedAt})
			n.now = c.now
			n.connect(c.software).fetch(10, -1, wire.None, -1)
			if n.end != c.end {
				t.Errorf("the log ends at %d, want %d", n.end, c.end)
			}
		})
	}
}
