package tasks

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"

	"tidemark/internal/broker/coordinator"
	"tidemark/internal/broker/coordinator/statelog"
	"tidemark/internal/core/standby/txnhistory"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/mirror/tokafka/logcopy"
	"tidemark/internal/protocol/source"
	"tidemark/internal/storage/batch"
)

// commitsPerStep is how many offsets of Kafka's offsets topic are read before their age is checked.
const commitsPerStep = 10_000

// OffsetsPartition returns the partition of Kafka's offsets topic that holds a group.
func OffsetsPartition(group string, offsets *source.Topic) types.TopicPartition {
	return txnhistory.OffsetsPartition(int(statelog.PartitionFor(group, int32(len(offsets.Partitions)))))
}

// ReadCommits reads the transactional offset commits from the partitions of Kafka's offsets topic
// that hold the groups. It reads the newest of each partition, and back to since at least.
func ReadCommits(
	ctx context.Context, kafka source.Writer, groups []string, since types.Millis,
) (commits writeback.Commits, err error) {
	view, err := kafkastate.ReadView(ctx, kafka, []string{txnhistory.OffsetsTopic})
	offsets := view.Topics[txnhistory.OffsetsTopic]
	if err != nil || offsets == nil {
		return commits, err
	}
	var parts []types.TopicPartition
	for _, g := range groups {
		if tp := OffsetsPartition(g, offsets); !slices.Contains(parts, tp) {
			parts = append(parts, tp)
		}
	}
	found, reader := map[writeback.OffsetCommit]bool{}, &lane{client: kafka}
	for tp, b := range view.Bounds(ctx, kafka, parts) {
		v := &visit{ctx: ctx, lane: reader, view: view, Part: Part{TopicPartition: tp}}
		if b.Err != nil {
			return commits, b.Err
		}
		compacted, err := collectCommits(v.kafkaLog(b.Start, b.High), since, found)
		if err != nil {
			return commits, fmt.Errorf("%s: %w", tp, err)
		}
		commits.Incomplete = commits.Incomplete || compacted
	}
	commits.List = slices.Collect(maps.Keys(found))
	return commits, nil
}

// collectCommits reports whether compaction may have removed commits that were made after since.
func collectCommits(l logcopy.Log, since types.Millis, found map[writeback.OffsetCommit]bool) (compacted bool, err error) {
	var scratch batch.Scratch
	for oldest := types.Millis(math.MaxInt64); l.End > l.Start && oldest >= since; l.End -= commitsPerStep {
		next := max(l.Start, l.End-commitsPerStep)
		err := logcopy.EachBatch(l, next, func(h *batch.Header, raw []byte) error {
			hasGap := h.BaseOffset > next || types.Offset(h.RecordsCount) < h.NextOffset()-h.BaseOffset
			compacted = compacted || hasGap && h.MaxTimestamp >= since
			oldest, next = min(oldest, h.MaxTimestamp), h.NextOffset()
			if !h.IsTransactional() || h.IsControl() {
				return nil
			}
			it := batch.Records(raw, &scratch)
			for it.Next() {
				r, err := coordinator.DecodeOffset(it.Record.Key, it.Record.Value)
				if err != nil {
					return err
				}
				if r != nil {
					found[writeback.OffsetCommit{Producer: h.ProducerID, Group: r.Group, Topic: r.Topic}] = true
				}
			}
			return it.Err()
		})
		if err != nil {
			return false, err
		}
	}
	return compacted, nil
}
