package kafkareturn

import (
	"context"
	"fmt"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/fate"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/ledger"
	"tidemark/internal/storage/vault"
)

// record returns a tail's form in the ledger.
func (t savedTail) record(mirror, kind string) *meta.LedgerRecord {
	r := &meta.LedgerRecord{
		Mirror: mirror, Kind: kind, State: meta.LedgerOwed,
		Topic: t.Topic, Partition: t.Partition, From: t.From, To: t.To, Records: t.Records, TopicID: t.KafkaID, SavedAt: t.SavedAt,
		Carried: t.Carried != nil, Truncated: t.Truncated, Older: t.Older,
		Divergence: t.Divergence, ReturnEnd: t.ReturnEnd, Compacted: t.Compacted,
	}
	switch {
	case t.Partial:
		r.State = meta.LedgerPartial
	case t.Replayed:
		r.State = meta.LedgerDelivered
	}
	return r
}

// tailOf reverses savedTail.record.
func tailOf(e ledger.Entry) savedTail {
	t := savedTail{
		Replayed: e.State != meta.LedgerOwed, Partial: e.State == meta.LedgerPartial,
		Older: e.Older, Displaced: e.Kind == meta.LedgerDisplaced, KafkaID: e.TopicID, SavedAt: e.SavedAt,
		SavedTail: status.SavedTail{
			Entry: e.ID, Topic: e.Topic, Partition: e.Partition, From: e.From, To: e.To, Records: e.Records,
			Truncated: e.Truncated, Compacted: e.Compacted, Divergence: e.Divergence, ReturnEnd: e.ReturnEnd,
		},
	}
	if e.Carried {
		t.Carried = &e.Replay
	}
	return t
}

// holdings are what the vaults have for a mirror.
type holdings struct {
	ledger.View
	// err says why entries may be missing.
	err error
}

func (svc *Service) holdingsOf(ctx context.Context, mirror string) (h holdings) {
	if svc.env.VaultWriter != nil {
		h.View, h.err = svc.ledger.View(ctx, mirror)
	}
	return h
}

// held returns the entries of some kinds that a node has, which may be down.
func (h holdings) held(kinds ...string) []ledger.Entry {
	return slices.DeleteFunc(slices.Clone(h.Entries), func(e ledger.Entry) bool {
		return !slices.Contains(kinds, e.Kind) || len(e.Holders) == 0
	})
}

func (h holdings) tails(rec *meta.MirrorRecord) (tails []savedTail) {
	for _, e := range h.held(meta.LedgerTail, meta.LedgerDisplaced) {
		tails = append(tails, tailOf(e))
	}
	for _, id := range h.Damaged {
		tails = append(tails, describeDamaged(rec.Return, vault.Entry{ID: id, Damaged: "unreadable"})...)
	}
	return tails
}

// tailsToDeliver is a driving.Tails. Tails that an earlier return has left stay the operator's decision.
func (svc *Service) tailsToDeliver(
	ctx context.Context, rec *meta.MirrorRecord,
) (open []status.SavedTail, delivered []string, err error) {
	h := svc.holdingsOf(ctx, rec.Name)
	var tails []savedTail
	for _, e := range h.held(meta.LedgerTail) {
		if t := rec.Return.Topic(e.Topic); t == nil || !t.Deliver || e.Return != rec.Return.ID || e.Carried || e.Older {
			continue
		}
		tails = append(tails, tailOf(e))
		if e.State != meta.LedgerOwed || h.Tallies[e.ID].Written > 0 {
			delivered = append(delivered, e.Topic)
		}
	}
	return unreplayed(tails), delivered, h.err
}

func (h holdings) skipped(rec *meta.MirrorRecord) (tails []savedTail) {
	for _, e := range h.held(meta.LedgerSkipped) {
		if e.Return == rec.Return.ID {
			tails = append(tails, tailOf(e))
		}
	}
	return tails
}

func (h holdings) removed(topics map[string]meta.ReplacedTopic) (removed []removedEntry) {
	for _, e := range h.held(meta.LedgerRemoved) {
		if _, isListed := slices.BinarySearch(topics[e.Topic].Entries, e.ID); isListed {
			removed = append(removed, removedEntry{savedTail: tailOf(e), Successor: e.Successor, Start: e.Start})
		}
	}
	return removed
}

// owed returns the open entries, except those of a return in progress.
func (h holdings) owed() (owed []status.OwedEntry) {
	for _, e := range h.Entries {
		if !e.IsOpen() || e.Pending && len(e.Holders) > 0 {
			continue
		}
		o := status.OwedEntry{Entry: e.ID, Topic: e.Topic, Partition: e.Partition, Records: e.Records}
		d := fate.Decide(fate.Facts{Record: &e.LedgerRecord})
		o.Reason, o.OfferedBy = d.Owed, d.OfferedBy
		owed = append(owed, o)
	}
	return owed
}

// notOffered returns the open entries that the replay of no return or restore covers.
func (h holdings) notOffered() []status.OwedEntry {
	return slices.DeleteFunc(h.owed(), func(e status.OwedEntry) bool { return e.OfferedBy != "" })
}

// Owed returns a mirror's open entries. They include the tails that an aborted return may have deleted at Kafka.
func (svc *Service) Owed(ctx context.Context, name string) []status.OwedEntry {
	rec, err := svc.mirror(name)
	if err != nil || svc.env.VaultWriter == nil {
		return nil
	}
	var h holdings
	h.Entries = svc.ledger.Stored(ctx, name)
	if rec.Return == nil || rec.Return.Phase != meta.ReturnAborted {
		return h.owed()
	}
	isOfAborted := map[string]bool{}
	for i, e := range h.Entries {
		if e.Kind == meta.LedgerTail {
			isOfAborted[e.ID] = e.Return == rec.Return.ID && !e.Carried
			h.Entries[i].Pending = false
		}
	}
	owed := h.owed()
	for i, e := range owed {
		if isOfAborted[e.Entry] && e.Reason == status.OwedLeftOver {
			owed[i].Reason = status.OwedAborted
		}
	}
	return owed
}

// Waive records that the operator has purged this node's copy of a vault entry. For an entry that this node does not have,
// it reports whether the ledger has given it up, because no other node has it either.
func (svc *Service) Waive(ctx context.Context, id string) (bool, error) {
	changed, err := svc.ledger.Waive(ctx, id)
	if err != nil {
		return false, fmt.Errorf("the metadata still lists entry %s, so repeat the purge: %w", id, err)
	}
	return changed, nil
}

// EnterVault updates the ledger, and so the states of this node's vault entries. It waits for at most a second.
func (svc *Service) EnterVault(ctx context.Context) {
	if svc.env.VaultWriter != nil {
		svc.ledger.Enter(ctx)
	}
}
