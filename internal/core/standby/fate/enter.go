package fate

import (
	"bytes"
	"maps"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

// Copy is a readable entry of a node's vault.
type Copy struct {
	ID string
	// Replayed is set if the vault has recorded a complete replay of it, and HasReachedGroups is as in Entry.
	Replayed, HasReachedGroups bool
	// Replaces has the ids of the entries that were purged because this one has all their records.
	Replaces []string
	// Record is the result of Describe.
	Record *meta.LedgerRecord
}

// Changes are the new records by entry id. A nil one is deleted.
type Changes = map[string]*meta.LedgerRecord

// Enter returns the changes that make the ledger agree with one node's vault.
func Enter(image *meta.Image, self types.BrokerID, copies []Copy) Changes {
	wanted, isHeld, delivered := Changes{}, map[string]bool{}, ranges{}
	for e := range image.Ledger() {
		if e.Record.State == meta.LedgerDelivered {
			delivered.add(e.Record)
		}
	}
	isReplaced := map[string]bool{}
	for _, c := range copies {
		isHeld[c.ID] = true
		for _, id := range c.Replaces {
			isReplaced[id] = true
		}
		stored := recordOf(image, c.ID)
		next := merge(image, self, stored, c)
		if next != nil && delivered.covers(next) {
			next.State = meta.LedgerDelivered
		}
		if !isSame(stored, next) {
			wanted[c.ID] = next
		}
	}
	for e := range image.Ledger() {
		switch {
		case isHeld[e.ID]:
		case isReplaced[e.ID]:
			maps.Copy(wanted, Waive(image, self, e.ID))
		case slices.Contains(e.Record.Holders, self):
			wanted[e.ID] = withoutHolder(*e.Record, self)
		}
	}
	return wanted
}

func recordOf(image *meta.Image, id string) *meta.LedgerRecord {
	if e, found := image.LedgerEntry(id); found {
		return e.Record
	}
	return nil
}

func isSame(a, b *meta.LedgerRecord) bool {
	if a == nil || b == nil {
		return a == b
	}
	return bytes.Equal(a.Encode(), b.Encode())
}

// merge returns a new record for an entry that this node holds, or nil if the entry needs none. Holders describe an entry
// slightly differently, so the first description stands until its return advances.
func merge(image *meta.Image, self types.BrokerID, stored *meta.LedgerRecord, c Copy) *meta.LedgerRecord {
	switch described := c.Record; {
	case described == nil && stored == nil:
		return nil
	case described == nil:
		return mergeUndescribed(image, self, *stored, c)
	case stored == nil:
		return withHolder(*described, self)
	case described.Kind == meta.LedgerSaved && stored.Kind != described.Kind && isOfNewestReturn(image, stored):
		return mergeUndescribed(image, self, *stored, c) // another holder knows that Kafka no longer has the records
	}
	next, state := *stored, laterState(stored.State, c.Record.State)
	isAdvanced := c.Record.Return != stored.Return || c.Record.Pending != stored.Pending || stored.Kind == meta.LedgerLeftover ||
		stored.Kind == meta.LedgerSaved && c.Record.Kind != stored.Kind
	if isAdvanced {
		next = *c.Record
		next.Holders = stored.Holders
	}
	next.Overwritten = stored.Overwritten || c.Record.Overwritten
	next.State = state
	if !c.canClose(&next) {
		next.State = stored.State
	}
	return withHolder(next, self)
}

// canClose is false if the copy's replays may only have found a kept tail in its place, behind the groups' positions.
func (c Copy) canClose(r *meta.LedgerRecord) bool {
	return r.Kind != meta.LedgerKept || r.Pending || c.HasReachedGroups
}

// mergeUndescribed takes an entry that none of the newest operations accounts for on this node.
func mergeUndescribed(image *meta.Image, self types.BrokerID, next meta.LedgerRecord, c Copy) *meta.LedgerRecord {
	if c.Replayed && c.canClose(&next) {
		next.State = meta.LedgerDelivered
	}
	switch {
	case next.Kind == meta.LedgerSaved && isLeftAtKafka(image, &next):
		return nil
	case isOfNewestReturn(image, &next) && !next.Pending: // another holder may have described it
	case next.Pending && next.Kind == meta.LedgerTail && next.IsOpen() && !returnsTopic(image, &next):
		next.Kind, next.Pending = meta.LedgerLeftover, false // an aborted return may have deleted them
	case next.Pending && !isOfNewestReturn(image, &next): // Kafka has them, or the later return would have taken them over
		return nil
	case !next.IsOpen():
		return withoutHolder(next, self)
	case !slices.Contains([]string{meta.LedgerLost, meta.LedgerDeleted, meta.LedgerKept, meta.LedgerSaved}, next.Kind) &&
		!next.Pending:
		next.Kind = meta.LedgerLeftover
	}
	return withHolder(next, self)
}

// isLeftAtKafka reports whether a return that followed the save of a tail has made the log that has it the primary's, or has
// carried a deletion that covers it.
func isLeftAtKafka(image *meta.Image, r *meta.LedgerRecord) bool {
	mirror, exists := image.Mirror(r.Mirror)
	if !exists || r.Overwritten {
		return false
	}
	ret := mirror.Record.Return
	t := ret.Topic(r.Topic)
	if t == nil || !ret.Committed() || int(r.Partition) >= len(t.Partitions) {
		return false
	}
	if r.SavedAt < t.PromotedAt || r.SavedAt > ret.OpenedAt { // it is from another failover
		return false
	}
	p := t.Partitions[r.Partition]
	isKept := t.KafkaID == r.TopicID && !t.Recreates() && len(p.Truncated) == 0
	return p.ObsoleteTail == r.TopicID || isKept && p.ExpiredBelow <= r.From && r.To <= p.End
}

func isOfNewestReturn(image *meta.Image, r *meta.LedgerRecord) bool {
	mirror, exists := image.Mirror(r.Mirror)
	return exists && mirror.Record.Return != nil && mirror.Record.Return.ID == r.Return
}

// returnsTopic reports whether the mirror's newest return includes an entry's topic, and so knows what Kafka has of it.
func returnsTopic(image *meta.Image, r *meta.LedgerRecord) bool {
	mirror, exists := image.Mirror(r.Mirror)
	return exists && mirror.Record.Return.Topic(r.Topic) != nil
}

func laterState(a, b string) string {
	return meta.LedgerStates[max(slices.Index(meta.LedgerStates, a), slices.Index(meta.LedgerStates, b))]
}

func withHolder(r meta.LedgerRecord, node types.BrokerID) *meta.LedgerRecord {
	r.Holders = slices.Compact(slices.Sorted(slices.Values(append(slices.Clip(r.Holders), node))))
	return &r
}

// withoutHolder keeps an open entry even if it has no holder left, because that is no evidence and no decision.
func withoutHolder(r meta.LedgerRecord, node types.BrokerID) *meta.LedgerRecord {
	r.Holders = slices.DeleteFunc(slices.Clone(r.Holders), func(holder types.BrokerID) bool { return holder == node })
	if len(r.Holders) == 0 && !r.IsOpen() {
		return nil
	}
	return &r
}

// Waive returns the change for a purge on one node, if there is any.
func Waive(image *meta.Image, self types.BrokerID, id string) Changes {
	stored := recordOf(image, id)
	if stored == nil {
		return nil
	}
	next := withoutHolder(*stored, self)
	switch {
	case next == nil || len(Members(image, next.Holders)) == 0:
		return Changes{id: nil}
	case isSame(stored, next):
		return nil
	}
	return Changes{id: next}
}

// Members leaves out the nodes that the cluster has forgotten.
func Members(image *meta.Image, nodes []types.BrokerID) []types.BrokerID {
	return slices.DeleteFunc(slices.Clone(nodes), func(id types.BrokerID) bool {
		_, isKnown := image.NodeEntry(id)
		_, isRunning := image.Broker(id)
		return !isKnown && !isRunning
	})
}

// ranges are entries that cover the shorter copies of their tails, such as those of `mirror save-tail`.
type ranges map[offsetSpace][]*meta.LedgerRecord

// isFinalTail takes a record that has an offsetSpace. Kafka has removed such a tail, or groups are past it.
func isFinalTail(r *meta.LedgerRecord) bool { return r.Kind != meta.LedgerDisplaced && !r.Pending }

func (all ranges) add(r *meta.LedgerRecord) {
	if space, ok := spaceOf(r); ok && isFinalTail(r) {
		all[space] = append(all[space], r)
	}
}

func (all ranges) covers(r *meta.LedgerRecord) bool {
	space, ok := spaceOf(r)
	return ok && isFinalTail(r) && slices.ContainsFunc(all[space], func(d *meta.LedgerRecord) bool {
		return d.From <= r.From && r.To <= d.To
	})
}
