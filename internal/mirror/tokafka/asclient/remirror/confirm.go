package remirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/fate"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
	"tidemark/internal/mirror/tokafka/ledger"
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
	// NextEpoch is that of the entry's vault.AtKafka.
	NextEpoch types.LeaderEpoch `json:",omitempty"`
	// Last is read once the offsets have been mirrored again.
	Last *lastRecord `json:",omitempty"`

	entry   string
	records int64
	at      vault.AtKafka
	// hasOffsets is set while the leader responds with proofLaterEpoch.
	hasOffsets bool
}

// claimOf describes an entry that has an AtKafka.
func claimOf(e vault.Entry) claim {
	c := claim{
		TopicPartition: types.TopicPartition{Topic: e.Topic, Partition: e.Partition}, Cause: e.Cause,
		KafkaID: e.AtKafka.TopicID, NextEpoch: e.AtKafka.NextEpoch, entry: e.ID, records: e.Records, at: *e.AtKafka,
	}
	c.From, c.To = ledger.RangeAtKafka(e)
	if len(e.Epochs) > 0 {
		c.Epoch = e.Epochs[len(e.Epochs)-1].Epoch
	}
	return c
}

// proof is what a leader here, or Kafka, says of a claim.
type proof int8

const (
	proofPending proof = iota
	proofHeld
	proofExpired
	// proofLaterEpoch says that the offsets are mirrored, and end in an epoch after the return. They may hold other
	// records, or be a gap that compaction has left, which the mirror gives the next batch's epoch.
	proofLaterEpoch
	// proofLost says that Kafka has lost some of the records.
	proofLost
)

// Run marks this node's entries as replayed, until the node stops. Replicas add entries whenever they catch up.
func (svc *Service) Run(cleanUp CleanUp) {
	var seen string
	var pending []claim
	var mayCleanUp bool
	kafkaCheckedAt := clock.Now(svc.env.Ctx)
	for ctx := svc.env.Ctx; host.Sleep(ctx, confirmInterval); {
		image := svc.env.Node.Image()
		state := fmt.Sprint(svc.env.VaultWriter.Usage())
		for e := range image.Mirrors() {
			state += fmt.Sprint(" ", e.ModRevision)
		}
		var err error
		if state != seen {
			if pending, err = svc.claims(image); err == nil {
				seen = state
				mayCleanUp = true
			}
		}
		if err == nil {
			err = svc.protectAgain(pending)
		}
		if err == nil {
			pending, err = svc.confirm(ctx, image, pending)
		}
		if err == nil && mayCleanUp {
			mayCleanUp, err = cleanUp(image, partitionsOf(pending))
		}
		if clock.Since(ctx, kafkaCheckedAt) >= kafkaCheckInterval {
			var failed error
			pending, failed = svc.confirmAtKafka(ctx, image, pending)
			err = errors.Join(err, failed)
			kafkaCheckedAt = clock.Now(ctx)
		}
		changed, failed := svc.makeRoom(ctx)
		if changed {
			seen = ""
		}
		if failed != nil && ctx.Err() == nil {
			svc.env.Logger.Warn("cannot free disk space by removing verified vault entries", "err", failed)
			host.Sleep(ctx, retryPause)
		}
		if err != nil && ctx.Err() == nil {
			svc.env.Logger.Warn("cannot confirm vault entries of a return to Kafka yet", "err", err)
			host.Sleep(ctx, retryPause)
		}
	}
}

// claims lists the entries that await confirmation, and notes on new ones where they belong.
func (svc *Service) claims(image *meta.Image) (list []claim, err error) {
	entries, err := svc.env.Vault.List()
	for _, e := range entries {
		// A return gives a truncated tail's offsets to other records, perhaps in the same leader epoch.
		if len(e.Replays) > 0 || len(e.Epochs) == 0 || e.Truncated != nil || fate.IsKept(image, ledger.EntryOf(image, &e)) {
			continue
		}
		if at := returnedTo(image, e); e.AtKafka == nil && at != nil {
			if e.AtKafka = at; err == nil {
				err = svc.env.VaultWriter.NoteAtKafka(e.ID, *at)
			}
		}
		switch at := e.AtKafka; {
		case at != nil && isTakenBack(image, e):
			err = errors.Join(err, svc.noteProof(claimOf(e), proofHeld))
		case at == nil || at.MayExpire || at.Lost:
		case isOfEarlierReturn(image, e):
			unprovable := *at
			unprovable.MayExpire = true
			err = errors.Join(err, svc.unverify(e.ID, unprovable))
		default:
			list = append(list, claimOf(e))
		}
	}
	return list, err
}

// isOfEarlierReturn reports whether an entry has returned records, and its topic has been returned again since.
// That may have reused their offsets in the same leader epoch, which Kafka 3.9 can keep through a crash.
func isOfEarlierReturn(image *meta.Image, e vault.Entry) bool {
	for mirror := range image.Mirrors() {
		if ret := mirror.Record.Return; ret.Topic(e.Topic) != nil && e.At < ret.StartedAt {
			return e.Cause == log.CauseTimeline || e.Cause == vault.CauseReturned
		}
	}
	return false
}

// mayHaveTruncated reports whether a return may have moved the records that were written here to the vault.
// A forced abort does not record the phase that it has interrupted.
func mayHaveTruncated(ret *meta.Return) bool { return ret.Committed() || ret.Force }

