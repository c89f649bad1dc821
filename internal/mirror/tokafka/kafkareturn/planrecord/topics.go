package planrecord

import (
	"reflect"
	"slices"
	"strings"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
)

// Place plans the partitions of a topic as the history has them, without the records that the
// source had already deleted.
func Place(t *meta.ReturnTopic, past status.RestoredTopic) {
	t.Past = &meta.PastTopic{Of: past.Of, OfID: past.TopicID, Ends: make([]types.Offset, len(past.Partitions))}
	t.Partitions = make([]meta.ReturnPartition, len(past.Partitions))
	for _, part := range past.Partitions {
		start := min(max(part.Start, SourceStart(past, int(part.Partition))), part.End)
		t.Past.Ends[part.Partition], t.Partitions[part.Partition] = part.End, meta.ReturnPartition{Trim: start, Goal: part.End}
	}
}

// SourceStart returns the source's log start at the chosen time, or -1 if the history does not have it.
func SourceStart(past status.RestoredTopic, partition int) types.Offset {
	if past.Source == nil || partition >= len(past.Source.Starts) {
		return types.NoOffset
	}
	return past.Source.Starts[partition]
}

// NamesOf returns the names of planned topics.
func NamesOf(topics []meta.ReturnTopic) []string {
	names := make([]string, len(topics))
	for i, t := range topics {
		names[i] = t.Name
	}
	return names
}

// ToRehearse leaves out the topics for which the operator has waived the rehearsal.
func ToRehearse(topics []meta.ReturnTopic, accepted outcome.Accepted) []meta.ReturnTopic {
	return slices.DeleteFunc(slices.Clone(topics), func(t meta.ReturnTopic) bool { return accepted.Has(outcome.Unrehearsed, t.Name) })
}

// A restored topic keeps every record until the operator finishes the restore. That is a restore
// of its own, which changes only settings.

// UnfinishedNames returns the names of restored topics.
func UnfinishedNames(topics []meta.UnfinishedTopic) []string {
	names := make([]string, len(topics))
	for i, t := range topics {
		names[i] = t.Name
	}
	return names
}

// Deletes reports whether the return deletes a partition's present records at Kafka.
func Deletes(mode string, p meta.ReturnPartition) bool {
	return mode == meta.ModeRebuild || p.Trim > p.Begin
}

// Recreates reports whether a mode creates the topic at Kafka.
func Recreates(mode string) bool { return mode == meta.ModeCreate || mode == meta.ModeRebuild }

// Equal reports whether two versions of an operation are the same.
func Equal(a, b *meta.Return) bool { return reflect.DeepEqual(a, b) }

const DefaultTimeout = types.Millis(60_000)

// PastOffsets returns the offsets of a restore's groups, kept within the restored logs.
func PastOffsets(ret *meta.Return, prefix string, groups []status.RestoredGroup) (offsets []meta.RestoredOffset) {
	for _, g := range groups {
		for _, o := range g.Offsets {
			if t := ret.Topic(prefix + o.Topic); t != nil && int(o.Partition) < len(t.Partitions) {
				past := meta.RestoredOffset{Group: prefix + g.Of, Topic: t.Name, Partition: o.Partition, Before: types.NoOffset,
					Offset: o.Offset, Metadata: o.Metadata}
				offsets = append(offsets, MovedTo(past, max(t.Partitions[o.Partition].Trim, min(o.Offset, t.Past.Ends[o.Partition]))))
			}
		}
	}
	slices.SortFunc(offsets, CompareOffsets)
	return offsets
}

// FollowStaged gives a restore's planned offsets the values of the state that was staged.
func FollowStaged(ret *meta.Return, groups []status.RestoredGroup) {
	prefix, planned := strings.TrimSuffix(ret.Topics[0].Name, ret.Topics[0].Past.Of), ret.ToSource.Offsets
	for _, o := range PastOffsets(ret, prefix, groups) {
		if i, found := slices.BinarySearchFunc(planned, o, CompareOffsets); found {
			planned[i].Offset, planned[i].Metadata = o.Offset, o.Metadata
		}
	}
}

// LeftToDefaults returns a topic's settings as they end once Kafka has the return's broker defaults.
func LeftToDefaults(t meta.ReturnTopic) []meta.ReturnSetting {
	settings := slices.Clone(t.Settings)
	for i, s := range settings {
		if slices.Contains(t.Defaulted, s.Key) {
			settings[i].After, settings[i].EmptyAfter = "", false
		}
	}
	return settings
}
