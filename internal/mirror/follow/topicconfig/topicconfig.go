// Package topicconfig decides which configs a mirrored topic gets, so that it behaves as
// it does at the source, and reports every difference that remains.
package topicconfig

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"

	"tidemark/internal/config"
	"tidemark/internal/mirror/follow/inherit"
	"tidemark/internal/protocol/source"
)

// The two retention limits of a topic.
const (
	RetentionMs    = "retention.ms"
	RetentionBytes = "retention.bytes"
)

// storageKeys describe how a broker stores a topic. For these, a node setting that the
// operator made wins over a value that the topic only inherits from the source's brokers.
var storageKeys = []string{
	RetentionMs, RetentionBytes, "file.delete.delay.ms", "flush.messages", "flush.ms", "index.interval.bytes",
	"preallocate", "segment.bytes", "segment.index.bytes", "segment.jitter.ms", "segment.ms",
}

// remoteStorage turns tiered storage on for a topic.
const remoteStorage = "remote.storage.enable"

var builtIn = sync.OnceValue(config.Default)

// Policy is the operator's side of the decision.
type Policy struct {
	Node   *config.Broker
	Mirror *config.Mirror
	// Defaults matter only to Resolve and LeavesToDefault.
	Defaults inherit.Defaults
}

// Result is the decision for one topic.
type Result struct {
	// Configs are the topic-level configs to store.
	Configs map[string]string
	// Differences name each setting that is not in force here as it is at the source.
	Differences []Difference
	// SourceRetention holds the source's retention limits that are overridden here, or is nil.
	SourceRetention map[string]string
	// Shorter is set if the chosen retention may delete records before the source does.
	Shorter bool
	// Tiered is set if the source keeps a part of the log in tiered storage.
	Tiered bool
}

// HasLowerMinISR reports whether an acks=all write needs fewer replicas here than at the source.
func (r Result) HasLowerMinISR() bool {
	return slices.ContainsFunc(r.Differences, func(d Difference) bool { return d.Key == inherit.MinISR && !d.Harmless })
}

// Difference is one setting that is not copied.
type Difference struct {
	Key string
	// Text states both values and the cause.
	Text string
	// Harmless is set if applications get at least as much here.
	Harmless bool
	// Unsupported is set if the topic cannot have the source's value here.
	Unsupported bool
}

func isHarmless(key, here, atSource string) bool {
	switch key {
	case inherit.MinISR:
		return inherit.Limit(here) > inherit.Limit(atSource)
	case "leader.replication.throttled.replicas", "follower.replication.throttled.replicas": // set by each reassignment
		return true
	case "local.retention.ms", "local.retention.bytes": // they decide where records are kept, and not for how long
		return true
	}
	return false
}

// Resolve decides a topic's configs. current holds those it has here, nil for a new topic.
//
// A value that comes from the source's brokers is stored on the topic unless it is the default on every
// node. Where that is unknown, a stored value that is still right stays, so that the nodes agree.
func (p Policy) Resolve(at source.TopicConfigs, current map[string]string) Result {
	r := Result{Configs: map[string]string{}}
	for key, value := range current {
		if slices.Contains(p.Mirror.ConfigExclude, key) {
			r.Configs[key] = value
		}
	}
	for _, key := range []string{RetentionMs, RetentionBytes} {
		if value, chosen := p.chosen(key); chosen {
			r.Configs[key] = value
		}
	}
	values, own := inForce(at)
	for _, key := range slices.Sorted(maps.Keys(values)) {
		value, cause := values[key], ""
		nodeValue := p.Node.TopicText(nil, key)
		kept, stored := current[key]
		switch _, chosen := p.chosen(key); {
		case chosen:
			cause = "mirror." + key
		case key == remoteStorage && strings.EqualFold(value, "true"):
			r.Tiered = true
			continue
		case !config.IsTopicValue(key, value):
			if !at.Default[key] {
				text := fmt.Sprintf("%q is not supported here", key+"="+value)
				r.Differences = append(r.Differences, Difference{Key: key, Text: text, Unsupported: true})
			}
			continue
		case slices.Contains(p.Mirror.ConfigExclude, key):
			cause = "mirror.config.exclude"
		case !own[key] && value != nodeValue && slices.Contains(storageKeys, key) && p.Node.SetsTopicDefault(key):
			cause = "a node setting"
		case !own[key] && p.LeavesToDefault(key, value) && (p.Defaults.Complete || !stored):
		case own[key] || value != nodeValue || value != builtIn().TopicText(nil, key) || stored && kept == value ||
			IsRetention(key) && (p.Node.SetsTopicDefault(key) || p.KeepsHistory()):
			r.Configs[key] = value
		}
		if cause == "" && !IsRetention(key) {
			continue
		}
		if cause != "" && IsRetention(key) {
			if r.SourceRetention == nil {
				r.SourceRetention = map[string]string{}
			}
			r.SourceRetention[key] = value
		}
		here := p.Node.TopicText(r.Configs, key)
		if cause != "" && here != value {
			text := fmt.Sprintf("%s is %q here and %q at the source because of %s", key, here, value, cause)
			r.Differences = append(r.Differences, Difference{Key: key, Text: text, Harmless: isHarmless(key, here, value)})
		}
		if IsRetention(key) && p.Enforces(key, r.Configs) &&
			inherit.Limit(here) < math.MaxInt64 && inherit.Limit(here) <= inherit.Limit(value) {
			r.Shorter = true
		}
	}
	return r
}

