package config

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"tidemark/internal/core/types"
)

// The configs of a single group. Each defaults to the broker key with the prefix "group.".
const (
	groupHeartbeat = "consumer.heartbeat.interval.ms"
	groupSession   = "consumer.session.timeout.ms"
)

// GroupTimes reads a group's session timeout and heartbeat interval; 0 if not set.
func GroupTimes(configs map[string]string) (session, heartbeat types.Millis) {
	read := func(name string) types.Millis {
		return types.Millis(max(parseInt(strings.TrimSpace(configs[name])), 0))
	}
	return read(groupSession), read(groupHeartbeat)
}

// ValidateGroup checks a group's configs.
func (b *Broker) ValidateGroup(configs map[string]string) error {
	for _, name := range slices.Sorted(maps.Keys(configs)) {
		r, known := shareGroupRule(name)
		if !known {
			r, known = streamsGroupRule(name)
		}
		if name == groupSession || name == groupHeartbeat {
			r, known = int32s(1), true
		}
		if !known {
			return fmt.Errorf("unsupported group config %q: use %s, %s, %s", name, groupSession, groupHeartbeat,
				strings.Join(MirroredGroupKeys(), ", "))
		}
		if !r.check(configs[name]) {
			return fmt.Errorf("invalid value %q for configuration %s: must be %s", configs[name], name, r.allowed())
		}
	}
	session, heartbeat := GroupTimes(configs)
	defaults := b.Current().Group
	if session+heartbeat > 0 && cmp.Or(heartbeat, defaults.ConsumerHeartbeatIntervalMs) >= cmp.Or(session,
		defaults.ConsumerSessionTimeoutMs) {
		return fmt.Errorf("%s must be less than %s", groupHeartbeat, groupSession)
	}
	if err := b.validateStreamsGroup(configs); err != nil {
		return err
	}
	return b.validateShareGroup(configs)
}

// DescribeGroup lists a group's configs with their sources.
func (b *Broker) DescribeGroup(configs map[string]string) (entries []Entry) {
	for _, name := range []string{groupHeartbeat, groupSession} {
		k := keyIndex()["group."+name]
		synonyms := b.synonyms(k)
		if value, ok := configs[name]; ok {
			synonyms = slices.Insert(synonyms, 0, Synonym{name, value, EntryGroup})
		}
		entries = append(entries, Entry{Name: name, Kind: KindInt, Doc: k.doc, Value: synonyms[0].Value, Source: synonyms[0].Source, Synonyms: synonyms})
	}
	return slices.Concat(entries, b.describeShareGroup(configs), b.describeStreamsGroup(configs))
}
