package standby

import (
	"bytes"

	"tidemark/internal/log"
	"tidemark/internal/sim/kernel"
	"tidemark/internal/sim/workload"
)

// crashing takes note of what the process has made durable; it runs at the moment
// of the crash. power: what was not synced may be lost. A process that ends before
// it has opened a log takes nothing back of what the one before it lost.
func (k *checker) crashing(n *standby, power bool) {
	for _, c := range n.parts {
		if v, ok := c.inline.Partition().View(); ok {
			k.of(c).synced = v.RecoveryPoint
		}
	}
	for _, s := range k.shadows {
		s.lostPower = s.lostPower || power
	}
}

// opened judges a log after a start: what was durable is there, or in the vault
// (a cut was under way), and nothing else than what was there before.
func (k *checker) opened(c *copyPart) {
	l := c.inline.Partition().Log()
	v := l.View()
	s := k.of(c)
	fresh, err := workload.ReadFrom(l, v.LogStart)
	if err != nil {
		k.fail("LogReadable", "%s after a start: %v", c.tp, err)
		return
	}
	old, oldEnd, lost := s.Batches, s.End, s.lostPower
	s.lostPower = false
	for o := range s.own { // what was lost may be written again
		if o >= v.LogEnd {
			delete(s.own, o)
		}
	}
	s.Batches, s.Start, s.End = nil, v.LogStart, v.LogEnd
	s.Known = true
	known := workload.Shadow{Batches: old}
	for i := range fresh {
		b := &fresh[i]
		if j := known.Index(b.Base); j < len(old) && old[j].Base == b.Base && bytes.Equal(old[j].Raw, b.Raw) {
			s.Batches = append(s.Batches, old[j])
			continue
		}
		k.append(c, s, fresh[i:], -1)
		break
	}
	s.served = 0
	for i := range old {
		b := &old[i]
		if b.Next <= s.Start || s.Has(b) || k.w.k.Exempts(kernel.UnsyncedAtPowerLoss, lost && b.Next > s.synced) ||
			k.w.k.Exempts(kernel.DroppedByFullVault, k.w.node.vault.Usage().DroppedRecords > 0) {
			continue
		}
		if !k.inVault(c, b.Raw) {
			k.fail("VaultComplete", "%s: %s was durable (synced to %d, log end %d) when the process ended; it is neither in the log [%d, %d) nor in the vault",
				c.tp, b, s.synced, oldEnd, s.Start, s.End)
			return
		}
	}
	k.laterKept = 0
	k.history(c, s, v)
}

// history compares a log's leader epoch history with the one that its batches
// imply (EpochHistory): an entry for every rise, at the log end before the batch
// (R4), and at the most one more at the end, the leader's own.
func (k *checker) history(c *copyPart, s *shadow, v log.View) {
	if k.w.k.Failure != nil || v.History == nil {
		return
	}
	entries := v.History.Entries()
	bad := func(format string, args ...any) {
		k.fail("EpochHistory", "%s: history %v of log [%d, %d): "+format, append([]any{c.tp, v.History, v.LogStart, v.LogEnd}, args...)...)
	}
	i := 0
	for j := range s.Batches {
		b := &s.Batches[j]
		if b.Next <= v.LogStart {
			continue
		}
		if i > 0 && entries[i-1].Epoch == b.Epoch {
			continue
		}
		if i == len(entries) || entries[i].Epoch != b.Epoch {
			bad("no entry for %s", b)
			return
		}
		if why := workload.Misplaced(entries[i], b, workload.EndBefore(s.Batches, j), v.LogStart, i == 0); why != "" {
			bad("%s", why)
			return
		}
		i++
	}
	rest := entries[i:]
	rec := k.record(c) // an image that isn't published yet may have shown it
	own := rec != nil && rec.Writable && len(rest) == 1 && rest[0].Start == v.LogEnd
	if len(rest) > 0 && !own {
		bad("entries %v have no records", rest)
	}
}
