package host

import (
	"cmp"
	"maps"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

// ComparePartitions orders by topic name, then partition number.
func ComparePartitions(a, b types.TopicPartition) int {
	return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
}

// ComparePartitionIDs orders by topic id, then partition number.
func ComparePartitionIDs(a, b meta.PartitionID) int {
	return cmp.Or(slices.Compare(a.Topic[:], b.Topic[:]), cmp.Compare(a.Number, b.Number))
}

// InOrder gives a map's keys in the order of the partitions that they stand for:
// no order of a map decides what happens first.
func InOrder[K comparable, V any](m map[K]V, of func(K) types.TopicPartition) []K {
	return slices.SortedFunc(maps.Keys(m), func(a, b K) int { return ComparePartitions(of(a), of(b)) })
}

// Itself is the key function of InOrder for maps keyed by partition.
func Itself(tp types.TopicPartition) types.TopicPartition { return tp }
