package handover

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/meta"
	"tidemark/internal/protocol/wire"
)

// byName responds to the versions of Fetch that name their topics.
type byName struct{ *node }

func (n byName) Handle(ctx context.Context, req *wire.Request) (*wire.Response, error) {
	resp, err := n.node.Handle(ctx, req)
	if err != nil || req.Key != wire.KeyFetch {
		return resp, err
	}
	return rewrite(req, resp, func(msg kmsg.Response) { msg.(*kmsg.FetchResponse).Topics[0].Topic = "t" })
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
			n.server = n.Clients.Wrap(n.Wrap(byName{n}))
			n.store(meta.Return{})
			n.connect("").send(&kmsg.FetchRequest{Version: c.version, ReplicaID: -1, Topics: []kmsg.FetchRequestTopic{
				{Topic: "t", Partitions: []kmsg.FetchRequestTopicPartition{{FetchOffset: 10, CurrentLeaderEpoch: c.epoch}}},
			}})
			n.expect(c.unprepared, c.end)
		})
	}
}
