package topicconfig

import (
	"cmp"
	"slices"
	"strings"

	"tidemark/internal/core/meta"
	"tidemark/internal/protocol/source"
)

// Original describes what a topic with the given configs here does not show of the source's.
func (p Policy) Original(listed *source.Topic, at source.TopicConfigs, r Result) *meta.OriginalTopic {
	o := &meta.OriginalTopic{Replicas: ReplicasOf(listed), Configs: map[string]string{}, Standby: map[string]string{}}
	values, own := inForce(at)
	for key, value := range values {
		_, stored := r.Configs[key]
		copied := stored && !slices.Contains(p.Mirror.ConfigExclude, key)
		if own[key] && !copied && !IsRetention(key) && !strings.HasSuffix(key, ".throttled.replicas") {
			o.Configs[key] = value
		}
		deletes := IsRetention(key) || key == "cleanup.policy"
		if deletes && !own[key] && copied && r.Configs[key] == value && !p.isDefaultEverywhere(key, value) {
			if o.Defaults == nil {
				o.Defaults = map[string]string{}
			}
			o.Defaults[key] = value
		}
	}
	for key := range r.SourceRetention {
		if value, stored := r.Configs[key]; stored {
			o.Standby[key] = value
		}
	}
	return o
}

// isDefaultEverywhere reports whether a topic without a setting has a value on every node.
func (p Policy) isDefaultEverywhere(key, value string) bool {
	return value == p.Node.TopicText(nil, key) && len(p.Defaults.SetOnNodes(key)) == 0 && !p.Node.SetsTopicDefault(key)
}

// ReplicasOf returns a topic's replication factor. A partition that is being reassigned has more replicas.
func ReplicasOf(listed *source.Topic) (replicas int16) {
	for _, p := range listed.Partitions {
		replicas = min(cmp.Or(replicas, p.Replicas), p.Replicas)
	}
	return replicas
}

// IsStandbyLimit is Overrides for a promoted topic, whose mirror's settings may have changed since.
func (p Policy) IsStandbyLimit(key string, t *meta.TopicRecord) bool {
	value, stored := t.Configs[key]
	unchanged := stored && t.Original != nil && t.Original.Standby[key] == value
	return unchanged || p.Overrides(key, t.Configs, t.SourceRetention)
}

// AtSource returns the last value that the mirror has seen on the source's topic, or "" if that topic sets none.
// t must have an Original.
func AtSource(t *meta.TopicRecord, key string) string {
	return cmp.Or(t.SourceRetention[key], t.Original.Configs[key], t.Configs[key])
}
