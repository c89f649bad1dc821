package txnhistory

import (
	"slices"

	"tidemark/internal/core/types"
)

// dropColumns removes the partitions that are not mirrored and have no observation left. Deleted
// topics would otherwise widen every row, and so reduce the number of samples that are kept.
func (s *Samples) dropColumns(mirrored map[types.TopicPartition]types.Offset) {
	var dropped []int
	for tp, c := range s.Columns {
		if _, ok := mirrored[tp]; !ok && tp.Topic != OffsetsTopic && c.IgnoreUntil <= s.Newest() && !s.isObserved(c) {
			dropped = append(dropped, c.Index)
			delete(s.Columns, tp)
		}
	}
	if len(dropped) == 0 {
		return
	}
	slices.Sort(dropped)
	for _, c := range s.Columns {
		before, _ := slices.BinarySearch(dropped, c.Index)
		c.Index -= before
	}
	for _, x := range s.List {
		for i, r := range x.Rows {
			kept, skip := r.Ends[:0], dropped
			for index, end := range r.Ends {
				if len(skip) > 0 && skip[0] == index {
					skip = skip[1:]
				} else {
					kept = append(kept, end)
				}
			}
			x.Rows[i].Ends = kept
		}
	}
}

func (s *Samples) isObserved(c *column) bool {
	for _, x := range slices.Backward(s.List) {
		if slices.ContainsFunc(x.Rows, func(r row) bool { return c.Index < len(r.Ends) && r.Ends[c.Index] >= 0 }) {
			return true
		}
	}
	return false
}
