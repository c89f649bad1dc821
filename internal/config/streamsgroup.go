package config

import (
	"fmt"
	"slices"
	"strings"

	"tidemark/internal/core/types"
)

// Streams holds the settings of streams groups (KIP-1071): the broker's defaults, or those of one group.
type Streams struct {
	SessionTimeoutMs, HeartbeatIntervalMs types.Millis
	InitialDelayMs, AssignmentIntervalMs  types.Millis
	TaskOffsetIntervalMs                  types.Millis
	RecoveryLag                           int64
	MaxSize, Standbys                     int32
	RackTags                              []string
}

const (
	streamsHeartbeat = "streams.heartbeat.interval.ms"
	streamsSession   = "streams.session.timeout.ms"
	streamsRackTags  = "streams.rack.aware.assignment.tags"
)

// streamsKey is a config of a single streams group. One with a field has a broker key with the prefix "group.".
// The others change nothing, because there is one assignor, which assigns no warm-up tasks.
type streamsKey struct {
	name, def string
	rule      rule
	field     func(*Streams) any
	doc       string
}

var streamsKeys = []streamsKey{
	{"streams.acceptable.recovery.lag", "10000", longs(0), func(s *Streams) any { return &s.RecoveryLag },
		"The lag up to which Kafka Streams regards a task's state as caught up."},
	{"streams.assignment.interval.ms", "1000", int32s(0), func(s *Streams) any { return &s.AssignmentIntervalMs },
		"Minimum time between two assignments of a streams group."},
	{"streams.assignor.name", "sticky", words("sticky"), nil, "The task assignor."},
	{"streams.assignor.offload.enable", "true", boolean(), nil, "Has no effect."},
	{streamsHeartbeat, "5000", int32s(1), func(s *Streams) any { return &s.HeartbeatIntervalMs },
		"Heartbeat interval in streams groups."},
	{"streams.initial.rebalance.delay.ms", "3000", int32s(0), func(s *Streams) any { return &s.InitialDelayMs },
		"How long the first member of a streams group waits for more."},
	{"streams.num.standby.replicas", "0", int32s(0), func(s *Streams) any { return &s.Standbys },
		"Standby copies of each stateful task in a streams group."},
	{"streams.num.warmup.replicas", "2", int32s(0), nil, "Has no effect."},
	{streamsRackTags, "", listOf(), func(s *Streams) any { return &s.RackTags },
		"Client tags without which a member of a streams group logs a warning."},
	{streamsSession, "45000", int32s(1), func(s *Streams) any { return &s.SessionTimeoutMs },
		"Session timeout in streams groups."},
	{"streams.task.offset.interval.ms", "60000", int32s(1), func(s *Streams) any { return &s.TaskOffsetIntervalMs },
		"How often members of streams groups report their local state."},
}

func keysStreams() (keys []key) {
	for _, k := range streamsKeys {
		if k.field != nil {
			bind := func(b *Broker) any { return k.field(&b.Streams) }
			keys = append(keys, key{name: "group." + k.name, def: k.def, rule: k.rule, bind: bind, doc: k.doc})
		}
	}
	return append(keys, key{name: "group.streams.max.size", def: "2147483647", rule: int32s(1),
		bind: func(b *Broker) any { return &b.Streams.MaxSize }, doc: "Maximum members of a streams group."})
}

// IsStreamsGroupKey reports whether a group config is one of the streams.* configs.
func IsStreamsGroupKey(name string) bool {
	_, known := streamsGroupRule(name)
	return known
}

// MirroredGroupKeys returns the group configs that a mirror copies and that a return carries back.
func MirroredGroupKeys() []string {
	names := ShareGroupKeys()
	for _, k := range streamsKeys {
		if k.field != nil {
			names = append(names, k.name)
		}
	}
	return names
}

// StreamsGroup returns the settings of a streams group that has the given, valid group configs.
func (b *Broker) StreamsGroup(configs map[string]string) Streams {
	s := b.Current().Streams
	for _, k := range streamsKeys {
		if value, isSet := configs[k.name]; isSet && k.field != nil {
			store(k.field(&s), value)
		}
	}
	return s
}

func streamsGroupRule(name string) (rule, bool) {
	for _, k := range streamsKeys {
		if k.name == name {
			return k.rule, true
		}
	}
	return rule{}, false
}

func (b *Broker) validateStreamsGroup(configs map[string]string) error {
	s := b.StreamsGroup(configs)
	if !IsDistinctList(configs[streamsRackTags]) {
		return fmt.Errorf("%s must not have an empty or duplicate tag", streamsRackTags)
	}
	changed := configs[streamsHeartbeat] != "" || configs[streamsSession] != ""
	if changed && s.HeartbeatIntervalMs >= s.SessionTimeoutMs {
		return fmt.Errorf("%s must be less than %s", streamsHeartbeat, streamsSession)
	}
	return nil
}

// IsDistinctList reports whether a list has no empty or repeated member.
func IsDistinctList(value string) bool {
	members := slices.Compact(slices.Sorted(slices.Values(splitList(value))))
	return strings.TrimSpace(value) == "" || len(members) == strings.Count(value, ",")+1
}

func (b *Broker) describeStreamsGroup(configs map[string]string) (entries []Entry) {
	for _, k := range streamsKeys {
		var synonyms []Synonym
		if k.field != nil {
			synonyms = b.synonyms(keyIndex()["group."+k.name])
		}
		if len(synonyms) == 0 {
			synonyms = []Synonym{{k.name, k.def, EntryDefault}}
		}
		if value, isSet := configs[k.name]; isSet {
			synonyms = slices.Insert(synonyms, 0, Synonym{k.name, value, EntryGroup})
		}
		entries = append(entries, Entry{
			Name: k.name, Kind: k.rule.kind, Doc: k.doc, Value: synonyms[0].Value, Source: synonyms[0].Source, Synonyms: synonyms,
		})
	}
	return entries
}
