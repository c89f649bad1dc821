package inherit

import (
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

// Defaults is what is known of all nodes' topic defaults, for the topics of one source.
// The zero value is that of a cluster which does not inherit from that source.
type Defaults struct {
	// own has the defaults that operators have set, by node and topic key.
	own map[types.BrokerID]map[string]string
	// Inherited is set if the cluster inherits from the source.
	Inherited bool
	// Complete is set if every running node has reported its own defaults.
	Complete bool
}

// DefaultsOf returns the defaults for the topics of the source with this cluster id.
func DefaultsOf(image *meta.Image, clusterID string) Defaults {
	inherited := image.Inherited()
	if clusterID == "" || inherited.ClusterID != clusterID {
		return Defaults{}
	}
	d := Defaults{own: inherited.Nodes, Inherited: true, Complete: true}
	for b := range image.Brokers() {
		if _, reported := d.own[b.ID]; !reported {
			d.Complete = false
		}
	}
	return d
}

// SetOnNodes lists the values to which operators have set the default of a topic config, on any node.
func (d Defaults) SetOnNodes(key string) (values []string) {
	for _, own := range d.own {
		if value, set := own[key]; set {
			values = append(values, value)
		}
	}
	return values
}
