package writeback

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"tidemark/internal/core/meta"
)

// Kafka's configs that callers treat specially.
const (
	CleanupPolicy    = "cleanup.policy"
	RetentionMs      = "retention.ms"
	RetentionBytes   = "retention.bytes"
	CompactionLag    = "min.compaction.lag.ms"
	MaxCompactionLag = "max.compaction.lag.ms"
	TimestampAfter   = "message.timestamp.after.max.ms"
	TimestampType    = "message.timestamp.type"
	MaxBytes         = "max.message.bytes"
	Compression      = "compression.type"
	SegmentBytes     = "segment.bytes"
	SegmentMs        = "segment.ms"
	MinISR           = "min.insync.replicas"
	UncleanElection  = "unclean.leader.election.enable"
	Verification     = "transaction.partition.verification.enable"
)

// FrozenBytes, as max.message.bytes, makes Kafka reject any batch with more than about ten bytes
// of data. It is the size of a transaction marker, whose coordinator would fail on less.
const FrozenBytes = "78"

// FrozenCompression, as compression.type, makes Kafka reject the smaller batches too. It checks their size again
// once it has compressed them, and gzip's framing alone exceeds the limit. It never compresses a marker.
const FrozenCompression = "gzip"

// WithoutFreeze returns a copy of a topic's own settings, without those that have frozen it.
func WithoutFreeze(own map[string]string) map[string]string {
	own = maps.Clone(own)
	if own[MaxBytes] != FrozenBytes {
		return own
	}
	delete(own, MaxBytes)
	if own[Compression] == FrozenCompression {
		delete(own, Compression)
	}
	return own
}

const unlimited = "9223372036854775807"

// decadeMs, as segment.ms, keeps old records from starting segments. It is not unlimited, because the first real
// record must close the last segment of padding, whose timestamps are before 1999.
const decadeMs = 3650 * dayMs

// Configs are the inputs to a topic's settings.
type Configs struct {
	// Set and Inherited are Kafka's values. Keys in neither are unknown to that Kafka.
	Set, Inherited map[string]string
	// Wanted are the values to carry over, and Removed the keys to take off the topic.
	Wanted  map[string]string
	Removed []string
	// Recreated is set if the return creates the topic.
	Recreated bool
	// Pinned are the wanted keys that are set on the topic even if they equal Kafka's default.
	Pinned []string
	// Stale are the keys that an earlier topic of this name may have had, besides those in Set.
	Stale []string
}

// Needs is what the copy asks of a topic.
type Needs struct {
	// BatchBytes is the largest batch that may have to be written.
	BatchBytes int64
	Replicas   int16
	// Trims is set if DeleteRecords is needed, and Keyless if records without a key are written.
	Trims, Keyless bool
	// Gaps is set if compaction has emptied offsets of the copy, whatever the topic's policy is now.
	Gaps bool
	// Guest is set if Kafka's replicas fetch the records. They check none of them, so the other needs do not apply.
	Guest bool `json:",omitempty"`
	// Follower is set with Guest if the records can still be truncated, and an outage must not count as their age.
	Follower bool `json:",omitempty"`
}

func (c Configs) present(key string) (value string, known bool) {
	if value, known = c.Set[key]; !known {
		value, known = c.Inherited[key]
	}
	return value, known
}

// Final returns the value in force after the return. For a removed key whose default is not in
// Inherited, it returns the present value.
func (c Configs) Final(key string) string {
	value, known := c.present(key)
	if want, ok := c.Wanted[key]; ok && known {
		return want
	}
	if fallback, ok := c.Inherited[key]; ok && slices.Contains(c.Removed, key) {
		return fallback
	}
	return value
}

// Number is Final for a numeric config, or -1.
func (c Configs) Number(key string) int64 {
	n, err := strconv.ParseInt(c.Final(key), 10, 64)
	if err != nil {
		return -1
	}
	return n
}

// during returns the values with which Kafka accepts each batch unchanged and keeps it until it is verified.
func (c Configs) during(n Needs) map[string]string {
	if n.Guest { // Kafka must elect none of its own replicas if the guest dies
		values := map[string]string{MinISR: "1", UncleanElection: "false"}
		if n.Follower {
			values[RetentionMs], values[RetentionBytes] = "-1", "-1"
			values[CompactionLag], values[MaxCompactionLag] = unlimited, unlimited
		}
		return values
	}
	atLeast := func(key string) string { return strconv.FormatInt(max(c.Number(key), n.BatchBytes), 10) }
	values := map[string]string{
		TimestampType: "CreateTime", "message.timestamp.before.max.ms": unlimited,
		TimestampAfter: unlimited, "message.timestamp.difference.max.ms": unlimited,
		Compression: "producer", "max.decompressed.message.bytes": strconv.Itoa(math.MaxInt32 - 8),
		MaxBytes: atLeast(MaxBytes), SegmentBytes: atLeast(SegmentBytes),
	}
	policy := c.Final(CleanupPolicy)
	compact := strings.Contains(policy, "compact")
	if compact {
		values[CompactionLag], values[MaxCompactionLag] = unlimited, unlimited
	}
	if compact || n.Gaps {
		// Kafka rolls by the records' timestamps, and no cleaner would merge those segments.
		values[SegmentMs] = strconv.FormatInt(max(c.Number(SegmentMs), int64(decadeMs)), 10)
	}
	switch trims := n.Trims && !strings.Contains(policy, "delete"); {
	case compact && n.Keyless, trims && !compact:
		values[CleanupPolicy] = "delete"
	case trims:
		values[CleanupPolicy] = "compact,delete"
	}
	present, known := c.present(CleanupPolicy)
	deletesNow := !known || !c.Recreated && strings.Contains(present, "delete") // an abort goes back to that
	if deletesNow || strings.Contains(cmp.Or(values[CleanupPolicy], policy), "delete") {
		values[RetentionMs], values[RetentionBytes] = "-1", "-1"
	}
	if n.Replicas > 0 && c.Number(MinISR) > int64(n.Replicas) { // older releases of Kafka do not cap it
		values[MinISR] = strconv.Itoa(int(n.Replicas))
	}
	return values
}

