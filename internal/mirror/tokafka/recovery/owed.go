package recovery

import (
	"context"
	"slices"
	"sync"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/fate"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/ledger"
)

// holdings are what the vaults have for a mirror.
type holdings struct {
	ledger.View
	mirror *meta.MirrorRecord
	// listed has the entries that a status names.
	listed []fate.Listed
	// err says why entries may be missing.
	err error
}

// sharedView is the context's key for a mirror's view, by its name.
type sharedView string

// AskOnce returns a context in which all statuses of a mirror share one request to the nodes.
func (svc *Service) AskOnce(ctx context.Context, name string) context.Context {
	return context.WithValue(ctx, sharedView(name), sync.OnceValues(func() (ledger.View, error) { return svc.ledger.View(ctx, name) }))
}

// read asks all running nodes.
func (svc *Service) read(ctx context.Context, rec *meta.MirrorRecord) holdings {
	h := holdings{mirror: rec}
	if view, isShared := ctx.Value(sharedView(rec.Name)).(func() (ledger.View, error)); isShared && svc.env.VaultWriter != nil {
		h.View, h.err = view()
	} else if svc.env.VaultWriter != nil {
		h.View, h.err = svc.ledger.View(ctx, rec.Name)
	}
	h.listed = fate.Survey(rec, h.Entries, func(id string) bool { return h.Tallies[id].Overtaken > 0 })
	return h
}

// readIfWaiting is read, but asks no other node unless the ledger has waiting records. A return in progress is polled, so then
// it waits for no node unless the context is from AskOnce.
func (svc *Service) readIfWaiting(ctx context.Context, rec *meta.MirrorRecord) holdings {
	mayWait := !rec.Return.Active() || ctx.Value(sharedView(rec.Name)) != nil
	if mayWait {
		svc.EnterVault(ctx)
	}
	stored := fate.Survey(rec, svc.ledger.Stored(rec.Name), func(string) bool { return false })
	if mayWait && slices.ContainsFunc(stored, func(l fate.Listed) bool { return l.Waits != "" }) {
		return svc.read(ctx, rec)
	}
	return holdings{mirror: rec, listed: stored}
}

// held returns the entries of some kinds that a node has, which may be down.
func (h holdings) held(kinds ...string) []fate.Record {
	return slices.DeleteFunc(slices.Clone(h.Entries), func(e fate.Record) bool {
		return !slices.Contains(kinds, e.Kind) || len(e.Holders) == 0
	})
}

// waiting counts an entry's waiting records. Without a running holder's tally, that is an upper bound.
func (h holdings) waiting(l fate.Listed) int64 {
	if t, isCounted := h.Tallies[l.ID]; isCounted {
		return min(l.Records, t.Records-t.Written)
	}
	return l.Records
}

// owed returns the waiting entries, except those that the status of some operations offers.
func (h holdings) owed(offeredBy ...string) (owed []status.OwedEntry) {
	for _, l := range h.listed {
		if l.Waits != "" && !slices.Contains(offeredBy, l.OfferedBy) {
			owed = append(owed, status.OwedEntry{
				Entry: l.ID, Topic: l.Topic, Partition: l.Partition, Records: h.waiting(l), Reason: l.Owed, OfferedBy: l.OfferedBy,
			})
		}
	}
	return owed
}

// Owed returns the entries of a mirror's review, with the reasons that apply outside it.
func (svc *Service) Owed(ctx context.Context, name string) []status.OwedEntry {
	mirror, exists := svc.env.Node.Image().Mirror(name)
	if !exists {
		return nil
	}
	return svc.readIfWaiting(ctx, mirror.Record).owed()
}

// TailsToDeliver returns the open tails of the topics that a return delivers, in the order of their replay, and the topics that
// have others. Tails that an earlier return has left stay the operator's decision.
func (svc *Service) TailsToDeliver(
	ctx context.Context, rec *meta.MirrorRecord,
) (open []status.SavedTail, delivered []string, err error) {
	h := svc.read(ctx, rec)
	for _, e := range fate.WithoutShorter(h.held(meta.LedgerTail, meta.LedgerKept)) {
		if t := rec.Return.Topic(e.Topic); t == nil || !t.Deliver || e.Return != rec.Return.ID || e.Carried || e.Older {
			continue
		}
		if e.State == meta.LedgerOwed {
			open = append(open, tailOf(e, fate.Advice{}))
		}
		if e.State != meta.LedgerOwed || h.Tallies[e.ID].Written > 0 {
			delivered = append(delivered, e.Topic)
		}
	}
	return open, delivered, h.err
}

// Unreplayed returns the plans that a new return takes over, because a mirror stores only its newest return. They are those of
// the topics whose tails may still wait.
func (svc *Service) Unreplayed(ctx context.Context, rec *meta.MirrorRecord) []meta.ReturnTopic {
	last := rec.Return
	isDeleted := func(t meta.ReturnTopic) bool { return rec.HasDeleted(t.KafkaID) }
	if last == nil {
		return nil
	}
	if last.Phase != meta.ReturnDone { // the new plan covers an aborted return's own tails
		return slices.DeleteFunc(slices.Clone(last.Unreplayed), isDeleted)
	}
	h := svc.read(ctx, rec)
	isLeft := map[string]bool{}
	for _, l := range h.listed {
		isLeft[l.Topic] = isLeft[l.Topic] || l.IsTail() && l.List != fate.Unlisted
	}
	isIncomplete := h.unsearched(svc.env.Node.Image()) != ""
	return slices.DeleteFunc(slices.Concat(last.Unreplayed, last.Topics), func(t meta.ReturnTopic) bool {
		isNeeded := isLeft[t.Name] || isIncomplete && t.Replay != nil
		return !isNeeded || isDeleted(t)
	})
}
