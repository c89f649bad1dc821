package remirror

import (
	"cmp"
	"context"
	"math"
	"slices"

	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/ledger"
)

var opReturned = peer.Operation[peer.None, []returnedEntry]{
	Name: "return-returned", Timeout: peer.StatusTimeout, Field: peer.FieldReturn,
}

// returnedEntry is one node's copy of records that a return has written to Kafka.
type returnedEntry struct {
	status.SavedTail
	Replayed bool
}

// serveReturned lists this node's entries with records that the newest return has copied, by their offsets at Kafka.
func (svc *Service) serveReturned(_ context.Context, r peer.Header, _ peer.None) (tails []returnedEntry, err error) {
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
		t := status.SavedTail{Topic: e.Topic, Partition: e.Partition, Entry: e.ID, Records: e.Records}
		t.From, t.To = ledger.RangeAtKafka(e)
		tails = append(tails, returnedEntry{t, e.IsReplayed()})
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
	tails := unconfirmed(slices.Concat(found...))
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
		if c := rec.CutoverCopy(t.Topic); c != nil && c.State != meta.CutoverSaving { // a failover needs no entry
			return true
		}
		return t.To <= mirrored[types.TopicPartition{Topic: t.Topic, Partition: t.Partition}]
	})
}

// unconfirmed returns one entry for each range that no node has confirmed, without those inside another.
func unconfirmed(all []returnedEntry) (left []status.SavedTail) {
	rank := map[bool]int{true: 1}
	slices.SortFunc(all, func(a, b returnedEntry) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition),
			cmp.Compare(a.From, b.From), cmp.Compare(b.To, a.To), rank[b.Replayed]-rank[a.Replayed])
	})
	var last returnedEntry
	for _, t := range all {
		if t.Topic == last.Topic && t.Partition == last.Partition && t.To <= last.To {
			continue
		}
		last = t
		if !t.Replayed {
			left = append(left, t.SavedTail)
		}
	}
	return left
}

// HasCopied implements recovery.Mirrored.
func (svc *Service) HasCopied(
	ctx context.Context, ret *meta.Return, partitions []types.TopicPartition,
) map[types.TopicPartition]bool {
	image := svc.env.Node.Image()
	byLeader := map[types.BrokerID][]claim{}
	for _, tp := range partitions {
		t := ret.Topic(tp.Topic)
		end := t.KafkaEnd(int(tp.Partition))
		c := claim{TopicPartition: tp, KafkaID: t.KafkaID, From: end, To: end}
		if _, rec := mirrorOf(image, c); rec != nil && !control.NeedsLeader(image, rec) {
			byLeader[rec.Leader] = append(byLeader[rec.Leader], c)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, peer.StatusTimeout)
	defer cancel()
	isCopied := map[types.TopicPartition]bool{}
	for leader, claims := range byLeader {
		proofs, _ := opConfirm.AskOne(ctx, svc.peers, leader, "", claims)
		for i, c := range claims[:min(len(claims), len(proofs))] {
			isCopied[c.TopicPartition] = proofs[i] != proofPending
		}
	}
	return isCopied
}

func partitionsOf(claims []claim) map[types.TopicPartition]bool {
	partitions := map[types.TopicPartition]bool{}
	for _, c := range claims {
		partitions[c.TopicPartition] = true
	}
	return partitions
}
