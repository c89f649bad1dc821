package failover

import (
	"slices"

	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/types"
)

// searchDepths are the limits within which a search for the consistent point reads the logs, in the order in
// which it tries them. Any depth gives a safe point or none, and the last seconds almost always give the best.
var searchDepths = []core.TxnDepth{{Ms: 10_000, Bytes: 1 << 20}, {Ms: 120_000, Bytes: 16 << 20}, {}}

// mayImproveWithDepth reports whether the point gives up a transaction whose records the search has not reached.
// Their epoch and time could show that fewer others must be given up with it.
func (c *consistent) mayImproveWithDepth() bool {
	if c.truncated() == 0 {
		return false
	}
	for i := range c.facts {
		f := &c.facts[i]
		unreadEnd := func(e core.TxnEnd) bool { return e.At >= c.cuts[i] && e.First == types.NoOffset && e.Last == 0 }
		unreadOpen := func(o core.TxnOpen) bool { return o.Last < f.From }
		if f.From > f.Start && (slices.ContainsFunc(f.Ends, unreadEnd) || slices.ContainsFunc(f.Open, unreadOpen)) {
			return true
		}
	}
	return false
}