// LeavesToDefault reports whether a topic gets a default of the source's brokers without storing it.
func (p Policy) LeavesToDefault(key, value string) bool {
	if !p.Defaults.Inherited || value != p.Node.TopicText(nil, key) {
		return false
	}
	onNodes := p.Defaults.SetOnNodes(key)
	if IsRetention(key) { // whether it is stored decides whether it is enforced
		return len(onNodes) == 0 && !p.Node.SetsTopicDefault(key) && !p.KeepsHistory()
	}
	return !slices.ContainsFunc(onNodes, func(other string) bool { return other != value })
}

// Agree reports whether two sets of configs differ at most in storage settings that one of
// them leaves to the node. Nodes can disagree about those; only the controller changes them.
func Agree(a, b map[string]string, at source.TopicConfigs) bool {
	a, b = maps.Clone(a), maps.Clone(b)
	for _, key := range storageKeys {
		if _, own := at.Set[key]; !own && (a[key] == "" || b[key] == "") {
			delete(a, key)
			delete(b, key)
		}
	}
	return maps.Equal(a, b)
}

// IsStorage reports whether key describes how a broker stores a topic.
func IsStorage(key string) bool { return slices.Contains(storageKeys, key) }

// IsRetention reports whether key is one of the two retention limits.
func IsRetention(key string) bool { return key == RetentionMs || key == RetentionBytes }

// Enforces reports whether this node applies a retention limit to a topic while it is
// mirrored. It does only if the operator chose the limit; a copied one is the source's to apply.
func (p Policy) Enforces(key string, configs map[string]string) bool {
	_, stored := configs[key]
	if value, chosen := p.chosen(key); chosen {
		return configs[key] == value // until it is stored, the log would apply the previous one
	}
	return stored && p.KeepsHistory() || slices.Contains(p.Mirror.ConfigExclude, key) || !stored && p.Node.SetsTopicDefault(key)
}

// Overrides reports whether a topic's retention limit is the standby's own, as opposed to one
// that was copied or set after a failover. remembered is the last Result.SourceRetention.
func (p Policy) Overrides(key string, configs, remembered map[string]string) bool {
	value, stored := configs[key]
	_, overridden := remembered[key]
	choice, chosen := p.chosen(key)
	return slices.Contains(p.Mirror.ConfigExclude, key) || chosen && (!stored || value == choice) || overridden && !stored
}

// KeepsHistory reports whether the mirror has its own retention, and so keeps records
// that the source has deleted.
func (p Policy) KeepsHistory() bool {
	return p.Mirror.RetentionMs != config.SourceRetention || p.Mirror.RetentionBytes != config.SourceRetention
}

// chosen returns the mirror's own value for a retention limit.
func (p Policy) chosen(key string) (string, bool) {
	value := int64(config.SourceRetention)
	switch key {
	case RetentionMs:
		value = int64(p.Mirror.RetentionMs)
	case RetentionBytes:
		value = p.Mirror.RetentionBytes
	}
	if value == config.SourceRetention {
		return "", false
	}
	return strconv.FormatInt(value, 10), true
}

// inForce returns the source's effective values under today's keys, and which of them are
// set on the topic itself.
func inForce(at source.TopicConfigs) (values map[string]string, own map[string]bool) {
	values, own = make(map[string]string, len(at.Inherited)+len(at.Set)), map[string]bool{}
	maps.Copy(values, at.Inherited)
	for key, value := range at.Set {
		values[key], own[key] = value, true
	}
	// KIP-937 split this key in two. Kafka 3.6 to 3.9 use it where its successor is unlimited.
	const difference = "message.timestamp.difference.max.ms"
	if value, ok := values[difference]; ok {
		for _, key := range []string{"message.timestamp.before.max.ms", "message.timestamp.after.max.ms"} {
			if inherit.Limit(values[key]) == math.MaxInt64 {
				values[key], own[key] = value, own[key] || own[difference]
			}
		}
		delete(values, difference)
	}
	for _, key := range []string{RetentionMs, RetentionBytes} {
		if n, err := strconv.ParseInt(values[key], 10, 64); err == nil && n < 0 {
			values[key] = "-1" // Kafka treats every negative limit as none
		}
	}
	return values, own
}
