package config

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// The broker configs that can be changed at run time, and only there: what
// kafka-reassign-partitions sets for a throttled move (KIP-73).
const (
	LeaderThrottleRate   = "leader.replication.throttled.rate"
	FollowerThrottleRate = "follower.replication.throttled.rate"
)

// Unthrottled is the rate of a throttle that isn't set, in bytes per second.
const Unthrottled = int64(math.MaxInt64)

var dynamicDocs = map[string]string{
	LeaderThrottleRate:   "Maximum bytes per second that this broker sends as a leader for replicas listed in leader.replication.throttled.replicas. In-sync replicas are not throttled.",
	FollowerThrottleRate: "Maximum bytes per second that this broker fetches for replicas listed in follower.replication.throttled.replicas. In-sync replicas are not throttled.",
}

// ErrDynamicConfig marks a broker config that can't be changed at run time, or a value out of range (Kafka: INVALID_REQUEST).
var ErrDynamicConfig = errors.New("invalid dynamic broker config")

// ValidateDynamic checks the dynamic configs of a broker, or of all; the error names every fault.
func ValidateDynamic(configs map[string]string) error {
	var faults []error
	for _, name := range slices.Sorted(maps.Keys(configs)) {
		if k, stored := storedKeys[name]; stored {
			faults = append(faults, k.fault(name, configs[name]))
			continue
		}
		if _, ok := dynamicDocs[name]; !ok {
			faults = append(faults, checkLive(name, configs[name]))
			continue
		}
		if n, err := strconv.ParseInt(strings.TrimSpace(configs[name]), 10, 64); err != nil || n < 0 {
			faults = append(faults, fmt.Errorf("%w: invalid value %s for configuration %s: must be bytes per second, 0 or more", ErrDynamicConfig, configs[name], name))
		}
	}
	return errors.Join(faults...)
}

// DynamicRate reads a throttle: the broker's own value, else that of all brokers.
func DynamicRate(name string, own, all map[string]string) int64 {
	for _, configs := range []map[string]string{own, all} {
		if v, ok := configs[name]; ok {
			if n, err := strconv.ParseInt(strings.TrimSpace(v), 10, 64); err == nil && n >= 0 {
				return n
			}
		}
	}
	return Unthrottled
}

// DescribeDynamic lists the dynamic configs of a broker (own) over those of all brokers, by name.
func DescribeDynamic(own, all map[string]string) []Entry {
	var out []Entry
	for _, name := range slices.Sorted(maps.Keys(dynamicDocs)) {
		e := Entry{Name: name, Kind: KindLong, Doc: dynamicDocs[name], Synonyms: dynamicSynonyms(name, own, all)}
		if len(e.Synonyms) == 0 {
			continue // tools wait for a deleted throttle to disappear, as it does at Kafka
		}
		e.Synonyms = append(e.Synonyms, Synonym{name, strconv.FormatInt(Unthrottled, 10), EntryDefault})
		e.Value, e.Source = e.Synonyms[0].Value, e.Synonyms[0].Source
		out = append(out, e)
	}
	return append(out, describeStored(own, all)...)
}

var throttledReplicas = regexp.MustCompile(`^(\*|([0-9]+:[0-9]+)?(\s*,\s*([0-9]+:[0-9]+)?)*)$`)

// IsThrottled reports whether a list of throttled replicas, "*" or
// partition:broker pairs, names a replica.
func IsThrottled(list string, partition, broker int32) bool {
	if list == "" || list == "*" {
		return list == "*"
	}
	want := fmt.Sprintf("%d:%d", partition, broker)
	return slices.Contains(splitList(list), want)
}
