package deletions

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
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

// ToSave returns, for each partition, the offset below which a plan deletes records at Kafka that the saving of
// returned partitions does not cover.
func ToSave(ret *meta.Return) map[types.TopicPartition]types.Offset {
	ends := logStarts(ret)
	add := func(topic string, first int, offsets []types.Offset) {
		for n, end := range offsets {
			if end > 0 {
				ends[types.TopicPartition{Topic: topic, Partition: int32(first + n)}] = end
			}
		}
	}
	for _, t := range ret.Deletions.Topics {
		add(t.Name, 0, t.Ends)
	}
	for _, t := range ret.Topics {
		add(t.Name, len(t.Partitions), t.Dropped)
	}
	return ends
}

// Save puts those records in the vault. The entries have no local topic id, so no return's replay selects them.
func Save(ctx context.Context, leaders *tasks.Dispatcher, image *meta.Image, mirror string, ret *meta.Return) error {
	ends := ToSave(ret)
	if len(ends) == 0 {
		return nil
	}
	running, needed := Savers(image)
	if len(running) < needed {
		return fmt.Errorf("%d of this cluster's nodes must save records before they are deleted at Kafka; start them", needed)
	}
	task := tasks.Task{Kind: tasks.SaveTail, Kafka: tasks.ConnectionOf(ret)}
	for i, tp := range slices.SortedFunc(maps.Keys(ends), host.ComparePartitions) {
		for n := range needed {
			task.Parts = append(task.Parts, tasks.Part{
				TopicPartition: tp, Follower: &running[(i+n)%len(running)], Ranges: []writeback.Range{{To: ends[tp]}},
			})
		}
	}
	saved, err := leaders.Dispatch(ctx, mirror, task, nil)
	return cmp.Or(err, saved.Failure())
}

// Tiered returns the topics to save whose logs are partly in tiered storage, for which Kafka reports no size.
func Tiered(ctx context.Context, kafka source.Writer, ret *meta.Return) ([]string, error) {
	names := map[string]bool{}
	for tp := range ToSave(ret) {
		names[tp.Topic] = true
	}
	topics := slices.Sorted(maps.Keys(names))
	configs, err := kafkaadmin.Describe(ctx, kafka, topics)
	return slices.DeleteFunc(topics, func(name string) bool {
		return !strings.EqualFold(configs[name].Set["remote.storage.enable"], "true")
	}), err
}

// BytesPerSaver estimates the most that Save writes on one node. It takes a partition's offsets to be equally large.
func BytesPerSaver(ctx context.Context, kafka source.Writer, image *meta.Image, ret *meta.Return) (int64, error) {
	ends := ToSave(ret)
	partitions := slices.SortedFunc(maps.Keys(ends), host.ComparePartitions)
	var names []string
	for _, tp := range partitions {
		names = append(names, tp.Topic)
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
		size := sizes[tp]
		if b := bounds[tp]; b != nil && b.Err == nil && b.Start < ends[tp] && ends[tp] < b.End {
			size = int64(float64(size) * float64(ends[tp]-b.Start) / float64(b.End-b.Start))
		}
		for n := range needed {
			bytes[(i+n)%len(bytes)] += size
		}
	}
	return slices.Max(bytes), nil
}
