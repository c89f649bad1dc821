package verify

import (
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/sourceloss"
)

// skipKept reports whether a partition belongs to a kept copy, and adds its topic to the result.
func (v *verification) skipKept(topic string, rec *meta.PartitionRecord) bool {
	link := v.verifier.linkOf(v.result.Mirror)
	if !sourceloss.WasKept(rec) && (link == nil || !sourceloss.IsKept(link.SourceLoss(), topic, rec)) {
		return false
	}
	if at, found := slices.BinarySearch(v.result.Kept, topic); !found {
		v.result.Kept = slices.Insert(slices.Clip(v.result.Kept), at, topic)
	}
	return true
}
