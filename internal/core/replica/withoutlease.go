package replica

import (
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

// ServesWithoutLease reports whether a leader that cannot renew its lease may continue (R10).
//
// A clean election picks a member of the ISR, which stops fetching before it leads. So whatever the whole ISR
// confirms is safe, and a follower's silence is the first sign of a successor. A leader that is alone in its ISR
// would get no such sign, and continues only if no other replica exists.
func ServesWithoutLease(r *meta.PartitionRecord, isFetching func(types.BrokerID) bool) bool {
	if len(r.ISR) == 1 {
		return len(r.Replicas) == 1
	}
	return !slices.ContainsFunc(r.ISR, func(m meta.ISRMember) bool { return m.ID != r.Leader && !isFetching(m.ID) })
}
