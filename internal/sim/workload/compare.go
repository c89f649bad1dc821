package workload

import (
	"bytes"

	"tidemark/internal/core/epoch"
	"tidemark/internal/core/types"
)

// SameBatch compares a batch as sent with one as stamped.
func SameBatch(sent, stored []byte) bool {
	const covered = 21
	return len(sent) == len(stored) && bytes.Equal(sent[covered:], stored[covered:])
}

// EndBefore is the offset behind the batch below batches[j], -1 if there is none.
func EndBefore(batches []Batch, j int) types.Offset {
	if j == 0 {
		return -1
	}
	return batches[j-1].Next
}

// Misplaced says what is wrong with where an entry begins.
func Misplaced(e epoch.Entry, b *Batch, prev, logStart types.Offset, first bool) string {
	switch {
	case e.Start > b.Base && e.Start > logStart:
		return "entry " + e.String() + " begins above its batch " + b.String()
	case first && (prev < 0 || prev <= logStart):
		return "" // where it began was deleted, or never seen
	case e.Start == prev || b.OldEnd >= 0 && e.Start == b.OldEnd || prev < 0:
		return ""
	case b.OldEnd < 0 && e.Start >= prev && e.Start < b.Base:
		return "" // the log end lay in a gap, and nobody saw it
	}
	return "entry " + e.String() + " doesn't begin where the log ended before " + b.String()
}
