package mirrors

import (
	"bytes"
	"fmt"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/timeline"
	"tidemark/internal/core/types"
	"tidemark/internal/sim/kafkamodel"
	"tidemark/internal/sim/workload"
	"tidemark/internal/storage/batch"
)

// grain is one batch that was ever written anywhere, as its leader wrote it. Its
// parent is the one below it in that log: a log is a path, and every unclean
// election, failover or write on both sides a fork.
type grain struct {
	part       meta.PartitionID
	base, next types.Offset
	epoch      types.LeaderEpoch
	raw        []byte
	parent     *grain
	timeline   string            // on which it was written
	site       int               // where it was written, -1 for the Kafka cluster
	node       *kafkamodel.Batch // of the Kafka cluster's model
	// committed says at which sites it lay below a serving leader's high watermark.
	committed uint8
	// marked says it of leaders that don't answer clients at the moment, too: committed
	// offsets are yet to follow a cut.
	marked uint8
	// isFollowed is set once all of Kafka's replicas have had it at the end of a return with a guest.
	isFollowed bool
}

// String is base-next@epoch, and where it was written.
func (g *grain) String() string {
	if g == nil {
		return "nothing"
	}
	where := "kafka"
	if g.site >= 0 {
		where = siteNames[g.site : g.site+1]
	}
	return fmt.Sprintf("%d-%d@%d(%s)", g.base, g.next-1, g.epoch, where)
}

// isAbove reports whether a is on the path to g, itself included.
func (g *grain) isAbove(a *grain) bool {
	for n := g; n != nil && (a == nil || n.next >= a.next); n = n.parent {
		if n == a {
			return true
		}
	}
	return a == nil
}

// grainKey is what compaction leaves of a batch's identity.
type grainKey struct {
	part       meta.PartitionID
	base, last types.Offset
	epoch      types.LeaderEpoch
	producer   types.ProducerID
	sequence   int32
}

func keyOf(part meta.PartitionID, h *batch.Header) grainKey {
	return grainKey{part, h.BaseOffset, h.LastOffset(), h.PartitionLeaderEpoch, h.ProducerID, h.BaseSequence}
}

// orchard holds all grains.
type orchard struct {
	w      *world
	grains map[grainKey][]*grain
	nodes  map[*kafkamodel.Batch]*grain
	count  int
	// followed has the timeline that Kafka began after a partition's last return with a guest.
	followed map[meta.PartitionID]timeline.Entry
}

func newOrchard(w *world) *orchard {
	return &orchard{w: w, grains: map[grainKey][]*grain{}, nodes: map[*kafkamodel.Batch]*grain{},
		followed: map[meta.PartitionID]timeline.Entry{}}
}

func (o *orchard) add(g *grain, h *batch.Header) {
	k := keyOf(g.part, h)
	o.grains[k] = append(o.grains[k], g)
	o.count++
}

// find returns the grain that a log holds after prev, or else the grains with the same bytes that follow another batch.
// Two timelines can have equal batches, and belongs then tells which of them the log should hold.
func (o *orchard) find(part meta.PartitionID, b *workload.Batch, prev *grain, belongs func(*grain) bool) (g *grain, others []*grain) {
	h, err := batch.ParseHeader(b.Raw)
	if err != nil {
		return nil, nil
	}
	candidates := o.grains[keyOf(part, &h)]
	if n := o.kafkaNode(part, b); n != nil {
		candidates = append(candidates[:len(candidates):len(candidates)], o.ofNode(part, n))
	}
	for _, c := range candidates {
		if !bytes.Equal(c.raw, b.Raw) && !(o.w.o.Compacted && isPartOf(b.Raw, c.raw)) {
			continue
		}
		follows := prev == nil || c.parent == prev || o.w.o.Compacted && c.isAbove(prev)
		switch {
		case !follows:
			others = append(others, c)
		case g == nil:
			g = c
		case c.timeline != g.timeline && !belongs(g) && belongs(c):
			g = c
		}
	}
	if g != nil {
		return g, nil
	}
	return nil, others
}

// isPartOf reports whether compaction may have made one batch of another: its
// records are among the other's.
func isPartOf(part, whole []byte) bool {
	left := batch.Records(whole, nil)
	for it := batch.Records(part, nil); it.Next(); {
		for {
			if !left.Next() {
				return false
			}
			if left.Record.Offset == it.Record.Offset {
				break
			}
		}
		if !bytes.Equal(left.Record.Key, it.Record.Key) || !bytes.Equal(left.Record.Value, it.Record.Value) {
			return false
		}
	}
	return true
}

func (o *orchard) kafkaNode(part meta.PartitionID, b *workload.Batch) *kafkamodel.Batch {
	if o.w.kafka == nil {
		return nil
	}
	return o.w.kafka.Find(part.Topic, part.Number, b.Base, b.Epoch, b.Raw)
}

// ofNode gives the grain of a batch of the Kafka cluster.
func (o *orchard) ofNode(part meta.PartitionID, n *kafkamodel.Batch) *grain {
	if n == nil {
		return nil
	}
	if g := o.nodes[n]; g != nil {
		return g
	}
	own := o.kafkaTimeline(part, n)
	g := &grain{part: part, base: n.Base, next: n.Next, epoch: n.Epoch, raw: n.Raw, site: -1, node: n, timeline: own.ID,
		parent: o.ofNode(part, n.Parent)}
	o.nodes[n] = g
	if h, err := batch.ParseHeader(n.Raw); err == nil {
		o.add(g, &h)
	}
	return g
}

// isCommitted reports whether a grain was ever below a high watermark of the cluster.
func (g *grain) isCommitted(far farCluster) bool {
	if f, ok := far.(tideFar); ok {
		return g.committed&(1<<f.c.Number) != 0
	}
	return g.node != nil && g.node.Committed
}
