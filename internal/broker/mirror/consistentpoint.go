package mirror

import (
	"context"
	"encoding/json"
	"fmt"

	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/txnhistory"
	"tidemark/internal/core/types"
	"tidemark/internal/core/verdict"
)

// Each node has its own transaction history. One may have a hole, for example because its
// node was down, so a point that loses anything is compared with those of the other nodes.

const partPoint = "consistent-point"

// maxRestoreBytes keeps the mirror's record, which holds the offsets, within one metadata transaction.
const maxRestoreBytes = control.DefaultBytes * 3 / 4

// peerPoint is a consistent point as one node sends it to another.
type peerPoint struct {
	Facts  []core.TxnFacts `json:"facts"`
	Ends   []types.Offset  `json:"ends"`
	Groups meta.CutGroups  `json:"groups"`
}

// findCut returns the best consistent point that any node can prove.
func (m *Mirrors) findCut(ctx context.Context, name string, topics []string) (*consistent, error) {
	best, err := m.findCutHere(ctx, name, topics)
	if r := m.run(name); err == nil && best.groups.Covered && best.truncated() == 0 || r == nil || !r.history.enabled() {
		return best, err
	}
	var others []types.BrokerID
	for b := range m.o.Node.Image().Brokers() {
		if b.ID != m.o.Node.NodeID() {
			others = append(others, b.ID)
		}
	}
	list, _ := m.ask(ctx, others, partPoint, part{Mirror: name, Topics: topics}, askPatience) // a node that fails has no better point
	for _, o := range list {
		if o.Point == nil || len(o.Point.Ends) != len(o.Point.Facts) {
			continue
		}
		c := &consistent{id: core.CutsID(o.Point.Facts, o.Point.Ends), facts: o.Point.Facts, cuts: o.Point.Ends, groups: o.Point.Groups}
		if err != nil || c.betterThan(best) {
			best, err = c, nil
		}
	}
	return best, err
}

// betterThan prefers a point that covers offsets, and then the one that keeps more.
func (c *consistent) betterThan(other *consistent) bool {
	if c.groups.Covered != other.groups.Covered {
		return c.groups.Covered
	}
	return c.truncated() < other.truncated()
}

func (c *consistent) truncated() (offsets types.Offset) {
	for i, end := range c.cuts {
		offsets += c.facts[i].End - end
	}
	return offsets
}

func (m *Mirrors) pointHere(ctx context.Context, p part) ([]outcome, error) {
	c, err := m.findCutHere(ctx, p.Mirror, p.Topics)
	if err != nil {
		return nil, err
	}
	for i := range c.facts {
		c.facts[i].Ends, c.facts[i].Open, c.facts[i].Older = nil, nil, nil
	}
	return []outcome{{Point: &peerPoint{Facts: c.facts, Ends: c.cuts, Groups: c.groups}}}, nil
}

// decide fills in the point for c's facts from this node's history.
func (h *txnHistory) decide(c *consistent) error {
	var point txnhistory.Point
	var refusal *core.Refusal
	state := h.withoutReader()
	if reader := h.current(); reader != nil {
		point, state, refusal = reader.Point(c.facts)
	} else {
		point.Ends, refusal = core.ConsistentCuts(c.facts)
	}
	if refusal != nil {
		return refusal
	}
	c.cuts, c.id = point.Ends, core.CutsID(c.facts, point.Ends)
	if why := h.uncovered(state); why != nil {
		c.groups.Warnings = []string{h.uncoveredWarning(why)}
		return nil
	}
	c.groups = h.groupsAt(c.facts, point)
	raw, err := json.Marshal(c.groups)
	if len(raw) > maxRestoreBytes {
		return fmt.Errorf("%d transactional offsets are too many for one consistent failover: fail over each application's topics separately with --topic", len(point.Offsets))
	}
	return err
}

// groupsAt selects the offsets to restore.
func (h *txnHistory) groupsAt(facts []core.TxnFacts, point txnhistory.Point) meta.CutGroups {
	image, f := h.run.m.o.Node.Image(), h.run.filter.Load()
	starts := map[types.TopicPartition]types.Offset{}
	for i := range facts {
		starts[facts[i].TopicPartition] = facts[i].Start
	}
	out := meta.CutGroups{Covered: true}
	var deleted []string
	for _, c := range point.Offsets {
		if _, rec := partitionByName(image, c.TopicPartition); !f.group(c.Group) || isOtherLog(rec) {
			continue
		}
		out.Set(c.Group, c.TopicPartition, meta.CutOffset{Offset: c.Offset, Epoch: c.Epoch, Metadata: c.Metadata})
		if c.Offset >= 0 && c.Offset < starts[c.TopicPartition] {
			deleted = append(deleted, c.Group+" on "+c.TopicPartition.String())
		}
	}
	if len(deleted) > 0 {
		out.Warnings = []string{"These groups will miss input that is already deleted: " + verdict.Names(deleted) + "."}
	}
	return out
}
