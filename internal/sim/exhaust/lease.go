package exhaust

import (
	"tidemark/internal/core/replica"
	"tidemark/internal/core/types"
)

// expire ends the registration of a running node. The search has no clock, so a leader never notices that its
// follower has stopped fetching. Safety must not depend on that.
func (x *step) expire(c, i int) {
	n := x.node(c, i)
	n.expired = true
	n.leaseless = x.w.rules.aloneWithoutLease || replica.ServesWithoutLease(n.rec, func(types.BrokerID) bool { return true })
}

// registerAgain gives the process a new registration, which says that it has lost nothing.
func (x *step) registerAgain(c, i int) {
	n := x.node(c, i)
	n.expired, n.leaseless = false, false
	n.mark = n.epoch
	x.start(c, i)
}
