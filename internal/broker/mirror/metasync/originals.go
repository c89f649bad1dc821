package metasync

import (
	"tidemark/internal/history"
	"tidemark/internal/source"
)

// recordOriginal gives the history a topic as the source has it. While a return or a restore
// writes the topic, its settings are temporary and the history keeps the earlier ones.
func (syncer *Syncer) recordOriginal(listed *source.Topic, configs source.TopicConfigs) {
	image := syncer.link.Node.Image()
	local, exists := image.TopicByName(listed.Name)
	e, ok := image.Mirror(syncer.link.Name)
	if !exists || !ok || e.Record.Writing().Topic(listed.Name) != nil {
		return
	}
	replicas := listed.Partitions[0].Replicas
	for _, p := range listed.Partitions {
		replicas = min(replicas, p.Replicas) // a partition that is being reassigned has more
	}
	syncer.link.Past.SeeOriginal(local.ID, history.Original{Configs: configs.Set, Replicas: replicas})
}
