package meta

import "tidemark/internal/core/types"

// SavedTail says how much of Kafka's log has been examined for unmirrored records since a partition's failover. It outlives
// the vault entries, which the operator may purge.
type SavedTail struct {
	// FailedOverAt is the time of that failover.
	FailedOverAt types.Millis `json:"failedOverAt,omitempty" level:"14"`
	// To is Kafka's end offset at the last save.
	To types.Offset `json:"to,omitempty" level:"14"`
	// Expired counts the unmirrored offsets that Kafka had deleted before they could be saved.
	Expired int64 `json:"expired,omitempty" level:"14"`
}

// TailSoFar returns what has been saved since the last failover. Before the first save, To is the failover point. It returns
// the zero value for a partition that has not failed over. r may be nil.
func (r *PartitionRecord) TailSoFar() SavedTail {
	failover := r.LastPromotion()
	switch {
	case failover == nil:
		return SavedTail{}
	case r.SavedTail.FailedOverAt == failover.At:
		return r.SavedTail
	}
	return SavedTail{FailedOverAt: failover.At, To: failover.LogEnd}
}
