package kafkareturn

import (
	"context"
	"fmt"
	"slices"

	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vault"
)

// A vault entry whose records should be at Kafka counts as replayed once this cluster has
// mirrored all of them from there again. That shows them to be on both clusters.

// claim asks a leader whether its log holds an entry's records.
type claim struct {
	types.TopicPartition
	KafkaID  types.TopicID
	From, To types.Offset // Kafka's offsets
	// Epoch is the leader epoch of the entry's last batch. A saved tail comes back with it.
	Epoch types.LeaderEpoch
	Cause log.Cause

	entry   string
	records int64
	at      vault.AtKafka
}

// proof is a leader's response to a claim.
type proof int8

const (
	proofPending proof = iota
	proofHeld
	proofExpired
)

// confirmEntries marks this node's entries as replayed. Replicas add entries whenever they catch up.
func (svc *Service) confirmEntries() {
	var seen string
	var pending []claim
	for ctx := svc.env.Ctx; host.Sleep(ctx, superviseInterval); {
		image := svc.env.Node.Image()
		state := fmt.Sprint(svc.env.VaultWriter.Usage(), localstate.StoresSafeguards(image))
		for e := range image.Mirrors() {
			state += fmt.Sprint(" ", e.ModRevision)
		}
		var err error
		if state != seen {
			if pending, err = svc.claims(image); err == nil {
				seen = state
			}
		}
		if err == nil {
			err = svc.protectAgain(pending)
		}
		if err == nil {
			pending, err = svc.confirm(ctx, image, pending)
		}
		if failed := svc.makeRoom(ctx); failed != nil && ctx.Err() == nil {
			svc.env.Logger.Warn("cannot free disk space by removing verified vault entries", "err", failed)
			host.Sleep(ctx, fenceRetry)
		}
		if err != nil && ctx.Err() == nil {
			svc.env.Logger.Warn("cannot confirm vault entries of a return to Kafka yet", "err", err)
			host.Sleep(ctx, fenceRetry)
		}
	}
}

// claims lists the entries that await confirmation, and notes on new ones where they belong.
func (svc *Service) claims(image *meta.Image) (list []claim, err error) {
	entries, err := svc.env.Vault.List()
	isSkipped := map[string]bool{} // Kafka has these records, but groups still need them delivered
	for mirror := range image.Mirrors() {
		if ret := mirror.Record.Return; ret != nil {
			for _, t := range svc.skippedTails(ret, entries) {
				isSkipped[t.Entry] = true
			}
		}
	}
	for _, e := range entries {
		if len(e.Replays) > 0 || len(e.Epochs) == 0 || isSkipped[e.ID] {
			continue
		}
		if at := returnedTo(image, e); e.AtKafka == nil && at != nil {
			if e.AtKafka = at; localstate.StoresSafeguards(image) && err == nil {
				err = svc.env.VaultWriter.NoteAtKafka(e.ID, *at)
			}
		}
		if at := e.AtKafka; at != nil && !at.MayExpire {
			from, to := rangeAtKafka(e)
			list = append(list, claim{TopicPartition: types.TopicPartition{Topic: e.Topic, Partition: e.Partition}, KafkaID: at.TopicID,
				From: from, To: to, Epoch: e.Epochs[len(e.Epochs)-1].Epoch, Cause: e.Cause, entry: e.ID, records: e.Records, at: *at})
		}
	}
	return list, err
}

// rangeAtKafka returns Kafka's offsets for an entry that has an AtKafka.
func rangeAtKafka(e vault.Entry) (from, to types.Offset) {
	from, to = e.KafkaOffset(e.From), e.KafkaOffset(e.To-1)+1
	if r := e.AtKafka.Renumbered; r != nil {
		return min(from, r.Begin), r.End
	}
	return from, to
}

// mayHaveTruncated reports whether a return may have moved the records that were written here to the vault.
// A forced abort does not record the phase that it has interrupted.
func mayHaveTruncated(ret *meta.Return) bool { return ret.Committed() || ret.Force }

