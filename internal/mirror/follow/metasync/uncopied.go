package metasync

import (
	"slices"

	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/standby/adoption"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
)

// Uncopied lists the topics of the last listing that the mirror selects, and of which this cluster lacks a partition.
// That includes those whose name is taken by an unrelated topic.
func (syncer *Syncer) Uncopied(image *meta.Image) (names []string) {
	listed := syncer.inScope.Load()
	if listed == nil {
		return nil
	}
	for name, partitions := range *listed {
		here, exists := image.TopicByName(name)
		if !exists || int(here.Record.Partitions) < partitions || syncer.isUnrelated(image, here) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// Undiscovered returns the time of the last listing, or 0, and a test for the selected partitions that it did not have.
func (syncer *Syncer) Undiscovered() (listedAt types.Millis, _ func(types.TopicPartition) bool) {
	listedAt = types.Millis(syncer.listedAt.Load())
	image, filter := syncer.link.Node.Image(), syncer.link.Filter()
	syncer.topics.mu.Lock()
	listed := syncer.topics.listed
	syncer.topics.mu.Unlock()
	return listedAt, func(tp types.TopicPartition) bool {
		if here, exists := image.TopicByName(tp.Topic); exists {
			return tp.Partition >= here.Record.Partitions && host.IsMirrored(image, syncer.link.Name, tp.Topic)
		}
		_, isListed := listed[tp.Topic]
		return !isListed && filter.Topic(tp.Topic) && tp.Topic != core.OffsetsTopic
	}
}

// isUnrelated reports whether a topic here has never been a copy of the source's.
func (syncer *Syncer) isUnrelated(image *meta.Image, here *meta.Topic) bool {
	first, _ := image.Partition(here.ID, 0)
	if first == nil || first.Mirror != nil && first.Mirror.Name == syncer.link.Name || image.IsReturning(here.Record.Name) {
		return false
	}
	for m := range image.Mirrors() {
		if m.Record.SourceClusterID == syncer.link.Record().SourceClusterID && adoption.IsCopy(m.Record, first) {
			return false
		}
	}
	return true
}
