package metasync

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/sourceloss"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/mirror/eventlog"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/status"
)

// removalKind is one kind of item that a sync can remove.
type removalKind struct {
	sync, noun string
	area       verdict.Area
}

var (
	aclRemovals     = removalKind{host.SyncACLs, "ACL", verdict.ACLs}
	userRemovals    = removalKind{host.SyncScram, "SCRAM credential", verdict.Users}
	quotaRemovals   = removalKind{SyncQuotas, "quota", verdict.Features}
	settingRemovals = removalKind{host.SyncConfigs, "topic setting", verdict.Settings}

	removalKinds = []removalKind{aclRemovals, userRemovals, quotaRemovals, settingRemovals}
)

// guards holds a sourceloss.Guard for each kind of removal.
type guards struct {
	mu     sync.Mutex
	byKind map[removalKind]*sourceloss.Guard // guarded by mu
	// agreedIn has, by kind, the mirror generation in which the source has had every item since a failback.
	agreedIn sync.Map
}

func (g *guards) with(kind removalKind, f func(*sourceloss.Guard)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.byKind[kind] == nil {
		g.byKind[kind] = &sourceloss.Guard{}
	}
	f(g.byKind[kind])
}

func (g *guards) held(kind removalKind) (items []string) {
	g.with(kind, func(guard *sourceloss.Guard) { items = guard.Held() })
	return items
}

// isRecorded reports whether the mirror's record says that removals of a kind are held.
func (syncer *Syncer) isRecorded(kind removalKind) bool {
	e, ok := syncer.link.Node.Image().Mirror(syncer.link.Name)
	return ok && slices.Contains(e.Record.HeldRemovals, kind.sync)
}

// isStillInUse reports whether the topics that a failback has left writable may need items that the source lacks.
// Once it has had them all, a removal is an ordinary revocation.
func (syncer *Syncer) isStillInUse(kind removalKind, back failback) bool {
	agreedIn, _ := syncer.guards.agreedIn.Load(kind)
	return back.leftWritable && kind != settingRemovals && agreedIn != syncer.link.Record().StartID
}

// hold returns the missing items that must stay here. Every sync calls it before it removes anything.
func (syncer *Syncer) hold(ctx context.Context, kind removalKind, l sourceloss.Listing) (keep map[string]bool, err error) {
	back := syncer.failbackIn(syncer.link.Node.Image())
	if back.mayGoBack && (kind == userRemovals || kind == quotaRemovals) { // failback.keeps decides about ACLs
		keep = map[string]bool{}
		for _, item := range l.Missing {
			keep[item] = true
		}
		return keep, nil
	}
	l.StillInUse = syncer.isStillInUse(kind, back)
	if l.StillInUse && !back.mayGoBack && len(l.Missing) == 0 {
		syncer.guards.agreedIn.Store(kind, syncer.link.Record().StartID)
	}
	before := syncer.guards.held(kind)
	isFresh := func(item string) bool { _, held := slices.BinarySearch(before, item); return !held }
	if l.AreRights && len(l.Missing) > 0 || slices.ContainsFunc(l.Missing, isFresh) {
		if l.Wiped, err = syncer.IsWiped(ctx); err != nil {
			return nil, err
		}
	}
	l.Recorded = syncer.isRecorded(kind)
	syncer.guards.with(kind, func(g *sourceloss.Guard) { keep = g.Decide(l) })
	image := syncer.link.Node.Image()
	if !syncer.writesSecurity(image) {
		return keep, nil
	}
	fresh := slices.DeleteFunc(slices.Clone(l.Missing), func(item string) bool { return !keep[item] || !isFresh(item) })
	if resumed := l.Recorded && len(before) == 0; len(fresh) > 0 && !resumed {
		syncer.emit(eventlog.RemovalsHeld, "", syncer.heldText(kind, fresh))
	}
	if holds := len(keep) > 0; holds != l.Recorded {
		syncer.warnUnsaved(syncer.link.Update(ctx, syncer.link.Name, func(rec *meta.MirrorRecord) error {
			rec.HeldRemovals = slices.DeleteFunc(slices.Clone(rec.HeldRemovals), func(name string) bool { return name == kind.sync })
			if holds {
				rec.HeldRemovals = append(rec.HeldRemovals, kind.sync)
			} else if kind == settingRemovals { // the vault may have the only copy of the records before a gap
				rec.HoldEndedAt = syncer.link.Node.Now()
			}
			return nil
		}))
	}
	return keep, nil
}

func (syncer *Syncer) heldText(kind removalKind, items []string) string {
	if len(items) > 0 && syncer.isStillInUse(kind, syncer.failbackIn(syncer.link.Node.Image())) {
		return fmt.Sprintf("the source lacks %s, which the topics that the failback has left writable may need; still in force here: %s",
			phrase.Count(len(items), kind.noun), phrase.Names(items))
	}
	if len(items) == 0 {
		return "the source appears to have lost " + kind.noun + "s, which stay in force here"
	}
	return fmt.Sprintf("the source appears to have lost %s; still in force here: %s", phrase.Count(len(items), kind.noun), phrase.Names(items))
}

// removed records that a sync has removed an item. topic may be empty.
func (syncer *Syncer) removed(kind removalKind, topic, item string) {
	syncer.emit(eventlog.SyncRemoved, topic, "removed "+kind.noun+": "+phrase.Brief(item))
}

