package mirror

import (
	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/types"
)

// isSourceTopic reports whether a partition is a copy of the source's topic with the given id, which may be zero.
func isSourceTopic(image *meta.Image, id meta.PartitionID, sourceID types.TopicID) bool {
	rec, _ := image.Partition(id.Topic, id.Number)
	return rec != nil && core.SameTopic(rec.Mirror, id.Topic, sourceID)
}

// isSourceOfAll is isSourceTopic for every partition of a topic.
func isSourceOfAll(image *meta.Image, topic, sourceID types.TopicID) bool {
	for p := range image.PartitionsOf(topic) {
		if !isSourceTopic(image, p.ID, sourceID) {
			return false
		}
	}
	return true
}
