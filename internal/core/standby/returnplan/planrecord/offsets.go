package planrecord

import (
	"cmp"
	"slices"

	"tidemark/internal/core/group"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

// GroupsOf returns the groups of sorted offsets.
func GroupsOf(offsets []meta.RestoredOffset) (names []string) {
	for _, o := range offsets {
		names = append(names, o.Group)
	}
	return slices.Compact(names)
}

// CompareOffsets orders offsets by group, topic and partition.
func CompareOffsets(a, b meta.RestoredOffset) int {
	return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
}

// PartitionOf returns the partition of an offset.
func PartitionOf(o meta.RestoredOffset) types.TopicPartition {
	return types.TopicPartition{Topic: o.Topic, Partition: o.Partition}
}

// IsShareStart reports whether an offset is a share group's start offset.
func IsShareStart(o meta.RestoredOffset) bool { return o.Metadata == group.ShareStart }

// ShareGroupsOf returns the share groups among sorted offsets.
func ShareGroupsOf(offsets []meta.RestoredOffset) []string {
	return GroupsOf(slices.DeleteFunc(slices.Clone(offsets), func(o meta.RestoredOffset) bool { return !IsShareStart(o) }))
}

// OffsetTopics returns the topics of offsets, sorted.
func OffsetTopics(offsets []meta.RestoredOffset) (topics []string) {
	for _, o := range offsets {
		topics = append(topics, o.Topic)
	}
	return slices.Compact(Sorted(topics))
}

// MovedTo returns an offset with another value, and without metadata that may depend on the old one.
func MovedTo(o meta.RestoredOffset, to types.Offset) meta.RestoredOffset {
	o.Metadata = group.MetadataAt(o.Metadata, o.Offset, to)
	o.Offset = to
	return o
}

// IsLost reports whether a topic's plan gives a group an offset back that an aborted rebuild has deleted.
func IsLost(t *meta.ReturnTopic, o meta.RestoredOffset) bool {
	return slices.ContainsFunc(t.Placed, func(p meta.PlacedOffset) bool {
		return p.Group == o.Group && p.Partition == o.Partition && p.Kafka == types.NoOffset
	})
}
