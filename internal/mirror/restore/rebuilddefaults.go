package restore

import (
	"maps"
	"slices"

	"tidemark/internal/config"
	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/catalog"
)

// heir returns the mirror through which this cluster takes over the broker settings that the lost one had inherited.
// There is none if this cluster has inherited others, or has topics whose defaults would change.
func (r *rebuild) heir(image *meta.Image) (mirror string, ok bool) {
	lost := r.point.Cluster
	i := slices.IndexFunc(lost.Mirrors, func(m catalog.Mirror) bool { return m.SourceClusterID == lost.InheritedFrom })
	if i < 0 || len(lost.Inherited) == 0 || image.FeatureLevel(meta.FeatureMetadata) < meta.LevelFaithful {
		return "", false
	}
	if present := image.Inherited(); present.ClusterID != "" {
		return lost.Mirrors[i].Name, present.ClusterID == lost.InheritedFrom && maps.Equal(present.Configs, lost.Inherited)
	}
	for t := range image.Topics() {
		if !t.Record.Internal {
			return "", false
		}
	}
	return lost.Mirrors[i].Name, true
}

// unpinDefaults takes the values off the point's topics that they will inherit here too.
func (r *rebuild) unpinDefaults() {
	if _, inherits := r.heir(r.d.Node.Image()); !inherits {
		return
	}
	for brokerKey := range r.point.Cluster.Inherited {
		key := config.TopicKeyOf(brokerKey)
		for _, t := range r.point.Topics {
			if slices.Contains(t.Inherited, key) && !r.d.Config.Sets(brokerKey) {
				delete(t.Configs, key)
			}
		}
	}
}

// inheritDefaults follows addMirrors.
func (r *rebuild) inheritDefaults(image *meta.Image) ([]meta.Plan, error) {
	name, inherits := r.heir(image)
	mirror, exists := image.Mirror(name)
	if !inherits || !exists || image.Inherited().ClusterID != "" {
		return nil, nil
	}
	lost := r.point.Cluster
	settings := meta.InheritedConfigs{ClusterID: lost.InheritedFrom, Configs: lost.Inherited}
	plan, err := control.InheritBrokerConfigs(image, mirror, settings, r.d.Node.Me())
	return []meta.Plan{plan}, err
}
