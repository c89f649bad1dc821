package kafkaadmin

import (
	"context"
	"errors"
	"strings"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
	"tidemark/internal/storage/batch"
)

// sample is a made-up record.
type sample struct {
	timestamp  types.Millis
	key, value []byte
	headers    []batch.RecordHeader
}

const (
	// futureMs is in the year 2100.
	futureMs = types.Millis(4_102_444_800_000)
	// sampleOverhead is at least what a batch with one record takes beside its value.
	sampleOverhead = batch.HeaderSize + 17
)

// samples returns the records that Kafka is most likely to refuse: a very old one, one from the
// future, a tombstone with a header, the largest, and one without a key where the copy allows those.
func samples(t meta.ReturnTopic) []sample {
	key := []byte("k")
	list := []sample{
		{timestamp: 1, key: key, value: []byte{}},
		{timestamp: futureMs, key: key, value: []byte{}},
		{timestamp: 1, key: key, headers: []batch.RecordHeader{{Key: "h"}}},
		{timestamp: 1, key: key, value: make([]byte, max(0, t.LargestBatch-sampleOverhead))},
	}
	policy := writeback.Values(t.Settings, writeback.During)[writeback.CleanupPolicy]
	if policy != nil && !strings.Contains(*policy, "compact") {
		list = append(list, sample{timestamp: 1, value: []byte{}})
	}
	return list
}

// write sends the samples to the first partition as a copy would, and deletes them if the copy must.
func (r Rehearsal) write(ctx context.Context, t meta.ReturnTopic) error {
	if r.Guest {
		return nil
	}
	tp := types.TopicPartition{Topic: r.name(t.Name)}
	md, err := r.Kafka.Metadata(ctx, []string{tp.Topic})
	if err != nil {
		return err
	}
	if len(md.Topics) != 1 || md.Topics[0].Code != source.CodeNone || len(md.Topics[0].Partitions) == 0 || md.Topics[0].Partitions[0].Leader == types.NoBroker {
		return errors.New("it has no leader yet")
	}
	leader := md.Topics[0].Partitions[0].Leader
	for sequence, s := range samples(t) { // Kafka remembers five batches of a producer, so a retry adds nothing
		b := batch.NewBuilder(batch.BuilderOptions{LeaderEpoch: types.NoLeaderEpoch,
			Producer: &batch.Producer{ID: writeback.ProducersOf(r.ID).Plain(), BaseSequence: int32(sequence)}})
		b.Append(s.timestamp, s.key, s.value, s.headers...)
		raw, err := b.Build()
		if err != nil {
			return err
		}
		if _, err := r.Kafka.Produce(ctx, leader, tp, "", raw); err != nil {
			return err
		}
	}
	if trims(t) {
		return r.Kafka.DeleteRecords(ctx, leader, tp, 1)
	}
	return nil
}