// Settings decides a topic's settings. unknown lists wanted keys that Kafka does not have.
func Settings(c Configs, n Needs) (list []meta.ReturnSetting, unknown []string) {
	needed := c.during(n)
	keys := slices.AppendSeq(slices.Collect(maps.Keys(c.Set)), maps.Keys(c.Inherited))
	slices.Sort(keys)
	for _, key := range slices.Compact(keys) {
		var before *string
		present, _ := c.present(key)
		if _, set := c.Set[key]; set {
			before = &present
		}
		after, removed := before, slices.Contains(c.Removed, key)
		if removed {
			after = nil
		} else if final := c.Final(key); !SameValue(final, present) || slices.Contains(c.Pinned, key) {
			after = &final
		}
		during := after
		if value, ok := needed[key]; ok && (n.Guest || removed || value != c.Final(key)) {
			during = &value
		}
		hadValue := before != nil || slices.Contains(c.Stale, key)
		if s := NewSetting(key, before, during, after); Changes(s) || c.Recreated && hadValue {
			list = append(list, s)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(c.Wanted)) {
		if _, known := c.present(key); !known {
			unknown = append(unknown, key)
		}
	}
	return list, unknown
}

// NewSetting returns a setting from its values, which are nil where it is not set.
func NewSetting(key string, before, during, after *string) meta.ReturnSetting {
	split := func(value *string) (text string, empty bool) {
		if value == nil {
			return "", false
		}
		return *value, *value == ""
	}
	s := meta.ReturnSetting{Key: key}
	s.Before, s.EmptyBefore = split(before)
	s.During, s.EmptyDuring = split(during)
	s.After, s.EmptyAfter = split(after)
	return s
}

// Stage selects one value of each setting.
type Stage int8

// The stages of a setting.
const (
	Before Stage = iota
	During
	After
)

// Value returns a setting's value at a stage, or nil if it is not set then.
func Value(s meta.ReturnSetting, at Stage) *string {
	value := [...]string{s.Before, s.During, s.After}[at]
	if value == "" && ![...]bool{s.EmptyBefore, s.EmptyDuring, s.EmptyAfter}[at] {
		return nil
	}
	return &value
}

// Values returns the settings at a stage, by key.
func Values(settings []meta.ReturnSetting, at Stage) map[string]*string {
	values := make(map[string]*string, len(settings))
	for _, s := range settings {
		values[s.Key] = Value(s, at)
	}
	return values
}

// Text shows a setting's value at a stage.
func Text(s meta.ReturnSetting, at Stage) string {
	switch value := Value(s, at); {
	case value == nil:
		return "default"
	case *value == "":
		return `""`
	default:
		return *value
	}
}

// Changes reports whether a setting has more than one value.
func Changes(s meta.ReturnSetting) bool {
	return s.Before != s.During || s.Before != s.After || s.EmptyBefore != s.EmptyDuring || s.EmptyBefore != s.EmptyAfter
}

// SuspendsCompaction reports whether a setting keeps the cleaner away during the copy.
func SuspendsCompaction(s meta.ReturnSetting) bool {
	return s.Key == CompactionLag && (s.During == unlimited || s.During == century)
}

// IsApplied reports whether Kafka's own value of a config is the wanted one. nil means not set.
func IsApplied(have, want *string) bool {
	return have == nil && want == nil || have != nil && want != nil && SameValue(*have, *want)
}

// SameValue compares config values, which Kafka reports in its own notation.
func SameValue(a, b string) bool {
	const javaSuffixes = "dDfF"
	a, b = withoutRepeats(a), withoutRepeats(b)
	x, errA := strconv.ParseFloat(strings.TrimRight(a, javaSuffixes), 64)
	y, errB := strconv.ParseFloat(strings.TrimRight(b, javaSuffixes), 64)
	return strings.EqualFold(a, b) || errA == nil && errB == nil && x == y
}

// withoutRepeats removes a value's spaces, and the repeated members of a list.
func withoutRepeats(value string) string {
	var members []string
	for m := range strings.SplitSeq(strings.ReplaceAll(value, " ", ""), ",") {
		if !slices.Contains(members, m) {
			members = append(members, m)
		}
	}
	return strings.Join(members, ",")
}
