package status

import (
	"slices"

	"tidemark/internal/core/types"
)

// Review says what has become of an incident's records, and how the operator ends it.
type Review struct {
	Topics []ReviewTopic `json:"topics"`
	// Entries have the waiting records of a finished return, in the order of their replay.
	Entries []ReviewEntry `json:"entries,omitempty"`
	// ByID have the other waiting records, which the commands below do not select. Topics counts them too.
	ByID []ReviewEntry `json:"byId,omitempty"`
	// FailedOver is set while this cluster is the primary. Entries are then replayed here, by their ids.
	FailedOver bool `json:"failedOver,omitempty"`
	// Others are the ids of the incident's other vault entries.
	Others []string `json:"others,omitempty"`
	// Removable are those of Others that the purge removes now. The rest stay until their partitions are mirrored again.
	Removable []string `json:"removable,omitempty"`
	// Show prints the waiting records, and Write replays them in order, unless all are overtaken.
	// Waive gives them up, and purges the other entries too.
	Show  string `json:"show,omitempty"`
	Write string `json:"write,omitempty"`
	Waive string `json:"waive"`
	// WriteTopic also replays overtaken records. The operator has to replace the word TOPIC in it.
	WriteTopic string `json:"writeTopic,omitempty"`
}

// ReviewTopic counts a topic's records, without transaction markers and aborted records.
type ReviewTopic struct {
	Topic     string `json:"topic"`
	Delivered int64  `json:"delivered"`
	Waiting   int64  `json:"waiting"`
	// Overtaken counts the waiting records that have or may have had a newer one with the same key. No printed command
	// replays them.
	Overtaken int64 `json:"overtaken,omitempty"`
	// Unchecked counts those of them that may have been sent again, or whose key may have had a newer record that is gone.
	Unchecked int64 `json:"unchecked,omitempty"`
	// Reasons are those of its entries, and Why explains them.
	Reasons []string `json:"reasons,omitempty"`
	Why     string   `json:"why,omitempty"`
	// Comparison is present only in the response that reads the records. Summary then puts it into words.
	Comparison *Comparison `json:"comparison,omitempty"`
	Summary    string      `json:"summary,omitempty"`
}

// Comparison relates waiting records to those that Kafka has got since.
type Comparison struct {
	// FirstAt and LastAt bound the records' timestamps.
	FirstAt types.Millis `json:"firstAt,omitempty"`
	LastAt  types.Millis `json:"lastAt,omitempty"`
	// Compared counts the records whose partitions could be read here. The next four are among those.
	Compared int64 `json:"compared"`
	// Present records have been written again. Changed ones have a newer record with the same key, and so do Superseded
	// ones, whose topic is compacted.
	Present    int64 `json:"present"`
	Changed    int64 `json:"changed"`
	Superseded int64 `json:"superseded"`
	// Unchecked is as in ReviewTopic, and Changed includes them.
	Unchecked int64 `json:"unchecked,omitempty"`
	// Uncertain ones are of a compacted topic that has lost newer records, which may have deleted their keys.
	Uncertain int64 `json:"uncertain,omitempty"`
	// Groups consume the topic, and do not get the records without a replay.
	Groups  []string `json:"groups,omitempty"`
	Samples []Sample `json:"samples,omitempty"`
}

// SamplesShown bounds the samples of a Comparison.
const SamplesShown = 3

// Add takes in the comparison of other records. It prefers the samples that have a newer record.
func (c *Comparison) Add(other Comparison) {
	if other.FirstAt > 0 && (c.FirstAt == 0 || other.FirstAt < c.FirstAt) {
		c.FirstAt = other.FirstAt
	}
	c.LastAt = max(c.LastAt, other.LastAt)
	c.Compared += other.Compared
	c.Present += other.Present
	c.Changed += other.Changed
	c.Unchecked += other.Unchecked
	c.Superseded += other.Superseded
	c.Uncertain += other.Uncertain
	c.Samples = append(c.Samples, other.Samples...)
	slices.SortStableFunc(c.Samples, func(a, b Sample) int { return min(len(b.Newer), 1) - min(len(a.Newer), 1) })
	c.Samples = c.Samples[:min(len(c.Samples), SamplesShown)]
}

// Sample has printable excerpts of a waiting record, and of the newest record with its key if there is one.
type Sample struct {
	Partition int32  `json:"partition"`
	Key       string `json:"key"`
	Value     string `json:"value"`
	Newer     string `json:"newer,omitempty"`
	// Unchanged is set if this cluster is known to have no newer record with the key. Without it and without Newer, the
	// key's newest record is unknown.
	Unchanged bool `json:"unchanged,omitempty"`
}

// ReviewEntry is a vault entry with waiting records, which its Records counts.
type ReviewEntry struct {
	SavedTail
	Reason string `json:"reason"`
	// Overtaken and Unchecked are as in ReviewTopic.
	Overtaken int64 `json:"overtaken,omitempty"`
	Unchecked int64 `json:"unchecked,omitempty"`
}

// Waiting returns all entries with waiting records.
func (r *Review) Waiting() []ReviewEntry { return slices.Concat(r.Entries, r.ByID) }

// Without returns the open entries that the review's commands do not replay. r may be nil.
func (r *Review) Without(owed []OwedEntry) []OwedEntry {
	if r == nil || r.FailedOver {
		return owed
	}
	isListed := map[string]bool{}
	for _, e := range r.Entries {
		isListed[e.Entry] = true
	}
	return slices.DeleteFunc(slices.Clone(owed), func(e OwedEntry) bool { return isListed[e.Entry] })
}
