package standby

import (
	"fmt"
	"strings"
	"time"

	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/types"
	"tidemark/internal/sim/workload"
)

func (w *world) Bounds() (time.Duration, time.Duration, int) {
	return w.o.Length, w.o.Calm, stepsMost
}
func (w *world) End() {}

// stepsMost bounds a mirror's run: an ordinary one has a few thousand steps.
const stepsMost = 150_000

// Heal ends all faults: from here on the copies must become equal.
func (w *world) Heal() {
	w.k.Note("PLAN", "all faults end")
	w.net.Heal()
	w.o.SlowReplica, w.o.Zombie = 0, 0
	w.k.Buggify = false
	w.storeIsDown = false
	w.store.SetDown(false)
	w.store.HoldWatches(false)
	w.store.ReleaseLate()
	w.node.mem.SetCapacity(0)
	w.full = 1 << 20 // spans that end later change nothing
	w.node.disk.CrashIn, w.node.disk.FailIn = -1, -1
	w.src.Heal()
	if w.o.VaultBytes >= 0 { // an operator raises vault.max.bytes
		w.o.VaultBytes, w.o.PowerLoss = -1, 0
		w.node.crash()
	}
	w.resumeMirror()
	w.storeChanged()
}

// Unfinished says what has not converged yet, "" if everything has.
func (w *world) Unfinished() string {
	n := w.node
	if !n.alive() || !n.serving || len(n.parts) == 0 {
		return "the node doesn't serve"
	}
	for _, c := range n.parts {
		if why := w.behind(c); why != "" {
			return fmt.Sprintf("%s: %s", c.tp, why)
		}
	}
	return ""
}

// behind says what one partition lacks.
func (w *world) behind(c *copyPart) string {
	rec, _ := c.record()
	v, open := c.inline.Partition().View()
	switch {
	case rec == nil || !open:
		return "it isn't open"
	case v.Offline != nil:
		return v.Offline.Error()
	case w.failoverWanted && !rec.Writable:
		return "a failover was ordered and it isn't writable"
	case rec.Writable:
		if _, err := c.inline.Partition().LeaderEpoch(); err != nil {
			return err.Error()
		}
		return ""
	case rec.Mirror.State == meta.MirrorFailed:
		return w.mayFail(c, rec, v.LogEnd)
	}
	p := w.sourcePart(c.id.Number)
	if c.id.Topic != w.src.Topic {
		return "the source's topic is another one and the mirror doesn't say so"
	}
	r := p.Lead()
	switch {
	case r == nil || r.HighWatermark != r.End:
		return "the source has not settled"
	case rec.Mirror.State != meta.MirrorMirroring:
		return "it is " + rec.Mirror.State + " " + rec.Mirror.Reason
	case v.LogEnd != r.End:
		return fmt.Sprintf("the log ends at %d, the source's at %d", v.LogEnd, r.End)
	}
	if _, err := c.inline.Partition().LeaderEpoch(); err != nil {
		return err.Error()
	}
	return ""
}

// mayFail reports whether a partition may stay FAILED for its reason, given what happened.
func (w *world) mayFail(c *copyPart, rec *meta.PartitionRecord, end types.Offset) string {
	reason, _ := core.ReasonOf(rec.Mirror.Reason)
	p := w.sourcePart(c.id.Number)
	ok := false
	switch reason {
	case core.TopicIDMismatch, core.SourceTopicGone:
		ok = c.id.Topic != w.src.Topic
	case core.SourceGap:
		ok = !w.o.ContinueOverGap && c.id.Topic == w.src.Topic && p.Lead() != nil
	case core.SourceRewritten:
		ok = p.Rewritten || c.id.Topic != w.src.Topic
	}
	if ok {
		w.k.Probe("end: mirror stays FAILED, " + string(reason))
		return ""
	}
	return "it is FAILED and nothing justifies it: " + rec.Mirror.Reason
}

// Final reads everything once more when all has converged: a mirror's bytes and
// its source's are the same wherever both hold an offset.
func (w *world) Final() {
	for _, c := range w.node.parts {
		rec, _ := c.record()
		v, _ := c.inline.Partition().View()
		s := w.check.of(c)
		got, err := workload.ReadFrom(c.inline.Partition().Log(), v.LogStart)
		if err != nil {
			w.k.Fail("LogReadable", "%s at the end: %v", c.tp, err)
			return
		}
		var have strings.Builder
		for i := range got {
			fmt.Fprintf(&have, "%s ", got[i])
			if !s.Has(&got[i]) {
				w.k.Fail("LogReadable", "%s at the end: %s was not there when it was looked at last", c.tp, got[i])
				return
			}
		}
		w.k.Mix(uint64(v.LogEnd), have.String())
		if rec.Writable || rec.Mirror.State == meta.MirrorFailed {
			continue
		}
		r := w.sourcePart(c.id.Number).Lead()
		for _, b := range r.Batches {
			if b.Base < v.LogStart || b.Next > v.LogEnd || b.Compacted {
				continue
			}
			if !s.Has(&workload.Batch{Base: b.Base, Raw: b.Raw}) {
				w.k.Fail("Convergence", "%s at the end: the source has %s, the mirror has not", c.tp, b)
				return
			}
		}
		w.k.Probe("end: mirror equals its source")
	}
}
