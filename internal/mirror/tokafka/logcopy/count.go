package logcopy

import (
	"slices"

	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
)

// CountCommitted counts the records that a read_committed consumer gets in each range, in one pass.
func CountCommitted(l Log, ranges []writeback.Range) ([]writeback.Count, error) {
	var bounds []types.Offset
	for _, r := range ranges {
		bounds = append(bounds, r.From, r.To)
	}
	slices.Sort(bounds)
	if bounds = slices.Compact(bounds); len(bounds) == 0 {
		return nil, nil
	}
	// between[i] counts the records below bounds[i] and from bounds[i-1] on.
	between, undecided := make([]writeback.Count, len(bounds)), map[types.ProducerID]map[int]int64{}
	s := scan(l, bounds[0])
	for ; s.next(); s.consume() {
		i, _ := slices.BinarySearch(bounds, s.offset()+1)
		if i == len(bounds) && len(undecided) == 0 {
			break
		}
		switch id := s.header.ProducerID; {
		case s.header.IsControl():
			for i, n := range undecided[id] {
				if s.marker.Kind == batch.Commit {
					between[i].Records += n
				}
			}
			delete(undecided, id)
		case i == len(bounds):
		case !s.header.IsTransactional():
			between[i].Records++
		case undecided[id] == nil:
			undecided[id] = map[int]int64{i: 1}
		default:
			undecided[id][i]++
		}
	}
	counts := make([]writeback.Count, len(ranges))
	for n, r := range ranges {
		for i, bound := range bounds {
			if r.From < bound && bound <= r.To {
				counts[n].Records += between[i].Records
			}
		}
	}
	return counts, s.err
}
