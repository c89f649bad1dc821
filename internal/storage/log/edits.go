package log

import "tidemark/internal/core/types"

// Edits tells a reader that takes a long time whether the records below the log end have changed.
// The counts start when the log is opened.
type Edits struct {
	// Truncations includes restarts of the log. Replacements counts repairs and refetches.
	Truncations, Replacements, Compactions int
	// Rewritten is the offset below which a compaction or a repair may have removed records.
	Rewritten types.Offset
}

// ViewAndEdits (R) returns both of the same moment.
func (l *Log) ViewAndEdits() (View, Edits) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.viewLocked(), Edits{Truncations: l.cuts, Replacements: l.replacements, Compactions: l.compactions, Rewritten: max(l.cleaned, l.evidence)}
}

// PostponeCompaction (R) keeps a compaction from starting before a time. It replaces any earlier time.
func (l *Log) PostponeCompaction(until types.Millis) { l.compactAfter.Store(int64(until)) }