// LossNotes reports what the source appears to have lost.
func (syncer *Syncer) LossNotes() (notes []verdict.Note) {
	accept := "if that was intended, run tidemark mirror accept-removals " + syncer.link.Name
	if lost := syncer.unacceptedTopics(); len(lost) > 0 {
		notes = append(notes, verdict.Note{Area: verdict.Topics, Level: verdict.Fail, Kind: verdict.Unproven,
			Fix: "fail over, and restore any other topics that `tidemark mirror history` lists as deleted; or, " + accept,
			Detail: "the source appears to have lost its state: most or all of its topics have disappeared, including " +
				phrase.Names(lost)})
	} else if moved := syncer.failedOverTopics(syncer.link.SourceLoss()); len(moved) > 0 {
		notes = append(notes, verdict.Note{Area: verdict.Topics, Level: verdict.Warn, Kind: verdict.Held,
			Fix: "once the source is intact, run tidemark mirror accept-removals " + syncer.link.Name,
			Detail: "the source's deletions are not copied, because it has lost topics that have since failed over: " +
				phrase.Names(moved)})
	}
	for _, kind := range removalKinds {
		if held := syncer.guards.held(kind); len(held) > 0 || syncer.isRecorded(kind) {
			notes = append(notes, verdict.Note{Area: kind.area, Level: verdict.Fail, Kind: verdict.Held,
				Detail: syncer.heldText(kind, held), Fix: "restore them at the source; or, " + accept})
		}
	}
	return notes
}

// unacceptedTopics lists the topics that the present loss took, as of the last listing.
func (syncer *Syncer) unacceptedTopics() []string {
	loss := syncer.link.SourceLoss()
	if loss == nil {
		return nil
	}
	syncer.topics.mu.Lock()
	listed := syncer.topics.listed
	syncer.topics.mu.Unlock()
	return syncer.lostTopics(loss, listed)
}

// AcceptRemovals copies the removals that are held, and turns lost topics into kept copies.
func (syncer *Syncer) AcceptRemovals(ctx context.Context, req status.RemovalRequest) (status.Removal, error) {
	if len(req.Topics) > 0 {
		return status.Removal{}, fmt.Errorf("%w: removals cannot be accepted for single topics", mirrorconfig.ErrSpec)
	}
	if _, err := syncer.ListTopics(ctx); err != nil {
		return status.Removal{}, err
	}
	var items []status.RemovedItem
	for _, topic := range syncer.unacceptedTopics() {
		items = append(items, status.RemovedItem{Kind: "topic", Name: topic, Detail: "its records stay here as a kept copy"})
	}
	for _, topic := range syncer.failedOverTopics(syncer.link.SourceLoss()) {
		items = append(items, status.RemovedItem{Kind: "topic", Name: topic, Detail: "it has failed over, and stays writable here"})
	}
	held := map[removalKind][]string{}
	for _, kind := range removalKinds {
		if syncer.isRecorded(kind) || len(syncer.guards.held(kind)) > 0 {
			if err := syncer.syncOnce(ctx, kind); err != nil && !errors.Is(err, errElsewhere) {
				return status.Removal{}, fmt.Errorf("cannot compare the source's %ss: %w", kind.noun, err)
			}
		}
		held[kind] = syncer.guards.held(kind)
		for _, item := range held[kind] {
			items = append(items, status.RemovedItem{Kind: kind.noun, Name: item})
		}
	}
	out, err := req.Planned(items)
	if err != nil || req.DryRun || len(items) == 0 {
		return out, err
	}
	syncer.accepting.Add(1)
	defer syncer.accepting.Add(-1)
	for _, kind := range removalKinds {
		if len(held[kind]) == 0 {
			continue
		}
		if err := syncer.accept(ctx, kind, held[kind]); err != nil {
			return out, fmt.Errorf("not every %s was removed; run the command again: %w", kind.noun, err)
		}
	}
	return out, syncer.endLoss(ctx)
}

// accept removes held items, and confirms with a second round that they are gone.
func (syncer *Syncer) accept(ctx context.Context, kind removalKind, items []string) error {
	syncer.guards.with(kind, func(g *sourceloss.Guard) { g.Accept(items) })
	err := syncer.syncOnce(ctx, kind)
	if err == nil {
		err = syncer.syncOnce(ctx, kind)
	}
	var left int
	syncer.guards.with(kind, func(g *sourceloss.Guard) { left = g.Withdraw() })
	if err == nil && left > 0 {
		err = fmt.Errorf("%d could not be compared with the source; see `tidemark mirror describe %s`", left, syncer.link.Name)
	}
	return err
}

// syncOnce runs one round of the sync of a kind.
func (syncer *Syncer) syncOnce(ctx context.Context, kind removalKind) (err error) {
	src, ok := syncer.link.Client.(interface {
		securitySource
		quotaSource
	})
	switch {
	case kind == settingRemovals:
		md, err := syncer.ListTopics(ctx)
		if err != nil {
			return err
		}
		return syncer.syncConfigs(ctx, md, syncer.takeTopics(ctx, md))
	case !ok:
	case kind == aclRemovals:
		_, err = syncer.syncACLs(ctx, src)
	case kind == userRemovals:
		_, err = syncer.syncScram(ctx, src)
		if errors.Is(err, errNoExport) {
			return nil
		}
	case kind == quotaRemovals:
		listed, listErr := src.Quotas(ctx)
		_, err = syncer.syncQuotas(ctx, listed, listErr)
	}
	return err
}
