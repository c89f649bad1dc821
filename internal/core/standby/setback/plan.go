package setback

import (
	"slices"

	"tidemark/internal/core/standby/restorepoint"
	"tidemark/internal/core/types"
)

// Stale is a partition that may lack what was written before an offset was read. Copied is 0 if it is unknown.
type Stale struct {
	types.TopicPartition
	Copied types.Millis
}

// Plan has the stale partitions. It has none for a mirror that is caught up.
type Plan struct {
	// ReadAt is when the newest offset was read.
	ReadAt types.Millis
	// Recent are within restorepoint.MaxRewind of that, and Old are not.
	Recent, Old []Stale
}

// Plan finds the stale partitions. Earlier results stand in for what restarted and silent leaders knew.
func (s Survey) Plan(earlier ...Progress) Plan { return s.PlanFor(s.LastRead(earlier...), earlier...) }

// PlanFor is Plan for the offsets that any mirror of the source has read until a time.
func (s Survey) PlanFor(readAt types.Millis, earlier ...Progress) Plan {
	plan := Plan{ReadAt: readAt}
	for _, tp := range s.Partitions {
		plan.Consider(tp, s.copied(tp, earlier))
	}
	return plan
}

// Consider adds a partition that is complete up to a time, if that makes it stale.
func (p *Plan) Consider(tp types.TopicPartition, copied types.Millis) {
	switch {
	case copied >= p.ReadAt:
	case copied > 0 && p.ReadAt-copied <= restorepoint.MaxRewind:
		p.Recent = append(p.Recent, Stale{tp, copied})
	default:
		p.Old = append(p.Old, Stale{tp, copied})
	}
}

// LastContact returns the latest time at which the mirror is known to have read from the source.
func (s Survey) LastContact(earlier ...Progress) types.Millis {
	at := s.LastRead(earlier...)
	for _, tp := range s.Partitions {
		at = max(at, s.copied(tp, earlier))
	}
	return at
}

// Stale returns all stale partitions.
func (p Plan) Stale() []Stale { return slices.Concat(p.Old, p.Recent) }

// Query asks for the offsets of a time, which is 0 if it is unknown.
type Query struct {
	At types.Millis `json:"at"`
}

// Queries returns the time from which the Old partitions are stale, and then that of the Recent ones. Either can be missing.
func (p Plan) Queries() (queries []Query) {
	for _, partitions := range [][]Stale{p.Old, p.Recent} {
		if len(partitions) > 0 {
			queries = append(queries, Query{At: staleSince(partitions)})
		}
	}
	return queries
}

func staleSince(partitions []Stale) types.Millis {
	since := partitions[0].Copied
	for _, s := range partitions {
		since = min(since, s.Copied)
	}
	return since
}
