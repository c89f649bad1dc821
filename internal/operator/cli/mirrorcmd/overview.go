package mirrorcmd

import (
	"cmp"
	"slices"

	"tidemark/internal/core/meta"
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
		slices.SortStableFunc(list, func(a, b status.PartitionStatus) int {
			return cmp.Or(cmp.Compare(urgency(b), urgency(a)), cmp.Compare(missing(b), missing(a)))
		})
	}
	return list
}

func urgency(p status.PartitionStatus) int {
	switch {
	case p.Kept:
		return 0
	case p.State == meta.MirrorFailed || p.NotWritable != "":
		return 3
	case p.LagRecords < 0 || p.Loss != nil && !p.Loss.Known:
		return 2
	case p.Reason != "":
		return 1
	}
	return 0
}

// missing bounds the source's records that a partition does not have.
func missing(p status.PartitionStatus) int64 {
	switch {
	case p.OldSource != nil:
		return p.OldSource.Unmirrored
	case p.Loss != nil && p.Loss.Known:
		return p.Loss.Records
	}
	return p.LagRecords
}

// reasonText is a partition's reason. Where the situation states it in full, its code is enough.
func reasonText(st status.Status, p status.PartitionStatus, output string) string {
	text := cmp.Or(p.NotWritable, p.Reason)
	if code, _ := core.ReasonOf(text); st.Situation != nil && output != "wide" {
		return string(code)
	}
	return text
}
