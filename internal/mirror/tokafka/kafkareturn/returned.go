package kafkareturn

import (
	"context"
	"math"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/vault"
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
		tails = append(tails, describeReturned(e))
	}
	return tails, err
}

// describeLost lists an entry if Kafka has lost records of it that the newest return wrote. Those of an earlier return
// are left out, because they may have become a tail that is replayed from another entry.
func describeLost(ret *meta.Return, e vault.Entry) []savedTail {
	isLost := e.AtKafka != nil && e.AtKafka.Lost && !isMarkedLost(e) && e.Cause != vault.CauseSourceTail
	if !isLost || e.Records == 0 || ret.Topic(e.Topic) == nil || e.At < ret.StartedAt {
		return nil
	}
	tail := describeReturned(e)
	tail.Displaced = true
	tail.Replayed = isReplayedInto(e, e.Topic) // a partial replay has written all that a repeat would
	return []savedTail{tail}
}

// describeReturned describes an entry that has an AtKafka by its offsets at Kafka.
func describeReturned(e vault.Entry) savedTail {
	tail := savedTail{Replayed: e.IsReplayed()}
	tail.SavedTail = status.SavedTail{Topic: e.Topic, Partition: e.Partition, Entry: e.ID, Records: e.Records}
	tail.From, tail.To = rangeAtKafka(e)
	return tail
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
