package writeback

import (
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

// Range is a range of offsets at Kafka or, if Local is set, here. To is exclusive.
type Range struct {
	From, To types.Offset
	Local    bool `json:",omitempty"`
}

// Count is the number of committed records in a range.
type Count struct{ Records int64 }

// GroupRanges returns the records that a group skips, and those that it reads again, once
// it moves from the local position here to Kafka. old is its offset at Kafka, or negative.
func GroupRanges(mode string, s Survey, p meta.ReturnPartition, here, old types.Offset) (skipped, repeated []Range) {
	shifts, kept := p.Map, s.KafkaEnd
	if meta.RemovesTail(mode) {
		shifts, kept = s.Map, s.Tail
		if s.Renumbered {
			shifts = shifts[:len(shifts)-1]
		}
	}
	switch {
	case meta.RemovesTail(mode), len(shifts) > 0 && shifts.Position(here) >= s.KafkaEnd:
		skipped = []Range{{From: max(old, s.Tail), To: s.KafkaEnd}}
	case len(shifts) == 0:
		skipped = []Range{{From: max(here, old, s.Start), To: min(s.KafkaStart, s.End), Local: true}}
	}
	repeated = []Range{{From: shifts.Position(here), To: min(old, kept)}}
	isEmpty := func(r Range) bool { return r.From >= r.To }
	return slices.DeleteFunc(skipped, isEmpty), slices.DeleteFunc(repeated, isEmpty)
}
