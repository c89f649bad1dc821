// Package fate decides what becomes of a vault entry: whether its records are owed, why they wait, and when it may be removed.
//
// Describe and Enter make its record in the ledger. Decide and Survey read that record, and the statuses, the review, the purge
// and the background cleanup all follow them. See docs/internals/ledger.md.
package fate

import (
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

// Cause is why records were saved, as far as a decision depends on that.
type Cause int8

// The causes of an Entry.
const (
	Truncation Cause = iota // any other truncation
	Divergence              // a follower or a mirror has followed another leader's log
	Consistent              // a consistent failover has truncated or aborted the records
	Tail                    // only Kafka had the records, which follow the failover point
	Older                   // only Kafka had the records, which precede the failover point
	Returned                // the records were written here, and a return or a failback has replaced the log
)

// Entry is what a node's files say about its copy of a vault entry.
type Entry struct {
	ID string
	types.TopicPartition
	TopicID types.TopicID
	Cause   Cause
	// To is the offset after the last record, and At is when the records were saved.
	From, To types.Offset
	At       types.Millis
	// DataRecords leaves out markers and aborted records. HasOnlyHidden is set if the entry is known to have nothing else.
	Records, DataRecords int64
	HasOnlyHidden        bool

	IsDamaged, IsReplayed bool
	// HasEndedReplay is set after a replay into the entry's topic, even if that has left out records. IsUndecided is set if the
	// operator did not choose to leave them out. HasReachedGroups is set if it has also appended what an append had kept.
	HasEndedReplay, IsUndecided, HasReachedGroups bool
	// IsVerified is set if a return has read all of the records back from Kafka.
	IsVerified bool
	// MayBeOnlyCopy is set if no retention and no deletion has asked for the removal of the records.
	MayBeOnlyCopy bool
	// FollowsSource is set if a mirror has truncated the records to follow its source, and FollowsLoss if that was because Kafka
	// had lost them.
	FollowsSource, FollowsLoss bool

	// HasPlaceAtKafka is set once the node has noted where Kafka should have the records, which the next fields say.
	HasPlaceAtKafka    bool
	KafkaID            types.TopicID
	KafkaFrom, KafkaTo types.Offset
	// PromotedAt is the time of the failover that has left a tail, or 0.
	PromotedAt types.Millis
	// IsLost is set if Kafka has lost some of the records. IsUnprovable is also set if Kafka is expected to delete them.
	IsLost, IsUnprovable bool
	// IsOverwritten is set if Kafka may have had other records at their offsets since, and the ledger can record that.
	IsOverwritten bool

	// Truncated is nil unless the entry has a tail that was removed from Kafka's files.
	Truncated *TruncatedTail
}

// TruncatedTail has the fields of vault.Truncated that a decision depends on.
type TruncatedTail struct {
	FailedOverAt types.Millis
	Point        types.Offset
	// HasRecords is set unless it has only markers and aborted records.
	HasRecords bool
}

func (e *Entry) isFromKafka() bool { return e.Cause == Tail || e.Cause == Older }

// Facts is all that a decision depends on.
type Facts struct {
	// Entry is nil on a node that has no copy. The decision then has no State, and removes nothing.
	Entry *Entry
	// Record is the entry's record in the ledger. It is nil if the entry needs no record, or the record cannot be read.
	Record *meta.LedgerRecord
	// IsEntered is set if the ledger in the metadata has a key for the entry. Otherwise Record is the record that a node would
	// store there.
	IsEntered bool
	// Return is the newest return of the entry's mirror, or nil.
	Return *meta.Return
	// HasProgress is set if a replay in order has written all that it may. The remaining records have keys with newer
	// values, or are records that no replay writes by default.
	HasProgress bool
	// IsOutdated is set if the node may have missed changes of the metadata.
	IsOutdated bool
}

// State says whether an entry's records are still needed. Expiry, a plain purge and the removal for disk space follow it.
type State string

// The states, as the vault reports them.
const (
	Owed      State = "owed"
	Protected State = "protected"
	Verified  State = "verified"
	Replayed  State = "replayed"
	Saved     State = "saved"
)

// Removal says when an entry may be removed. A lower value keeps it longer.
type Removal int8

// The times of a removal.
const (
	NotYet Removal = iota
	// OnceMirrored is when the standby has mirrored the entry's partition again, up to the end of the return's copy.
	OnceMirrored
	Now
)

// Decision is the fate of an entry.
type Decision struct {
	State State
	// IsOfIncident is set if the return's review covers the entry.
	IsOfIncident bool
	// Waits is the reason that the review gives for the entry. It is empty unless the records wait.
	Waits string
	// Owed is the reason that a status gives for the missing records outside a return's review. OfferedBy is ByReturn or
	// ByRestore if the status of that operation has better advice.
	Owed, OfferedBy string
	// IsSelected is set if the records wait, and the commands that take --return select them. Others are named by their ids.
	IsSelected bool
	// Purge says when `vault purge --return` may remove the entry. It does not apply to an entry that the review lists as
	// waiting, which the operator can waive.
	Purge Removal
	// IsOfRoundTrip is set if the entry comes from a return after a switchover, which has lost nothing. The node then removes
	// the entry without a command, at the time that Cleanup gives.
	IsOfRoundTrip bool
	Cleanup       Removal
}

// Decide returns an entry's fate.
func Decide(f Facts) (d Decision) {
	if f.Record != nil && f.Record.IsOpen() {
		d.Owed, d.OfferedBy = f.whyOwed()
		d.Waits = f.whyWaits(d.Owed)
	}
	d.IsOfIncident = f.isRecordOfIncident()
	isFinished := f.Return != nil && f.Return.Phase == meta.ReturnDone
	isListed := d.Waits != "" && len(f.Record.Holders) > 0 && isOfferedBy(f.Return, f.Record)
	d.IsSelected = isFinished && (isListed || d.Waits != "" && d.IsOfIncident)
	if f.Entry == nil {
		return d
	}
	d.State = f.state()
	d.IsOfRoundTrip = f.isOfRoundTrip(d.State)
	if d.IsOfRoundTrip {
		d.Cleanup = f.cleanup(d.State)
	} else if f.wasSavedForIncident() {
		d.IsOfIncident = true
	}
	if d.IsOfIncident {
		d.Purge = f.purge(d.State)
	}
	return d
}
