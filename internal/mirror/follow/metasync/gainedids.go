package metasync

import (
	"bytes"
	"context"
	"slices"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/types"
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

// watchIDs is the round of a mirror that is not running. It returns the time until the next one.
func (syncer *Syncer) watchIDs(ctx context.Context) time.Duration {
	image := syncer.link.Node.Image()
	topics := syncer.withoutSourceID(image)
	if len(topics) == 0 {
		return clock.Forever
	}
	isPromoted := func(t *meta.Topic) bool {
		first, _ := image.Partition(t.ID, 0)
		return first.LastPromotion() != nil
	}
	if slices.ContainsFunc(topics, isPromoted) {
		m, err := syncer.refresh(ctx)
		if err == nil { // the failover's watcher reports a source that is down
			syncer.acceptIDs(ctx, m)
		}
	}
	return mirrorconfig.Duration(syncer.link.Settings().MetadataRefreshMs)
}

// acceptIDs records the ids that the source now shows for promoted topics, if those are still the mirrored logs.
func (syncer *Syncer) acceptIDs(ctx context.Context, m *source.Metadata) {
	image, listed := syncer.link.Node.Image(), topicsByName(m)
	for _, t := range syncer.withoutSourceID(image) {
		at := listed[t.Record.Name]
		if at == nil || at.Code != 0 || at.ID.IsZero() || !syncer.isMirroredLog(ctx, image, t, m.ClusterID, at) {
			continue
		}
		// The plans are those of the compared image, so that any change since rejects them. The next round repeats it.
		plans := control.AcceptSourceID(image, syncer.link.Name, t, at.ID, syncer.link.Node.Me())
		err := syncer.link.CommitAll(ctx, func(*meta.Image) ([]meta.Plan, error) { return plans, nil })
		if err == nil && len(plans) > 0 {
			syncer.link.Logger.Info("topic id accepted", "mirror", syncer.link.Name, "topic", at.Name, "id", at.ID)
		}
	}
}

// isMirroredLog reports whether the source still has the last mirrored batch of a partition that is led here, or
// nothing was ever mirrored. One partition is enough, because they share the id. The return compares each of them.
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
	return len(filled) == 0 || slices.ContainsFunc(filled, func(p *meta.Partition) bool {
		return syncer.hasLastBatch(ctx, p, at)
	})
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
