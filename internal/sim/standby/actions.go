package standby

import (
	"fmt"
	"time"

	"tidemark/internal/sim/kernel"
)

// The actions of a plan. Each says what it did, or "" if there was nothing to do.

func (w *world) cutLink(d kernel.Dice) string {
	far := kernel.Pick(d, "source", "source", "store")
	return fmt.Sprintf("standby and %s %s", far, w.net.Sever(d, 15*time.Second, []string{"standby"}, []string{far}))
}

func (w *world) crashNow(kernel.Dice) string {
	if !w.node.alive() {
		return ""
	}
	w.node.crash()
	return "now"
}

func (w *world) crashInWrite(d kernel.Dice) string {
	if !w.node.alive() {
		return ""
	}
	w.node.disk.CrashIn = d.IntN(kernel.Pick(d, 3, 20, 100))
	return fmt.Sprintf("after %d more changes of the disk", w.node.disk.CrashIn)
}

func (w *world) restartCleanly(kernel.Dice) string {
	if !w.node.alive() || w.node.image == nil {
		return ""
	}
	w.node.run(w.node.shutDown)
	return "the node is stopped and started"
}

func (w *world) diskFull(d kernel.Dice) string {
	span := d.Between(500*time.Millisecond, 15*time.Second)
	room := int64(d.IntN(3000))
	w.full++
	w.setCapacity(room)
	w.k.After(span, "disk has room", func() {
		if w.full--; w.full == 0 {
			w.node.mem.SetCapacity(0)
		}
	})
	return fmt.Sprintf("%d bytes are left for %v", room, span.Round(time.Millisecond))
}

// setCapacity leaves room bytes on the node's disk.
func (w *world) setCapacity(room int64) {
	m := w.node.mem
	m.SetCapacity(0)
	m.SetCapacity(kernel.UsedBytes(m, "/") + room)
	w.k.Probe("disk: full")
}

func (w *world) diskError(d kernel.Dice) string {
	if !w.node.alive() {
		return ""
	}
	k := w.node.disk
	k.FailKinds = kernel.Pick(d, kernel.OpSync, kernel.OpSyncDir, kernel.OpWrite, kernel.OpRename, kernel.OpCreate|kernel.OpRemove, kernel.OpTruncate|kernel.OpLink)
	k.FailIn, k.FailLate = d.IntN(kernel.Pick(d, 2, 20)), d.Chance(0.3)
	return fmt.Sprintf("the %d. operation of kinds %b from now fails", k.FailIn+1, k.FailKinds)
}

func (w *world) storeDown(d kernel.Dice) string {
	if w.storeIsDown {
		return ""
	}
	span := d.Between(200*time.Millisecond, 12*time.Second)
	w.storeIsDown = true
	w.store.SetDown(true)
	w.k.After(span, "store is back", func() {
		w.storeIsDown = false
		w.store.SetDown(false)
		w.storeChanged()
	})
	return fmt.Sprintf("for %v", span.Round(time.Millisecond))
}

func (w *world) holdWatch(d kernel.Dice) string {
	if w.storeIsDown {
		return ""
	}
	span := d.Between(100*time.Millisecond, 5*time.Second)
	w.store.HoldWatches(true)
	if d.Chance(0.2) {
		w.store.Compact(1 << 40)
	}
	w.k.After(span, "watch goes on", func() {
		if !w.storeIsDown {
			w.store.HoldWatches(false)
			w.storeChanged()
		}
	})
	return fmt.Sprintf("for %v", span.Round(time.Millisecond))
}

func (w *world) expireLease(kernel.Dice) string {
	if w.node.lease == 0 {
		return ""
	}
	w.store.ExpireLease(w.node.lease)
	w.storeChanged()
	return "the node's registration ends"
}

func (w *world) clockJump(d kernel.Dice) string {
	by := time.Duration(d.Int64N(int64(4*time.Hour))) - 2*time.Hour
	w.node.clock.Offset += by
	return fmt.Sprintf("the standby's wall clock by %v", by.Round(time.Second))
}

// failover orders the promotion of everything; later ones are retries that may change nothing.
func (w *world) failover(kernel.Dice) string {
	w.failoverWanted = true
	n := w.node
	if !n.alive() || !n.serving || n.closing {
		return "ordered, the node is not there"
	}
	again := 0
	n.run(func() {
		for _, c := range n.parts {
			if rec, _ := c.record(); rec != nil && rec.Writable && n.alive() {
				c.lateRetry()
				again++
			}
		}
		n.promoteAll()
	})
	if again > 0 {
		return fmt.Sprintf("ordered again, %d partitions are writable already", again)
	}
	return "ordered"
}

func (w *world) writeHere(d kernel.Dice) string {
	n := w.node
	if !n.alive() || !n.serving || n.closing || len(n.parts) == 0 {
		return ""
	}
	c := n.parts[d.IntN(len(n.parts))]
	out := ""
	n.run(func() { out = c.produceHere(d) })
	return out
}

func (w *world) purgeVault(kernel.Dice) string {
	n := w.node
	if !n.alive() || n.vault == nil || w.o.VaultBytes < 0 {
		return ""
	}
	out := ""
	n.run(func() {
		list, err := n.vault.List()
		if err != nil || len(list) == 0 {
			return
		}
		w.check.purged(list[0].ID)
		if err := n.vault.Purge(list[0].ID); err == nil {
			out = "entry " + list[0].ID
		}
	})
	return out
}
