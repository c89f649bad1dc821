package control

import (
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

// CanDoWithout reports whether a stalled broker may let its registration end. Another broker must be there to take
// over, and no unclean election may then replace the only replica that has all records.
func CanDoWithout(image *meta.Image, id types.BrokerID, allowsUnclean func(*meta.Topic) bool) bool {
	for p := range image.Partitions() {
		r := p.Record
		if r == nil || len(r.Replicas) == 1 || len(r.ISR) > 1 || !r.InISR(id) {
			continue
		}
		if t, ok := image.Topic(p.ID.Topic); ok && allowsUnclean(t) {
			return false
		}
	}
	for b := range image.Brokers() {
		if b.ID != id && !b.Record.Draining {
			return true
		}
	}
	return false
}

// Withdrawal compares the partitions that take writes with acks=all with and without a stalled broker.
type Withdrawal struct {
	// Freed counts the broker's replicas that complete no appends, and whose partitions have enough other in-sync replicas.
	Freed int
	// Needed counts the partitions of its working replicas that reach their minimum ISR only with it.
	Needed int
	// Missed also counts those that need further brokers too.
	Missed int
}

// WeighWithdrawal counts in the same way whether or not the broker is registered, so that it does not return to
// what has made it leave.
func WeighWithdrawal(image *meta.Image, id types.BrokerID, isStuck func(meta.PartitionID) bool) (w Withdrawal) {
	for p := range image.Partitions() {
		r := p.Record
		if r == nil || !slices.Contains(r.Replicas, id) {
			continue
		}
		others := 0
		for _, m := range r.ISR {
			if m.ID != id && stays(image, m) {
				others++
			}
		}
		switch stuck, missing := isStuck(p.ID), r.MinISRNow()-others; {
		case stuck && missing <= 0:
			w.Freed++
		case stuck:
		case missing == 1:
			w.Needed++
			w.Missed++
		case missing > 1:
			w.Missed++
		}
	}
	return w
}

// Helps reports whether the broker should withdraw. Slow syncs alone are no reason: other brokers may have them too,
// and each would count on the others. halted is set if it cannot write to a directory or to the metadata store.
func (w Withdrawal) Helps(halted bool) bool {
	if w.Needed > 0 {
		return w.Freed > w.Needed
	}
	return halted || w.Freed > 0
}
