package group

import "tidemark/internal/core/types"

// whileWaiting returns what to store for an offset beyond the log end, or nil if nothing changes. g may be nil.
func (g *group) whileWaiting(tp types.TopicPartition, m MirrorOffset, now types.Millis) *Committed {
	if !m.Mirrored || m.Offset < 0 || m.LogEnd < 0 {
		return nil
	}
	next := m.committed(now)
	next.Offset, next.LeaderEpoch, next.Awaited = m.LogEnd, types.NoLeaderEpoch, m.Offset
	next.Metadata = PortableMetadata(m.Metadata)
	if g == nil || g.offsets[tp] == nil {
		return next
	}
	stored := g.offsets[tp].latest()
	if stored == nil || stored.IsShareStart() != next.IsShareStart() || stored.Offset < m.LogEnd {
		return next
	}
	if max(stored.Offset, stored.Awaited) == m.Offset {
		return nil
	}
	next.Offset = min(stored.Offset, m.Offset) // a follower's log end can trail the one that was stored
	next.Metadata = MetadataAt(m.Metadata, m.Offset, next.Offset)
	return next
}

// Awaiting returns the offsets that stand in for one of a mirror's source, in no particular order.
func (t *Table) Awaiting() (all []OffsetRecord) {
	for _, g := range t.groups {
		for tp, o := range g.offsets {
			if v := o.latest(); v != nil && v.Awaited > v.Offset && v.Delivery == nil {
				value := *v
				all = append(all, OffsetRecord{Group: g.id, TopicPartition: tp, Value: &value})
			}
		}
	}
	return all
}
