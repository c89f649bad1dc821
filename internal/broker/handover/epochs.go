package handover

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/batch"
	"tidemark/internal/core/types"
	"tidemark/internal/wire"
)

const noEpoch = int32(types.NoLeaderEpoch)

// hasEpochs reports whether a client can learn a leader epoch from the response.
func hasEpochs(key wire.Key) bool {
	return key == wire.KeyMetadata || key == wire.KeyFetch || key == wire.KeyListOffsets || key == wire.KeyProduce
}

// hideEpochs removes the leader epochs of returned topics from a response, and with them the
// leader hints of KIP-951.
func (v *view) hideEpochs(msg kmsg.Response) {
	covered := func(name string, id types.TopicID) bool { h, _ := v.topic(name, id); return h != nil }
	switch out := msg.(type) {
	case *kmsg.MetadataResponse:
		for _, t := range out.Topics {
			for i := 0; t.Topic != nil && i < len(t.Partitions) && covered(*t.Topic, t.TopicID); i++ {
				t.Partitions[i].LeaderEpoch = noEpoch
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
	msg, err := decode(req, resp)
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

// decode reads a response into memory, and releases it.
func decode(req *wire.Request, resp *wire.Response) (kmsg.Response, error) {
	defer resp.Done()
	frame, at := make([]byte, resp.Size()), int64(0)
	for _, p := range resp.Pieces() {
		if p.File == nil {
			copy(frame[at:], p.Mem)
		} else if n, err := p.File.ReadAt(frame[at:at+p.Len], p.Off); int64(n) < p.Len {
			return nil, fmt.Errorf("read the records of a %s response: %w", req.Key, err)
		}
		at += p.Size()
	}
	msg, header := kmsg.ResponseForKey(int16(req.Key)), 8 // size and correlation id
	if msg.SetVersion(req.Version); msg.IsFlexible() {
		header++ // no tagged fields
	}
	return msg, msg.ReadFrom(frame[header:])
}
