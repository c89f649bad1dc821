package metasync

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/protocol/source"
)

// pendingTopicsMax bounds the names in a mirror's record. Further topics are copied whole.
const pendingTopicsMax = 1000

// pendingStart reads the image, which shows this node's last write before the run's record does.
func (syncer *Syncer) pendingStart() *meta.PendingStart {
	if e, ok := syncer.link.Node.Image().Mirror(syncer.link.Name); ok {
		return e.Record.PendingStart
	}
	return nil
}

// topicStarts is where each partition of a new topic starts (0 for the whole log), or why that is unknown.
type topicStarts struct {
	offsets []types.Offset
	err     error
}

// chosenStarts returns the starts of topics that are about to be created, by name.
func (syncer *Syncer) chosenStarts(ctx context.Context, topics []*source.Topic) map[string]*topicStarts {
	chosen := make(map[string]*topicStarts, len(topics))
	pending := syncer.pendingStart()
	byLeader := map[types.BrokerID][]source.OffsetQuery{}
	for _, t := range topics {
		chosen[t.Name] = &topicStarts{offsets: make([]types.Offset, len(t.Partitions))}
		if !pending.Covers(t.Name) {
			continue
		}
		for _, p := range t.Partitions {
			if p.Leader == types.NoBroker {
				chosen[t.Name].err = fmt.Errorf("partition %d has no leader at the source", p.Partition)
				break
			}
			tp := types.TopicPartition{Topic: t.Name, Partition: p.Partition}
			byLeader[p.Leader] = append(byLeader[p.Leader], source.OffsetQuery{TopicPartition: tp, CurrentEpoch: p.LeaderEpoch})
		}
	}
	for _, broker := range slices.Sorted(maps.Keys(byLeader)) {
		for queries := range slices.Chunk(byLeader[broker], startsPerRequest) {
			syncer.listStarts(ctx, broker, queries, pending.Timestamp, chosen)
		}
	}
	return chosen
}

// startsPerRequest bounds one search by timestamp, which reads from the source's disks.
const startsPerRequest = 250

// listStarts fills in the starts of partitions that share a leader.
func (syncer *Syncer) listStarts(ctx context.Context, broker types.BrokerID, queries []source.OffsetQuery, at types.Millis, chosen map[string]*topicStarts) {
	// The end comes first, so a record written between the requests is never skipped.
	starts, ends, err := host.ListRanges(ctx, syncer.link.Client, broker, queries)
	var found host.SourceOffsets
	if err == nil {
		found, err = host.ListAt(ctx, syncer.link.Client, broker, queries, at)
	}
	for _, q := range queries {
		tp, topic := q.TopicPartition, chosen[q.Topic]
		if topic.err = cmp.Or(topic.err, err); topic.err != nil {
			continue
		}
		if topic.offsets[tp.Partition], topic.err = chooseStart(starts[tp], ends[tp], found[tp]); topic.err != nil {
			topic.err = fmt.Errorf("partition %d: %w", tp.Partition, topic.err)
		}
	}
}

func chooseStart(start, end, found source.OffsetAnswer) (types.Offset, error) {
	if found.Code == errcode.UnsupportedForMessageFormat { // format v0 has no timestamps
		return 0, nil
	}
	for _, a := range []source.OffsetAnswer{start, end, found} {
		if a.Code != 0 {
			return 0, fmt.Errorf("the source returned %s", a.Code)
		}
	}
	at := end.Offset
	if found.Offset >= 0 { // otherwise all records are older
		at = min(at, found.Offset)
	}
	if at <= start.Offset {
		return 0, nil
	}
	return at, nil
}

// narrowPendingStart limits the start position to the topics that a round of
// discovery found but could not create, so that later topics are copied whole.
func (syncer *Syncer) narrowPendingStart(ctx context.Context, missing []string) {
	before := syncer.pendingStart()
	if before == nil {
		return
	}
	remaining := func(pending *meta.PendingStart) []string {
		image := syncer.link.Node.Image()
		topics := slices.DeleteFunc(slices.Sorted(slices.Values(missing)), func(name string) bool {
			_, here := image.TopicByName(name)
			return here || !pending.Covers(name)
		})
		return topics[:min(len(topics), pendingTopicsMax)]
	}
	if len(before.Topics) > 0 && slices.Equal(before.Topics, remaining(before)) {
		return
	}
	err := syncer.link.Update(ctx, syncer.link.Name, func(rec *meta.MirrorRecord) error {
		topics := remaining(rec.PendingStart)
		if rec.PendingStart = nil; len(topics) > 0 {
			rec.PendingStart = &meta.PendingStart{Timestamp: before.Timestamp, Topics: topics}
		}
		return nil
	})
	if err != nil && ctx.Err() == nil {
		syncer.link.Logger.Warn("cannot record that the start position was applied; retrying", "mirror", syncer.link.Name, "err", err)
	}
}
