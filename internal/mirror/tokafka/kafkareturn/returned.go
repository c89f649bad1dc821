package kafkareturn

import (
	"context"
	"math"
	"slices"

	"tidemark/internal/core/types"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/status"
)

var opReturned = peer.Operation[peer.None, []savedTail]{Name: "return-returned", Timeout: peer.StatusTimeout, Field: peer.FieldReturn}

// serveReturned lists this node's entries with records that the newest return has copied, by their offsets at Kafka.
func (svc *Service) serveReturned(_ context.Context, r peer.Header, _ peer.None) (tails []savedTail, err error) {
	rec, err := svc.mirror(r.Mirror)
	if err != nil {
		return nil, err
	}
	entries, err := svc.env.Vault.List()
	for _, e := range entries {
		e.AtKafka = returnedTo(svc.env.Node.Image(), e)
		if e.AtKafka == nil || rec.Return.Topic(e.Topic) == nil || e.Records == 0 {
			continue
		}
		if local, _ := svc.env.Node.Image().Partition(e.TopicID, e.Partition); local != nil && local.Mirror == nil {
			continue // the topic was created here, and the return was aborted before it replaced it
		}
		tail := savedTail{Replayed: e.IsReplayed()}
		tail.SavedTail = status.SavedTail{Topic: e.Topic, Partition: e.Partition, Entry: e.ID, Records: e.Records}
		tail.From, tail.To = rangeAtKafka(e)
		tails = append(tails, tail)
	}
	return tails, err
}

// NotMirroredAgain returns the vault entries with records that the newest return has moved to Kafka, and that the
// mirror has not copied back. They matter once Kafka is lost again. Nodes that do not respond are left out.
func (svc *Service) NotMirroredAgain(ctx context.Context, st *status.Status) []status.SavedTail {
	rec, err := svc.mirror(st.Mirror)
	if err != nil || rec.Return == nil || rec.Return.Active() || !mayHaveTruncated(rec.Return) {
		return nil
	}
	found, _ := opReturned.Everywhere(ctx, svc.peers, st.Mirror, peer.None{})
	tails := unreplayed(slices.Concat(found...))
	if len(tails) == 0 {
		return nil
	}
	mirrored := map[types.TopicPartition]types.Offset{}
	for _, p := range st.Partitions {
		end := p.End
		switch {
		case p.Promotion == nil:
		case rec.Return.Force && p.Promotion.At < rec.Return.StartedAt: // the abort came before this log was replaced
			end = math.MaxInt64
		default:
			end = p.Promotion.LastMirroredOffset
		}
		mirrored[types.TopicPartition{Topic: p.Topic, Partition: p.Partition}] = end
	}
	return slices.DeleteFunc(tails, func(t status.SavedTail) bool {
		return t.To <= mirrored[types.TopicPartition{Topic: t.Topic, Partition: t.Partition}]
	})
}
