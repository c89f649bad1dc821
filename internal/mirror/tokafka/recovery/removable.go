package recovery

import (
	"context"
	"maps"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/fate"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/ledger"
)

// removable returns the sorted ids of the entries that may be purged now.
func (svc *Service) removable(ctx context.Context, ret *meta.Return, tallies map[string]ledger.Tally) (ids []string) {
	waitsFor := map[string]types.TopicPartition{}
	for id, t := range tallies {
		switch topic := ret.Topic(t.Partition.Topic); {
		case t.Purge == fate.Now:
			ids = append(ids, id)
		case t.Purge == fate.OnceMirrored && topic != nil:
			waitsFor[id] = keptPartition(topic, t.Partition.Partition)
		}
	}
	isCopied := svc.mirrored.HasCopied(ctx, ret, slices.Collect(maps.Values(waitsFor)))
	for id, tp := range waitsFor {
		if isCopied[tp] {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// keptPartition returns a partition of a returned topic. Partition 0 stands for one that the return has dropped.
func keptPartition(t *meta.ReturnTopic, partition int32) types.TopicPartition {
	if int(partition) >= len(t.Partitions) {
		partition = 0
	}
	return types.TopicPartition{Topic: t.Name, Partition: partition}
}
