package mirrors

import (
	"context"
	"fmt"
	"time"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror"
	"tidemark/internal/mirror/status"
	"tidemark/internal/sim/kernel"
)

// Switchovers whose node is lost on the way (docs/internals/adr/0032), and what they may leave behind.

// mirrorsKafka reports whether a mirror's source is the model of Kafka, which has no settings to fence it with.
func (w *world) mirrorsKafka(mirror string) bool {
	return w.kafka != nil && mirror == mirrorOf(kafkaFar{w: w, s: w.kafka})
}

// switchoverDies orders a switchover, and a while later its node crashes, or loses its
// registration and goes on where it was: at any step between fence and promotion.
func (w *world) switchoverDies(d kernel.Dice) string {
	c, name := w.present(d)
	lost, late, crashes, patience := d.IntN(30), d.Between(0, 4*time.Second), d.Chance(0.6), d.Between(500*time.Millisecond, 8*time.Second)
	if c == nil {
		return ""
	}
	after := time.Duration(lost) * 10 * time.Millisecond // the steps are a few round trips from each other
	if lost >= 20 {
		after = late
	}
	what := fmt.Sprintf("switchover %s reverse false", name)
	if !w.verb(d, c, what, func(ctx context.Context, at *mirror.Mirrors) error {
		w.k.After(after, "a switchover's node is lost", func() { w.loses(c, at, crashes) })
		_, err := at.Switchover(ctx, name, status.SwitchoverRequest{TimeoutMs: types.Millis(patience.Milliseconds()), SettleMs: 1000,
			SkipFence: w.mirrorsKafka(name)})
		return err
	}) {
		return ""
	}
	return fmt.Sprintf("%s%s, its node is lost after %v", c.Prefix, what, after.Round(time.Millisecond))
}

// loses ends the process that has these mirrors, or its registration alone.
func (w *world) loses(c *site, at *mirror.Mirrors, crashes bool) {
	if w.healed {
		return
	}
	for _, m := range c.Machines {
		switch {
		case !m.Serves() || m.Node.Mirrors() != at:
		case crashes:
			m.Crashed()
		case m.Node.Lease() != 0:
			delete(c.Check.LeaseOf, m.ID) // it ends before its time: no clock can know
			c.Store.ExpireLease(m.Node.Lease())
			c.StoreChanged()
		}
	}
}

// returned judges a fence that was taken back: no switchover up to its attempt was ordered
// to promote, as the store of the mirror's cluster says.
func (s *siteJudge) returned(id meta.PartitionID, old, now *meta.PartitionRecord) {
	f := now.Returned
	if f == nil || old.Returned != nil && *old.Returned == *f {
		return
	}
	s.a.w.k.Probe("switchover: taken back")
	if old.Fence == nil {
		s.a.w.k.Probe("switchover: taken back before its fence came")
	}
	if r := s.a.w.switching(f); r != nil && r.Switch.State == meta.SwitchOrdered && !r.Switch.Attempt.After(f.Attempt) {
		s.a.fail("OrderedOrReturned", "site %s partition %d is opened again for attempt %d of mirror %s, and attempt %d was ordered to promote", s.c.ID, id.Number, f.Attempt.Number, r.Name, r.Switch.Attempt.Number)
	}
}

// opened judges a partition that was closed for a switchover and takes clients' writes
// again, without having been promoted since: by a take-back of its attempt, or by an operator's
// reopen or abandon, and by nothing else (docs/internals/adr/0034).
func (s *siteJudge) opened(id meta.PartitionID, old, now *meta.PartitionRecord) {
	if old.Fence != nil {
		s.closed[id] = *old.Fence
	}
	f, wasClosed := s.closed[id]
	if !now.Writable || !wasClosed {
		return
	}
	delete(s.closed, id)
	r := now.Returned
	returned := r != nil && r.IsOfStart(f) && !f.Attempt.After(r.Attempt)
	if w := s.a.w; returned || len(now.Promotions) > len(old.Promotions) || w.verbs["reopen"] > 0 || w.verbs["abandon"] > 0 {
		return
	}
	if r := s.a.w.switching(&f); r != nil && r.Switch.State == meta.SwitchOrdered {
		s.a.fail("OrderedOrReturned", "site %s partition %d was closed for attempt %d of mirror %s, which was ordered to promote, and takes writes again: %s", s.c.ID, id.Number, f.Attempt.Number, r.Name, describe(now))
	}
}

