package kernel

import (
	"time"

	"tidemark/internal/metastore/mem"
)

// DrawStoreFault draws what happens to a transaction at a metadata store: a fault with
// probability p. It calls changed after releasing a late transaction.
func DrawStoreFault(n *Network, store *mem.Store, p float64, changed func()) mem.Fault {
	d := n.k.Dice("transactions")
	if n.Calm || !d.Chance(p) {
		return mem.NoFault
	}
	f := []mem.Fault{mem.UnknownApplied, mem.UnknownNotApplied, mem.UnknownLate, mem.Unavailable}[d.IntN(4)]
	n.k.Note("store", "a transaction's fate: %s", [...]string{"", "unknown, applied", "unknown, not applied", "unknown, applied late", "unavailable"}[f])
	if f == mem.UnknownLate {
		n.k.After(d.Around(2*time.Second), "late transaction", func() {
			if store.ReleaseLate() > 0 {
				n.k.Probe("store: late transaction applied")
			}
			changed()
		})
	}
	return f
}
