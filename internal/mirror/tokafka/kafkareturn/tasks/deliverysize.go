package tasks

import (
	"tidemark/internal/config"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/mirror/tokafka/logcopy"
	"tidemark/internal/mirror/tokafka/replay"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/vault"
)

// deliverySize estimates the bytes that a delivery would write to the partition (Forecast.Delivery). It covers the tail at
// Kafka, and the tails that are only in this node's vault.
func (v *Visit) deliverySize(s *writeback.Survey, kafka logcopy.Log, topic config.Topic) (bytes int64, err error) {
	settings := replay.Settings{LogAppendTime: topic.LogAppendTime, MaxMessageBytes: int(topic.MaxMessageBytes)}
	if s.TailRecords > 0 {
		unsaved := vault.Entry{Topic: v.Topic, Partition: v.Partition, Records: s.TailRecords, Bytes: s.TailBytes}
		bytes, err = replay.Size(unsaved, settings, func(visit func(*batch.Header, []byte) error) error {
			return logcopy.EachBatch(kafka, s.Tail, visit)
		})
	}
	rec, _ := v.Env.Node.Image().Partition(v.ID, v.Partition)
	failover := rec.LastPromotion()
	if err != nil || failover == nil {
		return bytes, err
	}
	for _, e := range v.Env.VaultWriter.EntriesOf(v.TopicPartition) {
		if !v.isRemovedTail(e, failover.At) {
			continue
		}
		size, err := replay.Size(e, settings, func(visit func(*batch.Header, []byte) error) error {
			return v.Env.VaultWriter.Batches(e.ID, visit)
		})
		if err != nil { // a damaged entry must not prevent the return, and its delivery reports the cause
			size = e.Bytes
		}
		bytes += size
	}
	return bytes, nil
}
