package deletions

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/kafkaadmin"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
	"tidemark/internal/protocol/source"
)

// Savers returns the running brokers of this cluster, and how many of them must save each deleted record. A deleted
// topic has no replicas here, so that is the majority of a usual replication factor.
func Savers(image *meta.Image) (running []types.BrokerID, needed int) {
	const usualReplicas = 3
	for b := range image.Brokers() {
		running = append(running, b.ID)
	}
	nodes := max(len(running), len(slices.Collect(image.Nodes())))
	return running, min(nodes, usualReplicas)/2 + 1
}

// Save puts those records in the vault. The entries have no local topic id, so no return's replay selects them.
func Save(ctx context.Context, leaders *tasks.Dispatcher, image *meta.Image, mirror string, ret *meta.Return) error {
	ends := planrecord.ToSave(ret)
	if len(ends) == 0 {
		return nil
	}
	running, needed := Savers(image)
	if len(running) < needed {
		return fmt.Errorf("%d of this cluster's nodes must save records before they are deleted at Kafka; start them", needed)
	}
	task := tasks.Task{Kind: tasks.SaveTail, Kafka: tasks.ConnectionOf(ret)}
	for i, end := range ends {
		for n := range needed {
			task.Parts = append(task.Parts, tasks.Part{
				TopicPartition: end.TopicPartition, Follower: &running[(i+n)%len(running)],
				Ranges: []writeback.Range{{To: end.Offset}},
			})
		}
	}
	saved, err := leaders.Dispatch(ctx, mirror, task, nil)
	return cmp.Or(err, saved.Failure())
}

// Tiered returns the topics to save whose logs are partly in tiered storage, for which Kafka reports no size.
func Tiered(ctx context.Context, kafka source.Writer, ends []planrecord.Position) ([]string, error) {
	names := map[string]bool{}
	for _, end := range ends {
		names[end.Topic] = true
	}
	topics := slices.Sorted(maps.Keys(names))
	configs, err := kafkaadmin.Describe(ctx, kafka, topics)
	return slices.DeleteFunc(topics, func(name string) bool {
		return !strings.EqualFold(configs[name].Set["remote.storage.enable"], "true")
	}), err
}

// BytesPerSaver estimates the most that Save writes on one node. It takes a partition's offsets to be equally large.
func BytesPerSaver(ctx context.Context, kafka source.Writer, image *meta.Image, ends []planrecord.Position) (int64, error) {
	var names []string
	var partitions []types.TopicPartition
	for _, end := range ends {
		names = append(names, end.Topic)
		partitions = append(partitions, end.TopicPartition)
	}
	view, err := kafkastate.ReadView(ctx, kafka, slices.Compact(names))
	if err != nil {
		return 0, err
	}
	byLeader := map[types.BrokerID][]types.TopicPartition{}
	for _, tp := range partitions {
		byLeader[view.Leader(tp)] = append(byLeader[view.Leader(tp)], tp)
	}
	sizes := map[types.TopicPartition]int64{}
	for leader, own := range byLeader {
		found, err := kafka.LogSizes(ctx, leader, own)
		if err != nil {
			return 0, err
		}
		maps.Copy(sizes, found)
	}
	bounds := view.Bounds(ctx, kafka, partitions)
	running, needed := Savers(image)
	bytes := make([]int64, max(len(running), 1))
	for i, tp := range partitions {
		size, end := sizes[tp], ends[i].Offset
		if b := bounds[tp]; b != nil && b.Err == nil && b.Start < end && end < b.End {
			size = int64(float64(size) * float64(end-b.Start) / float64(b.End-b.Start))
		}
		for n := range needed {
			bytes[(i+n)%len(bytes)] += size
		}
	}
	return slices.Max(bytes), nil
}
