package group

import (
	"slices"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/types"
)

// hasConsumers reports whether the group, which may be nil, has members that keep a position of their own.
func (g *group) hasConsumers() bool {
	return g != nil && g.share == nil && (!g.isEmpty() || len(g.pendingJoin) > 0)
}

// HasConsumers reports whether a group has members that keep a position of their own, which those of a share group do not.
func (t *Table) HasConsumers(id string) bool { return t.group(id).hasConsumers() }

// canEvict is false while a change of the membership is being written.
func (g *group) canEvict() bool {
	return (g.consumer == nil || !g.consumer.writing) && (g.streams == nil || !g.streams.writing)
}

// evict removes all members, as if their sessions had expired. Their commits are rejected from now on, and they join
// again and fetch the committed offsets. Offsets that are written in the same step are durable before any has rejoined.
func (t *Table) evict(g *group, now types.Millis, out *Effects) {
	out.note(g, "", "a failover makes the members join again")
	switch {
	case g.consumer != nil:
		g.consumer.RemoveAll(t.env(now))
		t.pump(g, now, out)
	case g.streams != nil:
		g.streams.RemoveAll(t.streamsEnv(g, now))
		t.pumpStreams(g, now, out)
	default:
		clear(g.pendingJoin)
		for _, m := range g.inOrder() {
			g.remove(m, errcode.UnknownMemberID, out)
		}
		t.membersLeft(g, now, out)
	}
}

// hasOutputHere reports whether a transaction of this cluster has committed a higher offset, and so its output too.
func (g *group) hasOutputHere(tp types.TopicPartition, offset types.Offset) bool {
	o := g.offsets[tp]
	return o != nil && o.durable != nil && o.txnOrder == o.order && o.durable.Offset > offset
}

// evictReaders makes the members of a group join again if they may have read records that a consistent point truncates.
func (t *Table) evictReaders(now types.Millis, g *group, truncated []types.TopicPartition, answer *clampAnswer, out *Effects) {
	hasOffset := func(tp types.TopicPartition) bool { return g.offsets[tp] != nil }
	switch {
	case !g.hasConsumers() || !slices.ContainsFunc(truncated, hasOffset):
	case g.canEvict():
		t.evict(g, now, out)
	default:
		answer.code = errcode.CoordinatorNotAvailable
	}
}
