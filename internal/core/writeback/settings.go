package writeback

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"tidemark/internal/core/meta"
)

// Kafka's configs that callers treat specially.
const (
	CleanupPolicy = "cleanup.policy"
	TimestampType = "message.timestamp.type"
	MaxBytes      = "max.message.bytes"
	Verification  = "transaction.partition.verification.enable"
)

const unlimited = "9223372036854775807"

// Configs are the inputs to a topic's settings.
type Configs struct {
	// Set and Inherited are Kafka's values. Keys in neither are unknown to that Kafka.
	Set, Inherited map[string]string
	// Wanted are the values to carry over; an empty one is removed from the topic.
	Wanted map[string]string
	// BatchBytes is the largest batch that may have to be written.
	BatchBytes int64
	// Trims is set if DeleteRecords is needed, and Recreated if the return creates the topic.
	Trims, Recreated bool
}

// Settings decides a topic's settings. During the copy Kafka must accept each record unchanged
// and keep it until it is verified. unknown lists wanted keys that Kafka does not have.
func Settings(c Configs) (list []meta.ReturnSetting, unknown []string) {
	known := map[string]string{}
	maps.Copy(known, c.Inherited)
	maps.Copy(known, c.Set)
	final := func(key string) string { return cmp.Or(c.Wanted[key], known[key]) }
	during := map[string]string{
		"retention.ms": "-1", "retention.bytes": "-1", TimestampType: "CreateTime", "message.timestamp.before.max.ms": unlimited,
		"message.timestamp.after.max.ms": unlimited, "message.timestamp.difference.max.ms": unlimited,
	}
	if strings.Contains(final(CleanupPolicy), "compact") {
		during["min.compaction.lag.ms"], during["max.compaction.lag.ms"] = unlimited, unlimited
		if c.Trims && !strings.Contains(final(CleanupPolicy), "delete") {
			during[CleanupPolicy] = "compact,delete"
		}
	}
	if limit, err := strconv.ParseInt(final(MaxBytes), 10, 64); err == nil && limit < c.BatchBytes {
		during[MaxBytes] = strconv.FormatInt(c.BatchBytes, 10)
	}
	for _, key := range slices.Sorted(maps.Keys(known)) {
		s := meta.ReturnSetting{Key: key, Before: c.Set[key], After: c.Set[key]}
		if want, ok := c.Wanted[key]; ok && !SameValue(want, known[key]) {
			s.After = want
		}
		s.During = s.After
		if value, ok := during[key]; ok && value != cmp.Or(s.After, c.Inherited[key]) {
			s.During = value
		}
		if s.Before != s.During || s.Before != s.After || c.Recreated && s.Before != "" {
			list = append(list, s)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(c.Wanted)) {
		if _, ok := known[key]; !ok {
			unknown = append(unknown, key)
		}
	}
	return list, unknown
}

// Stage selects one value of each setting.
type Stage int8

// The stages of a setting.
const (
	Before Stage = iota
	During
	After
)

// Values returns the settings at a stage. An empty value means not set.
func Values(settings []meta.ReturnSetting, at Stage) map[string]string {
	values := make(map[string]string, len(settings))
	for _, s := range settings {
		values[s.Key] = [...]string{s.Before, s.During, s.After}[at]
	}
	return values
}

// SameValue compares config values, which Kafka reports in its own notation.
func SameValue(a, b string) bool {
	a, b = strings.ReplaceAll(a, " ", ""), strings.ReplaceAll(b, " ", "")
	x, errA := strconv.ParseFloat(a, 64)
	y, errB := strconv.ParseFloat(b, 64)
	return strings.EqualFold(a, b) || errA == nil && errB == nil && x == y
}
