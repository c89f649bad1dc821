package metasync

import (
	"tidemark/internal/broker/mirror/copier"
	"tidemark/internal/broker/mirror/status"
	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/types"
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

// recordSourceRange gives the history the offsets of the last fetch response. The source sends one
// whenever the log start moves, also for an idle partition.
func (syncer *Syncer) recordSourceRange(image *meta.Image, c *copier.Copier) {
	local, exists := image.TopicByName(c.Name().Topic)
	if !exists {
		return
	}
	id, seen := meta.PartitionID{Topic: local.ID, Number: c.Name().Partition}, status.PartitionStatus{SrcStart: types.NoOffset}
	c.Describe(&seen)
	if reason, _ := core.ReasonOf(seen.Reason); reason == core.SourceUnreachable {
		syncer.link.Past.SeeSource(id, types.NoOffset, types.NoOffset)
	} else if seen.SrcStart >= 0 && !syncer.copiers.IsStalled(id) {
		syncer.link.Past.SeeSource(id, seen.SrcStart, seen.SrcEnd)
	}
}
