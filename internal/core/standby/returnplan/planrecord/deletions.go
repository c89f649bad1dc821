package planrecord

import (
	"slices"
	"strings"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

// DeletedNames returns the names of deleted topics.
func DeletedNames(topics []meta.DeletedTopic) (names []string) {
	for _, t := range topics {
		names = append(names, t.Name)
	}
	return names
}

// DeletedGroups returns the groups that lose offsets or are deleted, sorted.
func DeletedGroups(d meta.Deletions) []string {
	return slices.Compact(Sorted(slices.Concat(GroupsOf(d.Offsets), d.Groups)))
}

// ToSave returns, for each partition, the offset below which a plan deletes records at Kafka that the saving of
// returned partitions does not cover. The list is sorted.
func ToSave(ret *meta.Return) (ends []Position) {
	add := func(topic string, partition int, end types.Offset) {
		if end > 0 {
			ends = append(ends, Position{TopicPartition: types.TopicPartition{Topic: topic, Partition: int32(partition)}, Offset: end})
		}
	}
	for _, t := range ret.Deletions.Topics {
		for n, end := range t.Ends {
			add(t.Name, n, end)
		}
	}
	for _, t := range ret.Topics {
		for n, p := range t.Partitions {
			add(t.Name, n, p.Start)
		}
		for n, end := range t.Dropped {
			add(t.Name, len(t.Partitions)+n, end)
		}
	}
	slices.SortStableFunc(ends, func(a, b Position) int { return strings.Compare(a.Topic, b.Topic) })
	return ends
}
