package localstate

import (
	"slices"
	"strings"

	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
)

// PlacePast plans the partitions of a topic as the history has them, without the records that the
// source had already deleted.
func PlacePast(t *meta.ReturnTopic, past status.RestoredTopic) {
	t.Past = &meta.PastTopic{Of: past.Of, OfID: past.TopicID, Ends: make([]types.Offset, len(past.Partitions))}
	t.Partitions = make([]meta.ReturnPartition, len(past.Partitions))
	for _, part := range past.Partitions {
		start := min(max(part.Start, SourceStart(past, int(part.Partition))), part.End)
		t.Past.Ends[part.Partition] = part.End
		t.Partitions[part.Partition] = meta.ReturnPartition{ClientPartition: meta.ClientPartition{Trim: start}, Goal: part.End}
	}
}

// SourceStart returns the source's log start at the chosen time, or -1 if the history does not have it.
func SourceStart(past status.RestoredTopic, partition int) types.Offset {
	if past.Source == nil || partition >= len(past.Source.Starts) {
		return types.NoOffset
	}
	return past.Source.Starts[partition]
}

// PastOffsets returns the offsets of a restore's groups, kept within the restored logs.
func PastOffsets(ret *meta.Return, prefix string, groups []status.RestoredGroup) (offsets []meta.RestoredOffset) {
	for _, g := range groups {
		for _, o := range g.Offsets {
			if t := ret.Topic(control.CopyName(prefix, o.Topic)); t != nil && int(o.Partition) < len(t.Partitions) {
				past := meta.RestoredOffset{Group: prefix + g.Of, Topic: t.Name, Partition: o.Partition, Before: types.NoOffset,
					Offset: o.Offset, Metadata: o.Metadata}
				within := max(t.Partitions[o.Partition].Trim, min(o.Offset, t.Past.Ends[o.Partition]))
				offsets = append(offsets, planrecord.MovedTo(past, within))
			}
		}
	}
	slices.SortFunc(offsets, planrecord.CompareOffsets)
	return offsets
}

// FollowStaged gives a restore's planned offsets the values of the state that was staged.
func FollowStaged(ret *meta.Return, groups []status.RestoredGroup) {
	prefix, planned := strings.TrimSuffix(ret.Topics[0].Name, ret.Topics[0].Past.Of), ret.ToSource.Offsets
	for _, o := range PastOffsets(ret, prefix, groups) {
		if i, found := slices.BinarySearchFunc(planned, o, planrecord.CompareOffsets); found {
			planned[i].Offset, planned[i].Metadata = o.Offset, o.Metadata
		}
	}
}
