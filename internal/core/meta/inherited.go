package meta

import (
	"maps"

	"tidemark/internal/core/types"
)

// InheritedConfigs are the broker settings that a cluster has taken over from the source of a mirror.
// They outlast that mirror.
type InheritedConfigs struct {
	// ClusterID is the source's.
	ClusterID string `json:"clusterId"`
	// Configs are those that differ from the built-in defaults, by broker key.
	Configs map[string]string `json:"configs,omitempty"`
	// Nodes has the defaults of topic configs that each node's operator has set, by topic key.
	Nodes map[types.BrokerID]map[string]string `json:"nodes,omitempty"`
}

// Equal compares two values.
func (c InheritedConfigs) Equal(other InheritedConfigs) bool {
	return c.ClusterID == other.ClusterID && maps.Equal(c.Configs, other.Configs) &&
		maps.EqualFunc(c.Nodes, other.Nodes, maps.Equal)
}

// Inherited returns the cluster's inherited settings, which must not be modified. They are empty if it has none.
func (i *Image) Inherited() InheritedConfigs {
	if c, ok := i.BrokerConfig(types.NoBroker); ok && c.Record != nil && c.Record.Inherited != nil {
		return *c.Record.Inherited
	}
	return InheritedConfigs{}
}

func (r *BrokerConfigRecord) summarize() string {
	if r.Inherited == nil {
		return summarizeMap(r.Configs)
	}
	return summarizeMap(r.Configs) + "; inherited from " + r.Inherited.ClusterID + ": " + summarizeMap(r.Inherited.Configs)
}
