package catalog

import (
	"fmt"
	"slices"

	"tidemark/internal/core/types"
	"tidemark/internal/core/verdict"
)

// Shortfalls says why a rebuild from the point would not give applications what they had at its time.
// A point without any is complete. The check, the verification and the rebuild all judge by it.
func (p *Point) Shortfalls() (list []string) {
	var missing, old, short, unchecked []string
	for _, t := range p.Topics {
		for n := range t.Partitions {
			name := types.TopicPartition{Topic: t.Name, Partition: n}
			switch part, ok := p.Partitions[PartitionID{t.ID, n}]; {
			case !ok:
				missing = append(missing, name.String())
			case p.Time-part.AsOf > p.Tolerance():
				old = append(old, name.String())
			case part.Source.End > part.End:
				short = append(short, fmt.Sprintf("%s (%d of %d)", name, part.End, part.Source.End))
			case part.Unchecked:
				unchecked = append(unchecked, name.String())
			}
		}
	}
	add := func(text string, names []string) {
		if len(names) > 0 {
			list = append(list, text+verdict.Names(names))
		}
	}
	add("the archive lacks ", missing)
	add("the archive has only an earlier state of ", old)
	add("the standby was behind its source in ", short)
	add("the standby had damage, or compaction gaps that it had not compared with its source, in ", unchecked)
	if !p.HasAllGroups() || p.Time-p.GroupsAsOf() > p.Tolerance() {
		list = append(list, "the groups of some coordinators are missing, or older")
	}
	return list
}

// Caveats says what the archived cluster did not know of its sources. An earlier point would not have more.
func (p *Point) Caveats() (list []string) {
	for _, m := range p.Cluster.Mirrors {
		switch {
		case !slices.ContainsFunc(p.Topics, func(t Topic) bool { return t.Mirror == m.Name && !t.Writable }):
		case m.Gap != nil:
			list = append(list, fmt.Sprintf("mirror %s was not copying its source (%s)", m.Name, m.Gap.Cause))
		case m.GroupsStale:
			list = append(list, fmt.Sprintf("mirror %s could not read its source's group offsets", m.Name))
		}
	}
	var deleted []string
	for _, t := range p.Topics {
		if t.Deleted {
			deleted = append(deleted, t.Name)
		}
	}
	if len(deleted) > 0 {
		list = append(list, "the source had deleted or recreated "+verdict.Names(deleted))
	}
	return list
}

// RecordsAsOf returns the time of the oldest partition, and whether any group is newer than that.
func (p *Point) RecordsAsOf() (at types.Millis, groupsAhead bool) {
	at = p.Time
	for _, part := range p.Partitions {
		at = min(at, part.AsOf)
	}
	for _, g := range p.Groups {
		groupsAhead = groupsAhead || p.Coordinators[g.Coordinator] > at
	}
	return at, groupsAhead
}

// RewindGroups takes the groups back to their offsets in the point of RecordsAsOf. A newer offset could be past input
// whose output is not archived, which the application would skip. An offset that did not exist then becomes the log start.
func (p *Point) RewindGroups(earlier *Point) {
	at, _ := p.RecordsAsOf()
	for name, g := range p.Groups {
		if p.Coordinators[g.Coordinator] <= at {
			continue
		}
		then := map[PartitionID]Offset{}
		if old := earlier.Groups[name]; old != nil {
			for _, o := range old.Offsets {
				then[o.Partition] = o
			}
		}
		rewound := *g
		rewound.Offsets = slices.Clone(g.Offsets)
		for i, o := range g.Offsets {
			old := then[o.Partition]
			old.Partition, old.Offset = o.Partition, max(old.Offset, p.Partitions[o.Partition].Start)
			if old.Offset < o.Offset {
				rewound.Offsets[i], p.RewoundTo = old, at
			}
		}
		p.Groups[name] = &rewound
	}
	p.groupsFrom = earlier.Used
}