// returnedTo returns where a mirror's newest return has copied an entry's records, or nil.
func returnedTo(image *meta.Image, e vault.Entry) *vault.AtKafka {
	entry := ledger.EntryOf(image, &e)
	for mirror := range image.Mirrors() {
		ret := mirror.Record.Return
		if !fate.WasCopiedBy(ret, entry) || !mayHaveTruncated(ret) {
			continue
		}
		t := ret.Topic(e.Topic)
		p := t.Partitions[e.Partition]
		at := &vault.AtKafka{TopicID: t.KafkaID, Map: p.Map, MayExpire: t.MayExpire, NextEpoch: p.NextEpoch}
		if t.Renumber {
			at.Renumbered = &vault.Renumbered{From: p.From(), Begin: p.Begin, End: p.DenseEnd}
		}
		if ret.Committed() && isWholeAtKafka(ret, t, e) && p.NextEpoch > 0 {
			at.VerifiedBy = mirror.ID
		}
		return at
	}
	return nil
}

func mirrorOf(image *meta.Image, c claim) (types.TopicID, *meta.PartitionRecord) {
	return localstate.MirrorOf(image, c.TopicPartition, c.KafkaID)
}

// isTakenBack reports whether a failover has restored the log from which a return has moved an entry's records.
func isTakenBack(image *meta.Image, e vault.Entry) bool {
	rec, _ := image.Partition(e.AtKafka.TopicID, e.Partition)
	made := rec.LastPromotion()
	isOwn := e.Cause == log.CauseTimeline || e.Cause == vault.CauseReturned
	return isOwn && made != nil && made.CutoverAt != 0 && made.CutoverAt <= e.At && e.At <= made.At
}

var opConfirm = peer.Operation[[]claim, []proof]{
	Name: "return-confirm", Timeout: peer.QueryTimeout, Field: peer.FieldReturn,
}

// confirm asks the leaders about claims, and returns those that are still undecided.
func (svc *Service) confirm(ctx context.Context, image *meta.Image, claims []claim) ([]claim, error) {
	byLeader := map[types.BrokerID][]claim{}
	found := map[string]proof{} // by entry
	for _, c := range claims {
		if _, rec := mirrorOf(image, c); rec != nil && !control.NeedsLeader(image, rec) {
			byLeader[rec.Leader] = append(byLeader[rec.Leader], c)
		}
	}
	var failed error
	lasts := map[string]*lastRecord{} // by entry
	for leader, list := range byLeader {
		proofs, err := opConfirm.AskOne(ctx, svc.peers, leader, "", list)
		if err != nil {
			failed = err
			continue
		}
		for i, c := range list[:min(len(list), len(proofs))] {
			if proofs[i] == proofHeld && c.Last == nil && c.at.VerifiedBy != "" && c.at.Renumbered == nil {
				lasts[c.entry], err = svc.lastRecordOf(c)
				if err != nil {
					lasts[c.entry], failed = nil, err
				}
				continue
			}
			if err := svc.noteProof(c, proofs[i]); err != nil {
				failed = err
				continue
			}
			found[c.entry] = proofs[i]
		}
	}
	for i, c := range claims {
		claims[i].hasOffsets, claims[i].Last = found[c.entry] == proofLaterEpoch, cmp.Or(c.Last, lasts[c.entry])
	}
	isDecided := func(c claim) bool {
		return slices.Contains([]proof{proofHeld, proofExpired, proofLost}, found[c.entry])
	}
	return slices.DeleteFunc(claims, isDecided), failed
}

// noteProof records a decision about a claim in the vault.
func (svc *Service) noteProof(c claim, p proof) error {
	switch {
	case p == proofHeld:
		return svc.env.VaultWriter.NoteReplay(c.entry, vault.Replay{Topic: c.Topic, TopicID: c.KafkaID,
			Partition: c.Partition, Records: c.records, At: svc.env.Node.Now()})
	case p == proofLost:
		svc.env.Logger.Warn("Kafka no longer has all records that a return wrote; their vault entry is protected",
			"entry", c.entry, "topic", c.Topic, "partition", c.Partition)
		c.at.Lost = true
		return svc.unverify(c.entry, c.at)
	case p == proofExpired && c.at.VerifiedBy != "":
		return svc.unverify(c.entry, c.at)
	}
	return nil
}

func (svc *Service) serveConfirm(_ context.Context, _ peer.Header, claims []claim) ([]proof, error) {
	image, proofs := svc.env.Node.Image(), make([]proof, len(claims))
	for i, c := range claims {
		id, rec := mirrorOf(image, c)
		if partition, held := svc.env.Node.Partition(id, c.Partition); rec != nil && held && rec.Leader == svc.env.Node.NodeID() {
			if view, open := partition.View(); open {
				proofs[i] = c.check(view)
			}
			if proofs[i] == proofHeld {
				proofs[i] = c.Last.compare(partition.Log())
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
	lastEpoch, _ := view.History.EpochForOffset(c.To - 1)
	if c.NextEpoch > 0 && lastEpoch >= c.NextEpoch {
		return proofLaterEpoch
	}
	if view.LogStart > c.From {
		return proofExpired
	}
	if c.Cause == vault.CauseSourceTail && lastEpoch != c.Epoch {
		return proofPending
	}
	return proofHeld
}
