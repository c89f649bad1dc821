package catalog

import (
	"maps"
	"slices"

	"tidemark/internal/core/group"
	"tidemark/internal/core/standby/restorepoint"
	"tidemark/internal/core/types"
)

// Origin names the consistent points that apply to a topic: its mirror's, or the cluster's own.
func (t *Topic) Origin() string {
	if t.Writable {
		return restorepoint.Own
	}
	return t.Mirror
}

// SetPoints replaces the state's consistent points, which are given by origin. Topics must be up to date.
func (s *State) SetPoints(points map[string]restorepoint.Point) {
	s.Points, s.PointTopics = map[string]*restorepoint.Times{}, map[types.TopicID]*restorepoint.Topic{}
	for origin, p := range points {
		s.Points[origin] = &p.Times
	}
	for id, t := range s.Topics {
		if part := points[t.Origin()].Topics[id]; part != nil {
			s.PointTopics[id] = part
		}
	}
}

// StoredTopics returns the topics that have all their partitions, by origin. It leaves out the copies of deleted topics.
func (p *Point) StoredTopics() map[string][]restorepoint.Stored {
	all := map[string][]restorepoint.Stored{}
	for _, t := range p.Topics {
		if t.Deleted || len(p.Missing(t)) > 0 {
			continue
		}
		stored := restorepoint.Stored{ID: t.ID, Name: t.Name}
		for n := range t.Partitions {
			part := p.Partitions[PartitionID{t.ID, n}]
			stored.Transactional = stored.Transactional || part.Transactional
			stored.Partitions = append(stored.Partitions, restorepoint.Range{
				Start: part.Start, End: part.End, Cleaned: part.Cleaned,
			})
		}
		all[t.Origin()] = append(all[t.Origin()], stored)
	}
	return all
}

// PointsOf returns the nodes' consistent points of one origin.
func PointsOf(nodes []NodeState, origin string) (points []restorepoint.Point) {
	for _, n := range nodes {
		times := n.State.Points[origin]
		if times == nil {
			continue
		}
		p := restorepoint.Point{Times: *times, Topics: map[types.TopicID]*restorepoint.Topic{}}
		for id, part := range n.State.PointTopics {
			if t := n.State.Topics[id]; t != nil && t.Origin() == origin {
				p.Topics[id] = part
			}
		}
		points = append(points, p)
	}
	return points
}

// RecordsAsOf returns the time of the oldest partition.
func (p *Point) RecordsAsOf() types.Millis {
	at := p.Time
	for _, part := range p.Partitions {
		at = min(at, part.AsOf)
	}
	return at
}

// SourceActiveAt returns asOf if the source of some of the topics was reachable, and otherwise the time of the
// last change to a group.
func (p *Point) SourceActiveAt(topics []restorepoint.Stored, asOf types.Millis) (at types.Millis) {
	for _, t := range topics {
		for n := range t.Partitions {
			if source := p.Partitions[PartitionID{t.ID, int32(n)}].Source; source.Known && !source.Unreachable {
				return asOf
			}
		}
	}
	for _, changed := range p.groupsChanged {
		at = max(at, changed)
	}
	return min(at, asOf)
}

// HasGroupsAfter reports whether an offset may have been committed after a time.
func (p *Point) HasGroupsAfter(at types.Millis) bool {
	for _, g := range p.Groups {
		if p.groupsChanged[g.Coordinator] > at {
			return true
		}
	}
	return false
}

// RewindGroups takes the offsets in some topics back to those of an earlier state, which is that of a time. A newer
// offset could be past input whose output is not restored, which the application would skip. An offset that did not
// exist then becomes the log start, unless TakeFirstOffsets has added it.
func (p *Point) RewindGroups(earlier *Point, at types.Millis, topics []restorepoint.Stored) {
	included := map[types.TopicID]bool{}
	for _, t := range topics {
		included[t.ID] = true
	}
	for name, g := range p.Groups {
		if p.groupsChanged[g.Coordinator] <= at {
			continue
		}
		then, rewound := earlier.offsetsOf(name), *g
		rewound.Offsets = slices.Clone(g.Offsets)
		for i, o := range g.Offsets {
			old := then[o.Partition]
			old.Partition, old.Offset = o.Partition, max(old.Offset, p.Partitions[o.Partition].Start)
			old.Metadata = group.MetadataAt(old.Metadata, then[o.Partition].Offset, old.Offset)
			if o.Metadata == group.ShareStart {
				old.Metadata = o.Metadata
			}
			if included[o.Partition.Topic] && old.Offset < o.Offset {
				rewound.Offsets[i], p.RewoundTo = old, at
			}
		}
		p.Groups[name] = &rewound
	}
	p.Uses(earlier)
}

// NewOffsets returns, by group, the partitions of some topics on which it had no offset in an earlier state, although they had
// records that the point has too. Kafka does not record where a group began, so those go back only to their first commit.
func (p *Point) NewOffsets(earlier *Point, topics []restorepoint.Stored) map[string][]PartitionID {
	included, added := map[types.TopicID]bool{}, map[string][]PartitionID{}
	for _, t := range topics {
		included[t.ID] = true
	}
	for name, g := range p.Groups {
		then := earlier.offsetsOf(name)
		for _, o := range g.Offsets {
			_, existed := then[o.Partition]
			if id := o.Partition; !existed && included[id.Topic] && earlier.Partitions[id].End > p.Partitions[id].Start {
				added[name] = append(added[name], id)
			}
		}
	}
	return added
}

// TakeFirstOffsets moves those of the wanted offsets that a later state has into an earlier one, for RewindGroups.
func (p *Point) TakeFirstOffsets(earlier, later *Point, wanted map[string][]PartitionID) {
	for _, name := range slices.Sorted(maps.Keys(wanted)) {
		has := later.offsetsOf(name)
		var completed Group
		if old := earlier.Groups[name]; old != nil {
			completed.Offsets = slices.Clone(old.Offsets)
		}
		wanted[name] = slices.DeleteFunc(wanted[name], func(id PartitionID) bool {
			first, exists := has[id]
			if exists && first.Offset > p.Partitions[id].Start {
				completed.Offsets, p.NewGroups = append(completed.Offsets, first), append(slices.Clip(p.NewGroups), name)
			}
			return exists
		})
		earlier.Groups[name] = &completed
		if len(wanted[name]) == 0 {
			delete(wanted, name)
		}
	}
}

func (p *Point) offsetsOf(name string) map[PartitionID]Offset {
	offsets := map[PartitionID]Offset{}
	if g := p.Groups[name]; g != nil {
		for _, o := range g.Offsets {
			offsets[o.Partition] = o
		}
	}
	return offsets
}

// Uses notes that the point depends on an earlier state.
func (p *Point) Uses(earlier *Point) { p.groupsFrom = append(p.groupsFrom, earlier.Used...) }
