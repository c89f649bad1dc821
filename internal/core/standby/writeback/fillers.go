package writeback

import (
	"slices"
	"strings"

	"tidemark/internal/core/meta"
)

// The values of meta.Return.Fillers. It is empty while filler records are written.
const (
	FillersWritten = "written" // they are verified, and Kafka's cleaner may run
	FillersRemoved = "removed"
)

// HasFillerRecords reports whether a topic's plan uses filler records.
func HasFillerRecords(t meta.ReturnTopic) bool {
	return slices.ContainsFunc(t.Partitions, func(p meta.ReturnPartition) bool { return p.Sparse > 0 })
}

// IsPlain reports whether none of the logs that a topic's copy reads has a transaction or a marker.
func IsPlain(partitions []Survey) bool {
	return !slices.ContainsFunc(partitions, func(s Survey) bool { return s.Backlog.Transactional || s.TailTransactional })
}

// GetsFirstMarkers reports whether a plan fills the gaps of a plain topic with transaction markers.
func GetsFirstMarkers(t *meta.ReturnTopic, partitions []Survey) bool {
	for n, s := range partitions {
		if s.Backlog.Gaps > 0 && !t.Partitions[n].PlainFillers {
			return !t.Renumber && IsPlain(partitions)
		}
	}
	return false
}

// MarkerEffects says which applications fail on the markers of such a topic.
const MarkerEffects = "segmentio/kafka-go takes a marker for a message, and kafka-python 2.0 passes it to the deserializer"

// CleaningValues make Kafka roll a segment after a millisecond, and compact all closed ones regardless of their dirty ratio.
func CleaningValues() map[string]*string {
	return map[string]*string{CompactionLag: new("0"), MaxCompactionLag: new("1")}
}

// WithCleaning returns a created topic's settings with an entry for each of the CleaningValues, so that those are
// taken back. It returns nil if the topic is not compacted, with a suspended cleaner, during the copy.
func WithCleaning(settings []meta.ReturnSetting) []meta.ReturnSetting {
	during := Values(settings, During)
	if !slices.ContainsFunc(settings, SuspendsCompaction) || IsApplied(during[CleanupPolicy], new("delete")) {
		return nil
	}
	deletes := during[CleanupPolicy] != nil && strings.Contains(*during[CleanupPolicy], "delete")
	if limit := during[RetentionMs]; limit != nil && *limit != "-1" && *limit != century && deletes {
		return nil // filler records are dated 1970
	}
	settings = slices.Clone(settings)
	for key := range CleaningValues() {
		if _, listed := during[key]; !listed {
			settings = append(settings, NewSetting(key, nil, during[CompactionLag], nil))
		}
	}
	return settings
}
