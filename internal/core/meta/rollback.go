package meta

import (
	"cmp"
	"fmt"

	"tidemark/internal/core/types"
)

// checkContinues returns ErrWentBack if next cannot have followed from i, whatever its revision:
// a restore can move the store's revision forward, but the keys keep theirs.
func (i *Image) checkContinues(next *Image) error {
	if i.revision == 0 {
		return nil // nothing was seen
	}
	return cmp.Or(
		checkEntries("node", i.nodes, next.nodes, i.revision),
		checkEntries("broker", i.brokers, next.brokers, i.revision),
		checkEntries("topic", i.topics, next.topics, i.revision),
		checkEntries("partition", i.partitions, next.partitions, i.revision),
		checkEntries("mirror", i.mirrors, next.mirrors, i.revision),
		checkEntries("drill", i.drills, next.drills, i.revision),
		checkEntries("broker config", i.brokerConfigs, next.brokerConfigs, i.revision),
		checkEntries("client or group config", i.entities, next.entities, i.revision),
		checkPermanent("producer ids", i.producerIDs, next.producerIDs),
		checkPermanent("feature levels", i.features, next.features),
	)
}

// checkEntries requires that every entry last written at or before seen was known at that revision.
func checkEntries[ID comparable, R any](kind string, old, next tree[ID, *Entry[ID, R]], seen Revision) error {
	for id, e := range next.all() {
		if e.ModRevision > seen {
			continue
		}
		if was, known := old.get(id); !known || was.ModRevision != e.ModRevision {
			return fmt.Errorf("%w: it has %s %v as of revision %d, which had been changed or deleted by revision %d",
				ErrWentBack, kind, id, e.ModRevision, seen)
		}
	}
	return nil
}

// checkPermanent checks a record that is never deleted.
func checkPermanent[R any](kind string, old, next *Entry[struct{}, R]) error {
	if old != nil && (next == nil || next.ModRevision < old.ModRevision) {
		return fmt.Errorf("%w: it lacks the %s of revision %d", ErrWentBack, kind, old.ModRevision)
	}
	return nil
}

// Confirmed returns a revision of i that the reloaded image next is known to descend from, or 0.
// A node advances its own record only from the revision that it has seen, so a store that
// has the record also has the history up to that revision (R35).
func (i *Image) Confirmed(next *Image, self types.BrokerID) Revision {
	was, known := i.NodeEntry(self)
	now, exists := next.NodeEntry(self)
	if !known || !exists || now.CreateRevision != was.CreateRevision || now.ModRevision < was.ModRevision {
		return 0
	}
	return was.ModRevision
}

// IsConfirmed reports whether what was written at a revision and is gone after d was removed on purpose.
// Otherwise a rollback may have lost it, and its data must be kept.
func (d *Delta) IsConfirmed(written Revision) bool { return !d.Reloaded || written <= d.Confirmed }
