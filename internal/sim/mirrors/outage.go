package mirrors

import (
	"slices"
	"time"

	"tidemark/internal/core/group"
	"tidemark/internal/core/meta"
	"tidemark/internal/sim/kernel"
	"tidemark/internal/storage/log"
)

const (
	outageProfile    = "mirrors-outage"
	probeOffsetsKept = "outage: offsets are compared after the wait"
	outageLength     = 30 * 24 * time.Hour
)

// outages is the profile in which a standby loses its source and fails over a month later.
func outages(o *Options) {
	o.Authors, o.Sites, o.Partitions, o.Kafka, o.Compacted, o.Unclean = 3, 2, 3, false, false, false
	o.PowerLoss, o.LateVerbs, o.ExpiryCheckMs = 0, 0, 1000
	o.Rates = map[string]float64{"write": 20, "commit": 40, "mirror": 20, "outage": 4, "cut-wan": 4, "elect-preferred": 1}
}

func outageMutation() *kernel.Mutation {
	return &kernel.Mutation{
		Name: "mirrors-expires-in-outage", Rule: "a mirrored log forgets its producers while the source is away",
		Finds: []string{"TxnWhole"}, Profile: outageProfile, Change: &mutation{log: log.Rules{IgnorePauses: true}},
	}
}

// outage is a standby's separation from its source. It lasts until the faults end.
type outage struct {
	site   *site
	waited bool
	// offsets are those that each group had at the standby before the wait.
	offsets map[string][]group.OffsetEntry
}

// beginOutage separates the clusters, moves the standby's clocks, sometimes restarts a node, and fails over.
func (w *world) beginOutage(d kernel.Dice) string {
	c, name := w.present(d)
	if c == nil || w.outage != nil || !c.mirrorsEverything() {
		return ""
	}
	w.outage = &outage{site: c, offsets: map[string][]group.OffsetEntry{}}
	w.separate(c)
	during := func(after time.Duration, what string, do func()) {
		w.k.After(after, what, func() {
			if !w.healed {
				do()
			}
		})
	}
	during(8*time.Second, "a month passes", func() {
		w.outage.waited = true
		for _, m := range c.Machines {
			m.Wall.Offset += outageLength
		}
		if d.Chance(0.3) {
			c.CrashOne(d)
		}
	})
	during(d.Between(11*time.Second, 20*time.Second), "the late failover", func() { w.failoverConsistentAt(d, c, name) })
	return c.Prefix + "loses its source for a month"
}

// separate partitions the network between two clusters until the faults end.
func (w *world) separate(c *site) {
	for _, here := range c.Machines {
		for _, there := range w.sites[1-c.Number].Machines {
			w.net.Cut[kernel.Direction{From: here.Name, To: there.Name}]++
			w.net.Cut[kernel.Direction{From: there.Name, To: here.Name}]++
		}
	}
}

func (c *site) mirrorsEverything() bool {
	for n := range int32(c.w.o.Partitions) {
		rec := c.record(meta.PartitionID{Topic: c.TopicID(), Number: n})
		if rec == nil || !rec.IsMirror() || !rec.Mirror.Copied {
			return false
		}
	}
	return true
}

// checkOffsetsKept is OutageKeepsOffsets: no offset disappears during the wait or after the failover.
func (a *arbiter) checkOffsetsKept(c *site, name string, offsets []group.OffsetEntry) {
	o := a.w.outage
	if o == nil || o.site != c {
		return
	}
	if !o.waited {
		o.offsets[name] = offsets
		return
	}
	for _, before := range o.offsets[name] {
		a.w.k.Probe(probeOffsetsKept)
		if !slices.ContainsFunc(offsets, func(e group.OffsetEntry) bool { return e.TopicPartition == before.TopicPartition }) {
			a.fail("OutageKeepsOffsets", "%s: group %s has lost its offset %d of %s", c.ID, name, before.Offset,
				before.TopicPartition)
		}
	}
}
