package mirrorcmd

import (
	"cmp"
	"fmt"
	"slices"

	core "tidemark/internal/core/mirror"
	"tidemark/internal/mirror/status"
)

// The rows of a table, except with -o wide.
const (
	statusRows  = 20
	previewRows = 10
)

// worstFirst returns the partitions of the topics, or of all. If they exceed a table's rows, those that
// need attention come first.
func worstFirst(st status.Status, topics []string, rows int) []status.PartitionStatus {
	list := slices.DeleteFunc(slices.Clone(st.Partitions), func(p status.PartitionStatus) bool { return len(topics) > 0 && !slices.Contains(topics, p.Topic) })
	if len(list) > rows {
		slices.SortStableFunc(list, func(a, b status.PartitionStatus) int { return status.WorstFirst(&a, &b) })
	}
	return list
}

// countText writes a number that rests on the source's end. If that is stale, the number may have grown since.
func countText(n int64, isStale bool) string {
	switch {
	case n < 0, n == 0 && isStale:
		return "?"
	case isStale:
		return fmt.Sprint(n, "+")
	}
	return fmt.Sprint(n)
}

// lagText adds up the lag of the partitions that are mirrored.
func lagText(st status.Status) string {
	var lag int64
	isStale := len(st.Partitions) == 0 && st.State != status.StateStopped
	for _, p := range st.Partitions {
		lag += max(p.LagRecords, 0)
		isStale = isStale || isLagStale(p) || p.LagRecords < 0
	}
	return countText(lag, isStale)
}

func isLagStale(p status.PartitionStatus) bool { return p.Stale && p.Promotion == nil }

// reasonText is a partition's reason. Where the situation states it in full, its code is enough.
func reasonText(st status.Status, p status.PartitionStatus, output string) string {
	text := cmp.Or(p.NotWritable, p.Reason)
	if code, _ := core.ReasonOf(text); st.Situation != nil && output != "wide" {
		return string(code)
	}
	return text
}
