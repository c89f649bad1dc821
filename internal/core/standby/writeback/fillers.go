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

// CleaningValues make Kafka roll a segment after a second, and compact all closed ones regardless of their dirty ratio.
func CleaningValues() map[string]*string {
	return map[string]*string{CompactionLag: new("0"), MaxCompactionLag: new("1000")}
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
