package failback

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/broker/coordinator"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/status"
)

// opRaiseOffsets returns the groups that a node coordinates.
var opRaiseOffsets = peer.Operation[meta.LoweredOffsets, []string]{Name: "failback-raise-offsets", Timeout: peer.OperationTimeout}

// offsetsToKeep returns those that a plan lowers, and those of earlier plans that can still be abandoned.
func offsetsToKeep(image *meta.Image, rec *meta.MirrorRecord, plans []status.PartitionPlan) meta.LoweredOffsets {
	if image.FeatureLevel(meta.FeatureMetadata) < meta.LevelLatest {
		return nil
	}
	kept := selectOffsets(rec.LoweredOffsets, func(tp types.TopicPartition) bool {
		_, p := host.PartitionByName(image, tp)
		return p != nil && core.MayGoBack(p)
	})
	for _, p := range plans {
		if len(p.Groups) == 0 {
			continue
		}
		offsets := map[string]types.Offset{}
		for _, g := range p.Groups {
			offsets[g.Group] = g.Offset
		}
		kept.Set(types.TopicPartition{Topic: p.Topic, Partition: p.Partition}, offsets)
	}
	return kept
}

func selectOffsets(all meta.LoweredOffsets, keep func(types.TopicPartition) bool) meta.LoweredOffsets {
	selected := meta.LoweredOffsets{}
	for topic, partitions := range all {
		for n, offsets := range partitions {
			if tp := (types.TopicPartition{Topic: topic, Partition: n}); keep(tp) {
				selected.Set(tp, offsets)
			}
		}
	}
	return selected
}

// restoreOffsets gives the groups their offsets back in the partitions that have been abandoned, now or by an earlier request.
func (svc *Service) restoreOffsets(ctx context.Context, name string, outcomes []peer.Outcome) (wereDue bool, err error) {
	image, abandoned := svc.env.Node.Image(), map[types.TopicPartition]bool{}
	e, exists := image.Mirror(name)
	if !exists {
		return false, nil
	}
	for _, o := range outcomes {
		abandoned[o.TopicPartition] = o.Reason == ""
	}
	due := selectOffsets(e.Record.LoweredOffsets, func(tp types.TopicPartition) bool {
		_, p := host.PartitionByName(image, tp)
		return abandoned[tp] || p != nil && p.Writable && p.Mirror != nil && p.Mirror.Name == name && p.Mirror.Reason == core.Abandoned
	})
	if len(due) == 0 {
		return false, nil
	}
	done, err := opRaiseOffsets.Everywhere(ctx, svc.peers, name, due)
	missing := byGroup(due)
	for _, group := range slices.Concat(done...) {
		delete(missing, group)
	}
	if len(missing) > 0 {
		return true, errors.Join(fmt.Errorf("no coordinator has restored the offsets of %s yet",
			phrase.Names(slices.Collect(maps.Keys(missing)))), err)
	}
	return true, svc.env.Update(ctx, name, func(rec *meta.MirrorRecord) error {
		rec.LoweredOffsets = selectOffsets(rec.LoweredOffsets, func(tp types.TopicPartition) bool {
			return due[tp.Topic][tp.Partition] == nil
		})
		return nil
	})
}

func byGroup(all meta.LoweredOffsets) map[string]map[types.TopicPartition]types.Offset {
	groups := map[string]map[types.TopicPartition]types.Offset{}
	for topic, partitions := range all {
		for n, offsets := range partitions {
			for group, offset := range offsets {
				if groups[group] == nil {
					groups[group] = map[types.TopicPartition]types.Offset{}
				}
				groups[group][types.TopicPartition{Topic: topic, Partition: n}] = offset
			}
		}
	}
	return groups
}

// raiseOffsetsHere leaves an offset alone that has been deleted, or that its group has reached again.
func (svc *Service) raiseOffsetsHere(ctx context.Context, _ peer.Header, due meta.LoweredOffsets) (done []string, err error) {
	groups := byGroup(due)
	for _, group := range slices.Sorted(maps.Keys(groups)) {
		present, _, err := svc.env.Groups.Positions(ctx, group)
		if errors.Is(err, errcode.NotCoordinator) {
			continue
		}
		var list []coordinator.OffsetAndMeta
		for _, tp := range host.InOrder(groups[group], host.Itself) {
			if o, has := present[tp]; has && o.Offset < groups[group][tp] {
				o.Offset, o.LeaderEpoch = groups[group][tp], types.NoLeaderEpoch
				list = append(list, o)
			}
		}
		if len(list) > 0 {
			err = svc.env.Groups.RestoreOffsets(ctx, group, list)
		}
		if err != nil {
			return nil, fmt.Errorf("group %q: %w", group, err)
		}
		done = append(done, group)
	}
	return done, nil
}
