package handover

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/broker/clients"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/wire"
	"tidemark/internal/storage/batch"
)

const noEpoch = int32(types.NoLeaderEpoch)

// hasEpochs reports whether a client can learn a leader epoch from the response.
func hasEpochs(key wire.Key) bool {
	return key == wire.KeyMetadata || key == wire.KeyFetch || key == wire.KeyListOffsets || key == wire.KeyProduce ||
		key == wire.KeyShareFetch || key == wire.KeyShareAcknowledge
}

// hideEpochs removes the leader epochs of hidden topics from a response, and with them the
// leader hints of KIP-951.
func (v *view) hideEpochs(c *clients.Connection, msg kmsg.Response) {
	covered := func(name string, id types.TopicID) bool {
		h, name := v.topic(name, id)
		return h != nil && h.hides(name)
	}
	switch out := msg.(type) {
	case *kmsg.MetadataResponse:
		for _, t := range out.Topics {
			for i := 0; t.Topic != nil && i < len(t.Partitions) && covered(*t.Topic, t.TopicID); i++ {
				t.Partitions[i].LeaderEpoch = v.shownEpoch(c, *t.Topic)
			}
		}
	case *kmsg.ListOffsetsResponse:
		for _, t := range out.Topics {
			for i := 0; i < len(t.Partitions) && covered(t.Topic, types.TopicID{}); i++ {
				t.Partitions[i].LeaderEpoch = noEpoch
			}
		}
	case *kmsg.ProduceResponse:
		for _, t := range out.Topics {
			for i := 0; i < len(t.Partitions) && covered(t.Topic, t.TopicID); i++ {
				t.Partitions[i].CurrentLeader.Default()
			}
		}
	case *kmsg.ShareFetchResponse:
		for _, t := range out.Topics {
			for i := 0; i < len(t.Partitions) && covered("", t.TopicID); i++ {
				t.Partitions[i].CurrentLeader = kmsg.ShareFetchResponseTopicPartitionCurrentLeader{LeaderID: -1, LeaderEpoch: noEpoch}
			}
		}
	case *kmsg.ShareAcknowledgeResponse:
		for _, t := range out.Topics {
			for i := 0; i < len(t.Partitions) && covered("", t.TopicID); i++ {
				t.Partitions[i].CurrentLeader = kmsg.ShareAcknowledgeResponseTopicPartitionCurrentLeader{LeaderID: -1, LeaderEpoch: noEpoch}
			}
		}
	case *kmsg.FetchResponse:
		for _, t := range out.Topics {
			for i := 0; i < len(t.Partitions) && covered(t.Topic, t.TopicID); i++ {
				t.Partitions[i].CurrentLeader.Default()
				for it := batch.Iterate(t.Partitions[i].RecordBatches); it.Next(); {
					batch.Stamp(it.Raw, it.Header.BaseOffset, types.NoLeaderEpoch) // the checksum does not cover it
				}
			}
		}
	}
}

// rewrite returns a changed copy of a response, which it releases.
func rewrite(req *wire.Request, resp *wire.Response, change func(kmsg.Response)) (*wire.Response, error) {
	msg, err := wire.DecodeResponse(req, resp)
	if err != nil {
		return nil, err
	}
	change(msg)
	out := wire.Encode(req, msg)
	if resp.EndsConnection() {
		out.EndConnection()
	}
	return out, nil
}
