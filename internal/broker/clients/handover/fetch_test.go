package handover

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/meta"
	"tidemark/internal/protocol/wire"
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
