package groupsync

import (
	"context"
	"errors"
	"maps"
	"slices"

	"tidemark/internal/broker/coordinator"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/group"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/setback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/protocol/source"
)

// Latest returns the source's offsets on mirrored partitions as this node last read them, also if that was before it
// started. They are sorted by group.
func (g *Syncer) Latest() []setback.Latest {
	list, _ := g.latest()
	return list
}

// latest also returns when each group was read.
func (g *Syncer) latest() (list []setback.Latest, readAt map[string]types.Millis) {
	readAt = map[string]types.Millis{}
	image, filter, byGroup := g.link.Node.Image(), g.link.Filter(), map[string]groupOffsets{}
	for name, last := range g.link.Past.LastGroups(g.link.Name) {
		byGroup[name], readAt[name] = groupOffsets{}, last.At
		for at, o := range last.Offsets {
			if at.TopicID.IsZero() || mirrors(image, at.Topic, at.TopicID) {
				byGroup[name][at.TopicPartition] = source.CommittedOffset{Offset: o.Offset, Metadata: o.Metadata}
			}
		}
	}
	g.mu.Lock()
	for name, s := range g.groups {
		if s.emptied {
			delete(byGroup, name)
		} else if s.source != nil {
			byGroup[name], readAt[name] = maps.Clone(s.source), s.seenAt
			maps.DeleteFunc(byGroup[name], func(tp types.TopicPartition, _ source.CommittedOffset) bool {
				return s.mayBeOfPredecessor(image, tp)
			})
		}
	}
	g.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(byGroup)) {
		for _, tp := range host.InOrder(byGroup[name], host.Itself) {
			_, rec := host.PartitionByName(image, tp)
			if o := byGroup[name][tp]; o.Offset >= 0 && filter.Group(name) && host.FollowsSource(rec, g.link.Name) {
				key := setback.Key{Group: name, TopicPartition: tp}
				list = append(list, setback.Latest{Key: key, Offset: o.Offset, Metadata: o.Metadata})
			}
		}
	}
	return list, readAt
}

// wasPromotedSince reports whether a partition has been writable here since a time.
func wasPromotedSince(image *meta.Image, tp types.TopicPartition, at types.Millis) bool {
	_, rec := host.PartitionByName(image, tp)
	return rec != nil && slices.ContainsFunc(rec.Promotions, func(p meta.PromotionRecord) bool { return p.At >= at })
}

// Local returns the offsets on some topics, or on all, of the source's groups that are coordinated here and have been
// in use here: those that are ahead of the source's, and all of a group with members.
func (g *Syncer) Local(ctx context.Context, topics []string) (list []setback.Local, _ error) {
	byGroup := map[string][]setback.Latest{}
	offsets, readAt := g.latest()
	for _, l := range offsets {
		if wasPromotedSince(g.link.Node.Image(), l.TopicPartition, readAt[l.Group]) {
			continue // a return has carried this cluster's offset to the source, and the mirror has not read it back yet
		}
		if host.Selects(topics, l.Topic) && l.Metadata != group.ShareStart { // a mirrored partition delivers nothing
			byGroup[l.Group] = append(byGroup[l.Group], l)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(byGroup)) {
		stored, hasMembers, err := g.link.Groups.Positions(ctx, name)
		if errors.Is(err, errcode.NotCoordinator) {
			continue
		}
		if err != nil {
			return list, err
		}
		for _, latest := range byGroup[name] {
			o, exists := stored[latest.TopicPartition]
			if !exists {
				o = coordinator.OffsetAndMeta{Offset: types.NoOffset}
			}
			if hasMembers || o.Offset > latest.Offset {
				list = append(list, setback.Local{
					Key: latest.Key, Offset: o.Offset, Metadata: o.Metadata, HasMembers: hasMembers,
					IsCopy: g.isCopy(latest.Key, o.Offset),
				})
			}
		}
	}
	return list, nil
}

// isCopy reports whether an offset is the last one that this node has copied.
func (g *Syncer) isCopy(key setback.Key, offset types.Offset) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	s := g.groups[key.Group]
	if s == nil {
		return false
	}
	copied, exists := s.copied[key.TopicPartition]
	return exists && copied.Offset == offset
}

// overrideIdleMembers writes a switchover's offsets for a group whose members here have committed nothing, and has
// them join again. It reports whether the group keeps its own offsets instead.
func (g *Syncer) overrideIdleMembers(ctx context.Context, name string, list []coordinator.OffsetAndMeta) (keeps bool, _ error) {
	stored, hasConsumers, err := g.link.Groups.Positions(ctx, name)
	if err != nil || !hasConsumers {
		return true, err
	}
	list = slices.DeleteFunc(slices.Clone(list), func(o coordinator.OffsetAndMeta) bool {
		_, isCopied := generationOf(g.link.Node.Image(), o.TopicPartition)
		own, exists := stored[o.TopicPartition]
		return !isCopied || o.Offset < 0 || exists && own.Offset == o.Offset
	})
	for _, o := range list {
		own, exists := stored[o.TopicPartition]
		isOwn := exists && !g.isCopy(setback.Key{Group: name, TopicPartition: o.TopicPartition}, own.Offset)
		if isOwn || o.Metadata == group.ShareStart {
			return true, nil
		}
	}
	if len(list) == 0 {
		return true, nil
	}
	return false, g.link.Groups.RestoreOffsets(ctx, name, list)
}
