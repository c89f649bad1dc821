package deletions

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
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

// Save puts those records in the vault. The entries have no local topic id, so no return's replay selects them. The
// tails of deleted topics also get entries of their own, which the ledger keeps open for a review.
func Save(ctx context.Context, leaders *tasks.Dispatcher, image *meta.Image, rec *meta.MirrorRecord, ret *meta.Return) error {
	var whole []tasks.Part
	for _, end := range planrecord.ToSave(ret) {
		whole = append(whole, tasks.Part{TopicPartition: end.TopicPartition, Ranges: []writeback.Range{{To: end.Offset}}})
	}
	running, needed := Savers(image)
	for _, parts := range [][]tasks.Part{whole, tails(rec, ret)} { // a partition's saves must not overlap
		if len(parts) == 0 {
			continue
		}
		if len(running) < needed {
			return fmt.Errorf("%d of this cluster's nodes must save records before they are deleted at Kafka; start them", needed)
		}
		task := tasks.Task{Kind: tasks.SaveTail, Kafka: tasks.ConnectionOf(ret)}
		for i, part := range parts {
			for n := range needed {
				part.Follower = &running[(i+n)%len(running)]
				task.Parts = append(task.Parts, part)
			}
		}
		saved, err := leaders.Dispatch(ctx, rec.Name, task, nil)
		if err := cmp.Or(err, saved.Failure()); err != nil {
			return err
		}
	}
	return nil
}

// tails returns a part for each partition of the mirrored or copied topics that a return deletes because they were deleted here.
func tails(rec *meta.MirrorRecord, ret *meta.Return) (parts []tasks.Part) {
	if rec.Stay == nil {
		return nil
	}
	for _, t := range rec.Stay.Topics {
		for n, end := range deletedEnds(ret, t) {
			begin := &tasks.Unmirrored{FollowsCopy: true, PromotedAt: ret.StartedAt}
			if len(t.Failovers) > 0 {
				begin = &tasks.Unmirrored{FailoverPoint: t.Failover(int32(n)), PromotedAt: t.Failovers[0].At}
			}
			end = min(end, copyBegin(ret, t.KafkaID, n))
			parts = append(parts, tasks.Part{
				TopicPartition: types.TopicPartition{Topic: t.Name, Partition: int32(n)}, ID: t.KafkaID,
				Ranges: []writeback.Range{{To: end}}, Unmirrored: begin,
			})
		}
	}
	return parts
}

// copyBegin returns the offset from which a topic that was deleted here during the copy has only that copy at Kafka.
func copyBegin(ret *meta.Return, kafkaID types.TopicID, partition int) types.Offset {
	for _, t := range ret.Earlier {
		if t.KafkaID == kafkaID && partition < len(t.Partitions) && ret.Following != nil && ret.Following.Amendment.Phase != "" {
			return t.Partitions[partition].Begin
		}
	}
	return math.MaxInt64
}

// deletedEnds returns the log ends of a topic at Kafka, if a return deletes it or rebuilds it as its successor.
func deletedEnds(ret *meta.Return, deleted meta.DeletedTopic) (ends []types.Offset) {
	for _, t := range ret.Deletions.Topics {
		if t.KafkaID == deleted.KafkaID {
			return t.Ends
		}
	}
	t := ret.Topic(deleted.Name)
	if t == nil || t.Mode != meta.ModeRebuild || t.KafkaID != deleted.KafkaID || t.Promotions > 0 {
		return nil
	}
	for _, p := range t.Partitions {
		ends = append(ends, p.End)
	}
	return append(ends, t.Dropped...)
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
	sizes, err := source.AskBrokers(ctx, byLeader, kafka.LogSizes)
	if err != nil {
		return 0, err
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
