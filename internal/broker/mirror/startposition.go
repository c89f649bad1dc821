package mirror

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/config"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/source"
)

// pendingTopicsMax bounds the names in a mirror's record. Further topics are copied whole.
const pendingTopicsMax = 1000

// planStart fixes the start position of a mirror that is being created.
func planStart(rec *meta.MirrorRecord, node config.Mirror, image *meta.Image) error {
	s, err := settingsOf(node, rec.Settings)
	if err != nil {
		return err
	}
	at, err := config.ParseStartPosition(s.StartPosition)
	switch level := image.FeatureLevel(meta.FeatureMetadata); {
	case err != nil:
		return fmt.Errorf("%w: %w", ErrSpec, err)
	case at == source.Earliest:
		rec.Settings = withoutStartPosition(rec.Settings)
	case level < meta.LevelSourceState:
		return fmt.Errorf("%w: %s needs feature level %d and the cluster is at %d; upgrade all nodes and raise the level",
			ErrSpec, config.StartPositionKey, meta.LevelSourceState, level)
	case at > rec.CreatedAt:
		return fmt.Errorf("%w: %s %s is in the future; use latest to skip all existing records", ErrSpec, config.StartPositionKey, s.StartPosition)
	default:
		rec.PendingStart = &meta.PendingStart{Timestamp: at}
	}
	return nil
}

func withoutStartPosition(settings map[string]string) map[string]string {
	settings = maps.Clone(settings)
	delete(settings, config.StartPositionKey)
	return settings
}

// fromEarliest overrides the node's start position: a reverse mirror must not skip records.
func fromEarliest(spec Spec) Spec {
	settings := map[string]string{config.StartPositionKey: "earliest"}
	maps.Copy(settings, withoutStartPosition(spec.Settings))
	spec.Settings = settings
	return spec
}

// pendingStart reads the image, which shows this node's last write before the run's record does.
func (r *run) pendingStart() *meta.PendingStart {
	if e, ok := r.m.o.Node.Image().Mirror(r.name); ok {
		return e.Record.PendingStart
	}
	return nil
}

// chosenStarts returns where each partition of a topic that is about to be created
// starts; 0 for the whole log.
func (r *run) chosenStarts(ctx context.Context, t *source.Topic) ([]types.Offset, error) {
	chosen := make([]types.Offset, len(t.Partitions))
	pending := r.pendingStart()
	if !pending.Covers(t.Name) {
		return chosen, nil
	}
	byLeader := map[types.BrokerID][]source.OffsetQuery{}
	for _, p := range t.Partitions {
		if p.Leader == types.NoBroker {
			return nil, fmt.Errorf("partition %d has no leader at the source", p.Partition)
		}
		tp := types.TopicPartition{Topic: t.Name, Partition: p.Partition}
		byLeader[p.Leader] = append(byLeader[p.Leader], source.OffsetQuery{TopicPartition: tp, CurrentEpoch: p.LeaderEpoch})
	}
	for _, broker := range slices.Sorted(maps.Keys(byLeader)) {
		queries := byLeader[broker]
		// The end comes first, so a record written between the requests is never skipped.
		starts, ends, err := listRanges(ctx, r.client, broker, queries)
		if err != nil {
			return nil, err
		}
		found, err := listAt(ctx, r.client, broker, queries, pending.Timestamp)
		if err != nil {
			return nil, err
		}
		for _, q := range queries {
			tp := q.TopicPartition
			if chosen[tp.Partition], err = chooseStart(starts[tp], ends[tp], found[tp]); err != nil {
				return nil, fmt.Errorf("partition %d: %w", tp.Partition, err)
			}
		}
	}
	return chosen, nil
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
func (r *run) narrowPendingStart(ctx context.Context, missing []string) {
	before := r.pendingStart()
	if before == nil {
		return
	}
	remaining := func(pending *meta.PendingStart) []string {
		image := r.m.o.Node.Image()
		topics := slices.DeleteFunc(slices.Sorted(slices.Values(missing)), func(name string) bool {
			_, here := image.TopicByName(name)
			return here || !pending.Covers(name)
		})
		return topics[:min(len(topics), pendingTopicsMax)]
	}
	if len(before.Topics) > 0 && slices.Equal(before.Topics, remaining(before)) {
		return
	}
	err := r.m.update(ctx, r.name, func(rec *meta.MirrorRecord) error {
		topics := remaining(rec.PendingStart)
		if rec.PendingStart = nil; len(topics) > 0 {
			rec.PendingStart = &meta.PendingStart{Timestamp: before.Timestamp, Topics: topics}
		}
		return nil
	})
	if err != nil && ctx.Err() == nil {
		r.m.log.Warn("cannot record that the start position was applied; retrying", "mirror", r.name, "err", err)
	}
}