// orderedSwitch judges a switchover's order to promote: each partition that it promotes is
// closed at the source, for this attempt. An operator there may have opened it.
func (s *siteJudge) orderedSwitch(r *meta.MirrorRecord) {
	w := s.a.w
	if r.Want != meta.WantStopped || s.wants[r.Name] != meta.WantRunning || w.verbs["reopen"] > 0 {
		return
	}
	if sw := r.Switch; sw == nil || sw.State != meta.SwitchOrdered || sw.StartID != r.StartID {
		return // an operator's failover, perhaps in a start after that of the last switchover
	}
	w.k.Probe("switchover: ordered")
	w.crossings.isOrdered(r.StartID)
	for _, c := range w.sites {
		for id, there := range c.judge.records {
			here := s.records[id]
			if c.ID != r.SourceClusterID || here == nil || !here.IsMirror() || here.Mirror.Name != r.Name {
				continue
			}
			if f := there.Fence; f == nil || f.StartID != r.StartID || f.Attempt != r.Switch.Attempt {
				s.a.fail("OrderedOrReturned", "attempt %d of mirror %s is ordered to promote partition %d, and its source %s has it %s", r.Switch.Attempt.Number, r.Name, id.Number, c.ID, describe(there))
			}
		}
	}
}

// switching is the mirror in whose present start a fence was set, as its cluster's store
// has it; nil if that start is over, or names no switchover.
func (w *world) switching(f *meta.Fence) *meta.MirrorRecord {
	for _, c := range w.sites {
		if c.ID != f.ClusterID {
			continue
		}
		kvs, _, err := c.Store.Range(context.Background(), meta.KeysOf(c.ID).Root())
		if err != nil {
			return nil
		}
		for _, kv := range kvs {
			if key, err := meta.KeysOf(c.ID).Parse(kv.Key); err != nil || key.Kind != meta.KeyMirror {
				continue
			}
			if r, err := meta.DecodeMirror(kv.Key, kv.Value); err == nil && r.StartID == f.StartID && r.Switch != nil && r.Switch.StartID == f.StartID {
				return r
			}
		}
	}
	return nil
}

// attemptAt is a switchover's attempt at one partition.
type attemptAt struct {
	partition meta.PartitionID
	start     string
	attempt   meta.Attempt
}

// noteTakeOver records that a partition follows a third cluster while its source is fenced for a switchover.
func (s *siteJudge) noteTakeOver(id meta.PartitionID, now *meta.PartitionRecord) {
	if !now.IsMirror() || now.Mirror.SourceClusterID == "" {
		return
	}
	for _, c := range s.a.w.sites {
		there := c.judge.records[id]
		if c.ID != now.Mirror.SourceClusterID && there != nil && there.Fence != nil && there.Fence.ClusterID == s.c.ID {
			s.takenOver[attemptAt{id, there.Fence.StartID, there.Fence.Attempt}] = true
		}
	}
}

// leftClosed judges a fence that stands long after all faults: its mirror's side takes back
// what wasn't ordered, without an operator. A partition that a failover has promoted there stays fenced,
// even if a failback has made it a mirror again since. So does one that followed a third cluster, which may be a primary.
func (w *world) leftClosed(c *site, id meta.PartitionID, f *meta.Fence) {
	w.k.Probe("operator: opens what a switchover has closed")
	r := w.switching(f)
	if r == nil || r.Want != meta.WantRunning || f.Attempt.IsZero() {
		return
	}
	if far, ok := w.farOf(f.ClusterID).(tideFar); ok && far.c.record(id) != nil {
		rec := far.c.record(id)
		if n := len(rec.Promotions); rec.IsOwn() || n > 0 && rec.Promotions[n-1].At > r.Switch.At {
			return
		}
		if far.c.judge.takenOver[attemptAt{id, f.StartID, f.Attempt}] {
			return
		}
	}
	w.check.fail("OrderedOrReturned", "%s stays closed for attempt %d of mirror %s, which runs and has switchover %+v", c.ID, f.Attempt.Number, r.Name, *r.Switch)
}
