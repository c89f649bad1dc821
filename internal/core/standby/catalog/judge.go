package catalog

import (
	"fmt"
	"slices"

	"tidemark/internal/core/phrase"
	"tidemark/internal/core/types"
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
			list = append(list, text+phrase.Names(names))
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
		list = append(list, "the source had deleted or recreated "+phrase.Names(deleted))
	}
	return list
}
