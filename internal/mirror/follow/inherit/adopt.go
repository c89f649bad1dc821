package inherit

import (
	"maps"
	"slices"

	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/sourceloss"
	"tidemark/internal/core/types"
)

// Offer is what one node has read from the source of one mirror.
type Offer struct {
	Mirror, ClusterID string
	Values            Values
	// Excluded are the topic configs that the mirror does not copy. Their defaults stay as they are.
	Excluded []string
	Node     *config.Broker
}

// Next returns the inherited settings that the cluster is to have after an offer.
func Next(image *meta.Image, o Offer) meta.InheritedConfigs {
	present := image.Inherited()
	if present.ClusterID != o.ClusterID && isInUse(image, present.ClusterID) {
		return present
	}
	next := meta.InheritedConfigs{
		ClusterID: o.ClusterID, Configs: map[string]string{},
		Nodes: map[types.BrokerID]map[string]string{o.Node.NodeID: o.Node.OwnTopicDefaults()},
	}
	maps.Copy(next.Configs, present.Configs)
	for id, own := range present.Nodes {
		_, known := image.Node(id)
		_, running := image.Broker(id)
		if id != o.Node.NodeID && (known || running) {
			next.Nodes[id] = own
		}
	}
	values := Values{}
	for key := range present.Configs {
		values[key] = config.BuiltIn(key)
	}
	maps.Copy(values, o.Values)
	for key, value := range values {
		before := inheritedValue(present, key)
		switch {
		case value == before, o.mustWait(image, key, before, value):
		case value == config.BuiltIn(key):
			delete(next.Configs, key)
		default:
			next.Configs[key] = value
		}
	}
	return next
}

func inheritedValue(inherited meta.InheritedConfigs, key string) string {
	if value, stored := inherited.Configs[key]; stored {
		return value
	}
	return config.BuiltIn(key)
}

// isInUse reports whether a mirror, or an application here, may rely on the settings of a source.
func isInUse(image *meta.Image, clusterID string) bool {
	if clusterID == "" {
		return false
	}
	for e := range image.Mirrors() {
		if e.Record.SourceClusterID == clusterID {
			return true
		}
	}
	return anyTopic(image, isWritable)
}

// mustWait reports whether a default cannot change yet. The mirror then stores the source's value
// on its own topics, one by one and with its guard against lost settings. Once no topic depends on
// the default, that changes, and the mirror takes the value off its topics again.
func (o Offer) mustWait(image *meta.Image, key, before, value string) bool {
	topicKey := config.TopicKeyOf(key)
	switch {
	case topicKey == "":
		return DeletesSooner(key, before, value) && anyTopic(image, isWritable)
	case slices.Contains(o.Excluded, topicKey):
		return true
	}
	return anyTopic(image, func(t *meta.TopicRecord, first *meta.PartitionRecord) bool {
		_, own := t.Configs[topicKey]
		switch {
		case own:
			return false
		case DeletesSooner(key, before, value):
			return true
		case o.isFollowed(first):
			return value == config.BuiltIn(key) // the source may have lost the setting
		case t.IsProduction() && !o.isFromSource(image, first):
			return !slices.Contains(lifetimeLimits, key) // it may only keep more
		}
		return false
	})
}

// lifetimeLimits are the keys under whose lower values a broker forgets something sooner.
var lifetimeLimits = []string{
	"log.retention.ms", "log.retention.bytes", "log.cleaner.delete.retention.ms", "log.cleaner.min.compaction.lag.ms",
	"log.cleaner.max.compaction.lag.ms", "offsets.retention.minutes", "producer.id.expiration.ms",
	"transactional.id.expiration.ms",
}

// DeletesSooner reports whether one value of a broker key may delete what another keeps.
func DeletesSooner(key, before, value string) bool {
	if key == cleanupPolicy {
		return value != before
	}
	return slices.Contains(lifetimeLimits, key) && Limit(value) < Limit(before)
}

// anyTopic reports whether a topic other than the broker's own matches. first may be nil.
func anyTopic(image *meta.Image, matches func(t *meta.TopicRecord, first *meta.PartitionRecord) bool) bool {
	for t := range image.Topics() {
		if first, _ := image.Partition(t.ID, 0); !t.Record.Internal && matches(t.Record, first) {
			return true
		}
	}
	return false
}

func isWritable(t *meta.TopicRecord, first *meta.PartitionRecord) bool {
	return t.IsProduction() && (first == nil || !first.IsMirror())
}

// isFromSource also covers promoted topics, and those of another mirror of the same source.
func (o Offer) isFromSource(image *meta.Image, first *meta.PartitionRecord) bool {
	if first == nil || first.Mirror == nil {
		return false
	}
	e, exists := image.Mirror(first.Mirror.Name)
	return exists && e.Record.SourceClusterID == o.ClusterID
}

func (o Offer) isFollowed(first *meta.PartitionRecord) bool {
	return first != nil && first.IsMirror() && first.Mirror.Name == o.Mirror && !sourceloss.IsOrphan(first)
}