// returnedTo returns where a mirror's newest return has copied an entry's records, or nil.
func returnedTo(image *meta.Image, e vault.Entry) *vault.AtKafka {
	for mirror := range image.Mirrors() {
		ret := mirror.Record.Return
		t := ret.Topic(e.Topic)
		if t == nil || !mayHaveTruncated(ret) {
			continue
		}
		if e.TopicID != t.ID || e.At < ret.StartedAt || e.Partition < 0 || int(e.Partition) >= len(t.Partitions) {
			continue
		}
		if p := t.Partitions[e.Partition]; (e.Cause == log.CauseTimeline || e.Cause == vault.CauseReturned) && e.To == p.Verified-p.Map.Shift() {
			at := &vault.AtKafka{TopicID: t.KafkaID, Map: p.Map, MayExpire: t.MayExpire}
			if t.Renumber {
				at.Renumbered = &vault.Renumbered{From: p.From(), Begin: p.Begin, End: p.DenseEnd}
			}
			if ret.Committed() && isWholeAtKafka(ret, t, e) && image.FeatureLevel(meta.FeatureMetadata) >= meta.LevelFaithful {
				at.VerifiedBy = mirror.ID
			}
			return at
		}
	}
	return nil
}

// mirrorOf returns the partition that mirrors a claim's Kafka partition, or nil. Until it has
// accepted a fetch, its log may still hold the records that were written here.
func mirrorOf(image *meta.Image, c claim) (types.TopicID, *meta.PartitionRecord) {
	t, ok := image.TopicByName(c.Topic)
	if !ok || c.KafkaID.IsZero() {
		return types.TopicID{}, nil
	}
	rec, _ := image.Partition(t.ID, c.Partition)
	if rec == nil || !rec.IsMirror() || !rec.Mirror.Copied || rec.Mirror.WasWritable || !host.IsSourceTopic(image, meta.PartitionID{Topic: t.ID, Number: c.Partition}, c.KafkaID) {
		return t.ID, nil
	}
	return t.ID, rec
}

var opConfirm = peer.Operation[[]claim, []proof]{
	Name: "return-confirm", Timeout: peer.QueryTimeout, Field: peer.FieldReturn,
}

// confirm asks the leaders about claims, and returns those that are still undecided.
func (svc *Service) confirm(ctx context.Context, image *meta.Image, claims []claim) ([]claim, error) {
	byLeader, decided := map[types.BrokerID][]claim{}, map[string]bool{}
	for _, c := range claims {
		if _, rec := mirrorOf(image, c); rec != nil && !control.NeedsLeader(image, rec) {
			byLeader[rec.Leader] = append(byLeader[rec.Leader], c)
		}
	}
	var failed error
	for leader, list := range byLeader {
		proofs, err := opConfirm.AskOne(ctx, svc.peers, leader, "", list)
		if err != nil {
			failed = err
			continue
		}
		for i, c := range list[:min(len(list), len(proofs))] {
			if proofs[i] == proofHeld {
				if err := svc.env.VaultWriter.NoteReplay(c.entry, vault.Replay{Topic: c.Topic, TopicID: c.KafkaID,
					Partition: c.Partition, Records: c.records, At: svc.env.Node.Now()}); err != nil {
					failed = err
					continue
				}
			}
			if proofs[i] == proofExpired && c.at.VerifiedBy != "" {
				if err := svc.unverify(c.entry, c.at); err != nil {
					failed = err
					continue
				}
			}
			decided[c.entry] = proofs[i] != proofPending
		}
	}
	return slices.DeleteFunc(claims, func(c claim) bool { return decided[c.entry] }), failed
}

func (svc *Service) serveConfirm(_ context.Context, _ peer.Header, claims []claim) ([]proof, error) {
	image, proofs := svc.env.Node.Image(), make([]proof, len(claims))
	for i, c := range claims {
		id, rec := mirrorOf(image, c)
		if partition, held := svc.env.Node.Partition(id, c.Partition); rec != nil && held && rec.Leader == svc.env.Node.NodeID() {
			if view, open := partition.View(); open {
				proofs[i] = c.check(view)
			}
		}
	}
	return proofs, nil
}

// check compares a claim with the log that mirrors its Kafka partition.
func (c claim) check(view log.View) proof {
	if view.HighWatermark < c.To {
		return proofPending
	}
	if view.LogStart > c.From {
		return proofExpired
	}
	if epoch, _ := view.History.EpochForOffset(c.To - 1); c.Cause == vault.CauseSourceTail && epoch != c.Epoch {
		return proofPending
	}
	return proofHeld
}
