package restore

import (
	"maps"
	"slices"
	"strings"

	"tidemark/internal/config"
	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/catalog"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/follow/topicconfig"
)

// heir returns the mirror through which this cluster takes over the broker settings that the lost one had inherited.
// There is none if this cluster has inherited others, or has topics whose defaults would change.
func (r *rebuild) heir(image *meta.Image) (mirror string, ok bool) {
	lost := r.point.Cluster
	i := slices.IndexFunc(lost.Mirrors, func(m catalog.Mirror) bool { return m.SourceClusterID == lost.InheritedFrom })
	if i < 0 || lost.InheritedFrom == "" {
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
	settings.Nodes = map[types.BrokerID]map[string]string{}
	for _, id := range control.Members(image) { // each node replaces its entry once it mirrors again
		settings.Nodes[id] = r.d.Config.OwnTopicDefaults()
	}
	plan, err := control.InheritBrokerConfigs(image, mirror, settings, r.d.Node.Me())
	return []meta.Plan{plan}, err
}

// rememberOriginals notes the replication factor and the uncopied settings that the topics had at the source, for a return.
func (r *rebuild) rememberOriginals(image *meta.Image) (plans []meta.Plan, err error) {
	for _, archived := range slices.Concat(r.fresh, r.unfinished) {
		t, exists := image.TopicByName(archived.Name)
		if !exists || archived.Source == nil || t.Record.Original != nil {
			continue
		}
		original := &meta.OriginalTopic{Replicas: archived.Source.Replicas, Configs: maps.Clone(archived.Source.Configs)}
		maps.DeleteFunc(original.Configs, func(key, _ string) bool {
			_, copied := archived.Configs[key]
			return copied || topicconfig.IsRetention(key) || strings.HasSuffix(key, ".throttled.replicas")
		})
		some, err := control.SetOriginal(image, t, original, r.d.Node.Me())
		if err != nil {
			return nil, err
		}
		plans = append(plans, some...)
	}
	return control.Split(plans, r.d.Node.Limits()), nil
}
