package localstate

import (
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
)

// MirrorOf returns the partition that mirrors one of a Kafka topic, or nil. Until it has accepted a fetch, its log may still
// hold the records that were written here.
func MirrorOf(image *meta.Image, tp types.TopicPartition, kafkaID types.TopicID) (types.TopicID, *meta.PartitionRecord) {
	t, ok := image.TopicByName(tp.Topic)
	if !ok || kafkaID.IsZero() {
		return types.TopicID{}, nil
	}
	rec, _ := image.Partition(t.ID, tp.Partition)
	isSame := host.IsSourceTopic(image, meta.PartitionID{Topic: t.ID, Number: tp.Partition}, kafkaID)
	if !isSame || !rec.IsMirror() || !rec.Mirror.Copied || rec.Mirror.WasWritable {
		return t.ID, nil
	}
	return t.ID, rec
}
