package planning

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"

	"tidemark/internal/core/standby/returnplan"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
)

// readSpace asks each of Kafka's brokers for its free space, and for its replicas of the planned topics.
func (r *reader) readSpace(ctx context.Context, _ returnplan.SpaceQuestion) (returnplan.Space, error) {
	held := map[types.BrokerID][]types.TopicPartition{}
	for _, name := range r.topics {
		for n, replicas := range r.facts.Kafka.Access[name].Placement {
			for _, broker := range replicas {
				held[broker] = append(held[broker], types.TopicPartition{Topic: name, Partition: n})
			}
		}
	}
	brokers := r.view.BrokerIDs()
	dirs, failures := make([][]returnplan.LogDir, len(brokers)), make([]error, len(brokers))
	err := source.Overlap(ctx, len(brokers), source.BrokersAtOnce, func(i int) error {
		dirs[i], failures[i] = r.readLogDirs(ctx, brokers[i], held[brokers[i]])
		return nil // the other brokers are still checked
	})
	space := returnplan.Space{Brokers: map[types.BrokerID][]returnplan.LogDir{}, Failure: failureOf(cmp.Or(failures...))}
	for i, broker := range brokers {
		if failures[i] == nil {
			space.Brokers[broker] = dirs[i]
		}
	}
	return space, err
}

func (r *reader) readLogDirs(
	ctx context.Context, broker types.BrokerID, partitions []types.TopicPartition,
) (dirs []returnplan.LogDir, err error) {
	described, err := r.kafka.LogDirs(ctx, broker, partitions)
	if err != nil {
		return nil, err
	}
	if len(described) == 0 || slices.ContainsFunc(described, func(dir source.LogDir) bool { return dir.Free < 0 }) {
		return nil, fmt.Errorf("broker %d does not report it", broker)
	}
	for _, dir := range described {
		sizes := map[string]map[int32]int64{}
		for tp, size := range dir.Sizes {
			if sizes[tp.Topic] == nil {
				sizes[tp.Topic] = map[int32]int64{}
			}
			sizes[tp.Topic][tp.Partition] = size
		}
		free := min(dir.Free, math.MaxInt64/int64(len(described))) // Kafka reports the maximum for an elastic volume
		dirs = append(dirs, returnplan.LogDir{Path: dir.Path, Free: free, Sizes: sizes, IsCordoned: dir.IsCordoned})
	}
	return dirs, nil
}
