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

// Count is the number of committed records in a range, and how many of them are in transactions.
type Count struct{ Records, Transactional int64 }

// PassedTails returns the tails that Kafka keeps, and that a group is moved past from the local position here. The
// group's commit at Kafka excuses no part of them. The failover has set the group back behind that commit, so it may
// have processed older records again, and undone what it had made of the tail.
func PassedTails(shifts meta.OffsetMap, here types.Offset) (tails []Range) {
	for i, shift := range shifts {
		if here > shift.Above {
			tails = append(tails, Range{From: shifts[:i].Position(shift.Above), To: shift.To})
		}
	}
	return tails
}

// GroupRanges returns the records that a group skips, and those that it reads again, once
// it moves from the local position here to Kafka. old is its offset at Kafka, or negative.
func GroupRanges(mode string, s Survey, p meta.ReturnPartition, here, old types.Offset) (skipped, repeated []Range) {
	shifts, kept := p.Map, s.KafkaEnd
	if meta.RemovesTail(mode) {
		shifts, kept = s.Map, s.Tail
		if s.Renumbered {
			shifts = shifts[:len(shifts)-1]
		}
		skipped = append(skipped, Range{From: max(old, s.Tail), To: s.KafkaEnd})
	} else if len(shifts) == 0 {
		skipped = append(skipped, Range{From: max(here, old, s.Start), To: min(s.KafkaStart, s.End), Local: true})
	}
	skipped = append(skipped, PassedTails(shifts, here)...)
	repeated = []Range{{From: shifts.Position(here), To: min(old, kept)}}
	isEmpty := func(r Range) bool { return r.From >= r.To }
	return slices.DeleteFunc(skipped, isEmpty), slices.DeleteFunc(repeated, isEmpty)
}
