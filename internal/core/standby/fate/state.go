package fate

import (
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/txnhistory"
)

// state follows the ledger's record if the entry has one. An entry without a record may just not have reached the ledger yet,
// so only the entry's own files can show that it needs no protection.
func (f Facts) state() State {
	e := f.Entry
	switch {
	case f.IsEntered && (f.Record == nil || f.Record.IsOpen()):
		return Owed
	case e.IsReplayed, f.IsEntered && !e.IsDamaged && IsWhollyReplayed(f.Record):
		return Replayed
	case f.IsEntered:
		return Protected
	case e.IsVerified:
		return Verified
	case e.MayBeOnlyCopy, e.HasPlaceAtKafka:
		return Protected
	case f.IsOutdated && e.Cause == Divergence: // only the ledger shows that a follower's copy has records that Kafka has lost
		return Protected
	}
	return Saved
}

// IsWhollyReplayed reports whether a ledger record shows that all of its entry has been replayed. That is false for the kinds
// that are closed although a replay can leave records out, such as excluded records. r may be nil.
func IsWhollyReplayed(r *meta.LedgerRecord) bool {
	wholeKinds := []string{meta.LedgerSaved, meta.LedgerLost, meta.LedgerDeleted, meta.LedgerLeftover}
	return r != nil && r.State == meta.LedgerDelivered && (r.IsTail() || slices.Contains(wholeKinds, r.Kind))
}

// purge returns Decision.Purge, which depends only on the entry's own partition. Until that partition is mirrored again, the
// entry may be the only copy outside Kafka.
func (f Facts) purge(state State) Removal {
	switch {
	case state == Replayed:
		return Now
	case state == Owed && f.Record != nil && f.Entry.isFromKafka(): // the review lists a longer copy of the same records
		return Now
	case state == Owed, state == Verified: // the mirror has yet to confirm a verified entry
		return NotYet
	case f.Return.Topic(f.Entry.Topic) == nil: // the topic was deleted on request, so nothing will be mirrored
		return Now
	}
	return OnceMirrored
}

// IsPurgedByStreams reports whether Kafka Streams deletes a returned topic's records once it has processed them.
func IsPurgedByStreams(t *meta.ReturnTopic) bool {
	return txnhistory.IsRepartition(t.Name) && !t.Unpurged
}

// isOfRoundTrip reports whether a finished return after a switchover has made an entry that no operator needs to see.
func (f Facts) isOfRoundTrip(state State) bool {
	e := f.Entry
	t := f.Return.Topic(e.Topic)
	if t == nil || state == Owed || !f.Return.FollowsSwitchover() || !f.wasSavedForIncident() {
		return false
	}
	isPurged := IsPurgedByStreams(t)
	switch e.Cause {
	case Older:
		return isPurged && int(e.Partition) < len(t.Partitions) && !t.Partitions[e.Partition].ObsoleteTail.IsZero()
	case Returned:
		return !t.MayExpire && !e.IsUnprovable && (isPurged || state != Protected)
	}
	return false
}

// cleanup returns Decision.Cleanup. A new entry stays, because its state is Saved or Verified until the node has compared the
// entry with the mirrored log.
func (f Facts) cleanup(state State) Removal {
	if state == Replayed || f.Entry.Cause == Older || state == Protected && f.Entry.HasPlaceAtKafka {
		return OnceMirrored
	}
	return NotYet
}
