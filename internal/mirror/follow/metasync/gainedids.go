package metasync

import (
	"bytes"
	"context"
	"maps"
	"slices"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/protocol/source"
	"tidemark/internal/storage/logread"
)

// Kafka gives its topics ids when it is upgraded to 2.8. A mirrored partition accepts that id by itself, but a topic
// that has failed over has no copier. Without the id, the return would take Kafka's topic for a recreated one.

// withoutSourceID lists the topics that this mirror has copied from a source without topic ids.
func (syncer *Syncer) withoutSourceID(image *meta.Image) (topics []*meta.Topic) {
	for t := range image.TopicsByName() {
		for p := range image.PartitionsOf(t.ID) {
			if core.NeedsSourceID(p.Record) && p.Record.Mirror.Name == syncer.link.Name {
				topics = append(topics, t)
				break
			}
		}
	}
	return topics
}

// watchIDs runs apart from discovery, which its fetches would delay.
func (syncer *Syncer) watchIDs(ctx context.Context) {
	for host.Sleep(ctx, mirrorconfig.Duration(syncer.link.Settings().MetadataRefreshMs)) {
		image := syncer.link.Node.Image()
		promoted := slices.DeleteFunc(syncer.withoutSourceID(image), func(t *meta.Topic) bool {
			first, _ := image.Partition(t.ID, 0)
			return first.LastPromotion() == nil
		})
		if len(promoted) == 0 {
			continue
		}
		m, err := syncer.refresh(ctx)
		if err != nil {
			continue // the failover's watcher reports a source that is down
		}
		listed := topicsByName(m)
		_ = clock.Each(ctx, len(promoted), comparesAtOnce, func(i int) { // the loop checks the context
			if at := listed[promoted[i].Record.Name]; at != nil && at.Code == 0 && !at.ID.IsZero() {
				syncer.acceptID(ctx, promoted[i].ID, m.ClusterID, at)
			}
		})
	}
}

// comparesAtOnce bounds the topics that are compared with the source at one time.
const comparesAtOnce = 16

// acceptID records the id that the source now shows for a promoted topic, if that is still the mirrored one.
func (syncer *Syncer) acceptID(ctx context.Context, id types.TopicID, clusterID string, at *source.Topic) {
	image := syncer.link.Node.Image()
	t, exists := image.Topic(id)
	if !exists {
		return
	}
	// The plans are those of the compared image, so that any change since rejects them. The next round repeats it.
	plans := control.AcceptSourceID(image, syncer.link.Name, t, at.ID, syncer.link.Node.Me())
	if len(plans) == 0 || !syncer.isMirroredLog(ctx, image, t, clusterID, at) {
		return
	}
	for _, plan := range plans {
		if _, err := syncer.link.Node.Commit(ctx, plan); err != nil {
			return
		}
	}
	syncer.link.Logger.Info("topic id accepted", "mirror", syncer.link.Name, "topic", at.Name, "id", at.ID)
}

// isMirroredLog reports whether the source still has the last mirrored batch of a partition that is led here. One
// partition is enough, because they share the id. The return compares each of them.
func (syncer *Syncer) isMirroredLog(
	ctx context.Context, image *meta.Image, t *meta.Topic, clusterID string, at *source.Topic,
) bool {
	var filled []*meta.Partition
	for p := range image.PartitionsOf(t.ID) {
		if p.Record != nil && p.Record.Mirror == nil {
			continue // it was added here
		}
		if !core.MayHaveGainedID(p.Record, clusterID, at.ID) || int(p.ID.Number) >= len(at.Partitions) {
			return false
		}
		if p.Record.LastPromotion().LogEnd > 0 {
			filled = append(filled, p)
		}
	}
	if len(filled) == 0 { // nothing can show whether records at the source are this topic's or a successor's
		return syncer.isUnwritten(ctx, at)
	}
	return slices.ContainsFunc(filled, func(p *meta.Partition) bool { return syncer.hasLastBatch(ctx, p, at) })
}

// isUnwritten reports whether every partition of a topic is known to end at offset 0 at the source.
func (syncer *Syncer) isUnwritten(ctx context.Context, at *source.Topic) bool {
	byLeader := map[types.BrokerID][]source.OffsetQuery{}
	for n, p := range at.Partitions {
		tp := types.TopicPartition{Topic: at.Name, Partition: int32(n)}
		query := source.OffsetQuery{TopicPartition: tp, CurrentEpoch: types.NoLeaderEpoch}
		byLeader[p.Leader] = append(byLeader[p.Leader], query)
	}
	if len(byLeader[types.NoBroker]) > 0 {
		return false
	}
	for _, leader := range slices.Sorted(maps.Keys(byLeader)) {
		ends, err := host.ListAt(ctx, syncer.link.Client, leader, byLeader[leader], source.Latest)
		for _, q := range byLeader[leader] {
			if end, responded := ends[q.TopicPartition]; err != nil || !responded || end.Code != 0 || end.Offset != 0 {
				return false
			}
		}
	}
	return true
}

// hasLastBatch is false too if either side cannot be read now.
func (syncer *Syncer) hasLastBatch(ctx context.Context, p *meta.Partition, at *source.Topic) bool {
	held, isHeld := syncer.link.Node.Partition(p.ID.Topic, p.ID.Number)
	leader := at.Partitions[p.ID.Number].Leader
	if !isHeld || p.Record.Leader != syncer.link.Node.NodeID() || leader == types.NoBroker {
		return false
	}
	last, header, found, err := logread.LastBatchBelow(held.Log(), p.Record.LastPromotion().LogEnd)
	if err != nil || !found {
		return false
	}
	fetched, response, err := syncer.link.Client.FetchAt(ctx, leader, source.FetchPartition{
		TopicPartition: types.TopicPartition{Topic: at.Name, Partition: p.ID.Number}, TopicID: at.ID,
		Offset: header.BaseOffset, CurrentEpoch: types.NoLeaderEpoch, LastEpoch: types.NoLeaderEpoch,
		MaxBytes: int32(len(last)),
	})
	if err != nil {
		return false
	}
	defer response.Release()
	return fetched.Err == nil && fetched.Code == 0 && bytes.HasPrefix(fetched.Records, last)
}
