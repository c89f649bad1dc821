package truncation

import (
	"cmp"
	"maps"
	"slices"
	"sort"

	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/logread"
)

// A response ends with the batch at which it reaches one of these.
const (
	gapKeysMax  = 5000
	gapBytesMax = 64 << 20
)

// readGaps sets a point's InGaps and GapsEnd. It reads only the batches that reach into a gap.
func readGaps(l *log.Log, gaps []status.LogGap, point *status.TruncationPoint) error {
	// gapFrom returns the first offset from one on that is in a gap, or the end of the last gap.
	end := gaps[len(gaps)-1].To
	gapFrom := func(offset types.Offset) types.Offset {
		i := sort.Search(len(gaps), func(i int) bool { return gaps[i].To > offset })
		if i == len(gaps) {
			return max(offset, end)
		}
		return max(offset, gaps[i].From)
	}
	last, view := map[string]status.GapRecord{}, l.View()
	c := logread.Scan(l, gapFrom(view.LogStart), view.LogEnd)
	var scratch batch.Scratch
	for read := 0; c.Pos < end && len(last) < gapKeysMax && read < gapBytesMax && c.Peek(); read += len(c.Raw) {
		if isCommitted(l, &c.Header) {
			it := batch.Records(c.Raw, &scratch)
			for it.Next() {
				if r := &it.Record; r.Key != nil && c.Pos <= r.Offset && r.Offset < end && gapFrom(r.Offset) == r.Offset {
					key := status.GapKey(r.Key)
					last[key] = status.GapRecord{Offset: r.Offset, Key: key, Tombstone: r.Value == nil}
				}
			}
			if err := it.Err(); err != nil {
				return err
			}
		}
		c.Pos = gapFrom(c.Header.NextOffset())
	}
	point.GapsEnd = c.Pos
	if c.Pos >= view.LogEnd {
		point.GapsEnd = end
	}
	byOffset := func(a, b status.GapRecord) int { return cmp.Compare(a.Offset, b.Offset) }
	point.InGaps = slices.SortedFunc(maps.Values(last), byOffset)
	return c.Err()
}

// isCommitted reports whether a batch has records that are not aborted.
func isCommitted(l *log.Log, h *batch.Header) bool {
	if h.IsControl() || !h.IsTransactional() {
		return !h.IsControl()
	}
	isOwn := func(t log.AbortedTxn) bool { return t.ProducerID == h.ProducerID }
	return !slices.ContainsFunc(l.AbortedTxns(h.BaseOffset, h.BaseOffset+1), isOwn)
}
