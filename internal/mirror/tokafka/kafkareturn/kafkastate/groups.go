package kafkastate

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"tidemark/internal/core/group"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/protocol/source"
)

// Groups is the state of the groups at the source.
type Groups struct {
	Offsets map[string]source.GroupOffsets
	Active  map[string]bool
	// Denied are those whose offsets the user may not read.
	Denied []string
	// All are the selected groups, and share the share groups among them. Both are sorted.
	All, Share []string
}

// ReadGroupsOf reads the groups that sorted offsets name, on their topics.
func ReadGroupsOf(ctx context.Context, kafka source.Writer, offsets []meta.RestoredOffset) (Groups, error) {
	names := planrecord.GroupsOf(offsets)
	return ReadGroups(ctx, kafka, planrecord.OffsetTopics(offsets), func(group string) bool { return planrecord.Has(names, group) })
}

// ReadGroups reads the groups that selected accepts. Their offsets are complete on the sorted topics.
func ReadGroups(ctx context.Context, kafka source.Writer, topics []string, selected func(group string) bool) (Groups, error) {
	return readListed(ctx, kafka, topics, func(l source.GroupListing) bool { return selected(l.ID) })
}

func readListed(
	ctx context.Context, kafka source.Writer, topics []string, selected func(source.GroupListing) bool,
) (g Groups, err error) {
	err = halts.Await(ctx, func() error { // rides out a coordinator's move
		if _, err := kafka.Metadata(ctx, []string{}); err != nil {
			return err
		}
		listed, err := kafka.Groups(ctx)
		g = Groups{Active: map[string]bool{}}
		for _, l := range listed {
			if !selected(l) {
				continue
			}
			g.All, g.Active[l.ID] = append(g.All, l.ID), IsActive(l)
			if l.IsShare() {
				g.Share = append(g.Share, l.ID)
			}
		}
		g.Offsets = FetchPositions(ctx, kafka, g.All, g.Share, topics)
		for _, name := range g.All {
			if failed := g.Offsets[name].Err; source.CodeOf(failed) == source.CodeGroupAuthorizationFailed {
				g.Denied = append(g.Denied, name)
			} else if failed != nil {
				err = cmp.Or(err, fmt.Errorf("cannot read the offsets of group %q: %w", name, failed))
			}
		}
		return err
	})
	return g, err
}

// On returns the groups' present offsets on sorted topics, in order.
func (g Groups) On(topics []string) (offsets []meta.RestoredOffset) {
	for group, committed := range g.Offsets {
		for tp, o := range committed.Offsets {
			if planrecord.Has(topics, tp.Topic) {
				offsets = append(offsets, meta.RestoredOffset{Group: group, Topic: tp.Topic, Partition: tp.Partition, Before: o.Offset, Offset: o.Offset, Metadata: o.Metadata})
			}
		}
	}
	slices.SortFunc(offsets, planrecord.CompareOffsets)
	return offsets
}

// Running returns the groups of the offsets that have members.
func (g Groups) Running(offsets []meta.RestoredOffset) []string {
	return slices.DeleteFunc(planrecord.GroupsOf(offsets), func(name string) bool { return !g.Active[name] })
}

// CheckIdle fails if one of the offsets' groups has members.
func (g Groups) CheckIdle(offsets []meta.RestoredOffset) error {
	if running := g.Running(offsets); len(running) > 0 {
		return fmt.Errorf("stop the consumers of these groups at the source, or wait for their sessions to time out: %s", phrase.Names(running))
	}
	return nil
}

// WithLaterGroups adds the offsets that groups have on replaced topics only since the chosen time.
// They would be deleted with the topics, so those groups start at the first restored record.
func (g Groups) WithLaterGroups(ret *meta.Return) (all []meta.RestoredOffset, added []string) {
	planned := ret.ToSource.Offsets
	all = slices.Clone(planned)
	for _, group := range slices.Sorted(maps.Keys(g.Offsets)) {
		for tp := range g.Offsets[group].Offsets {
			t := ret.Topic(tp.Topic)
			if t == nil || !ret.ToSource.Replace || ret.IsUndoing() || int(tp.Partition) >= len(t.Partitions) {
				continue
			}
			o := meta.RestoredOffset{Group: group, Topic: t.Name, Partition: tp.Partition, Before: types.NoOffset, Offset: t.Partitions[tp.Partition].Trim}
			if planrecord.Has(g.Share, group) {
				o.Metadata = g.Offsets[group].Offsets[tp].Metadata
			}
			if _, known := slices.BinarySearchFunc(planned, o, planrecord.CompareOffsets); !known {
				all, added = append(all, o), append(added, group)
			}
		}
	}
	slices.SortFunc(all, planrecord.CompareOffsets)
	return all, slices.Compact(added)
}

// FetchPositions reads the offsets of groups, of which those in shares are share groups. A group
// fails if one of its start offsets on the given topics is unknown. Both lists are sorted.
func FetchPositions(ctx context.Context, kafka PositionReader, names, shares, topics []string) map[string]source.GroupOffsets {
	isShare := func(name string) bool { return planrecord.Has(shares, name) }
	positions := kafka.GroupOffsets(ctx, slices.DeleteFunc(slices.Clone(names), isShare), false)
	for name, g := range kafka.ShareOffsets(ctx, slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !isShare(name) }), group.ShareStart) {
		g.Err = cmp.Or(g.Err, g.FirstUnreadable(func(tp types.TopicPartition) bool { return planrecord.Has(topics, tp.Topic) }))
		positions[name] = g
	}
	return positions
}

// PositionReader reads the offsets of consumer groups and share groups.
type PositionReader interface {
	GroupOffsets(ctx context.Context, groups []string, stable bool) map[string]source.GroupOffsets
	ShareOffsets(ctx context.Context, groups []string, metadata string) map[string]source.GroupOffsets
}

// UnstartedOn returns the share groups that have no start offset in a partition of the sorted topics.
// Kafka reports the same after an error of its share coordinator that it does not retry.
func (g Groups) UnstartedOn(topics []string) []string {
	return slices.DeleteFunc(slices.Clone(g.Share), func(name string) bool {
		return !slices.ContainsFunc(g.Offsets[name].Unstarted, func(tp types.TopicPartition) bool {
			return planrecord.Has(topics, tp.Topic)
		})
	})
}

// DeletePositions removes a group's offsets on sorted partitions. Kafka removes those of a share
// group only by topic, so it reports whether some stay, because the group has others on their topic.
func (g Groups) DeletePositions(
	ctx context.Context, kafka source.Writer, name string, partitions []types.TopicPartition,
) (someStay bool, err error) {
	if !planrecord.Has(g.Share, name) {
		return false, kafka.DeleteOffsets(ctx, name, partitions)
	}
	others := maps.Clone(g.Offsets[name].Offsets)
	topics := map[string]bool{}
	for _, tp := range partitions {
		delete(others, tp)
		topics[tp.Topic] = true
	}
	all := len(topics)
	for tp := range others {
		delete(topics, tp.Topic)
	}
	if len(topics) > 0 {
		err = kafka.DeleteShareOffsets(ctx, name, slices.Sorted(maps.Keys(topics)))
	}
	return len(topics) < all, err
}

// IsActive reports whether a group has members.
func IsActive(g source.GroupListing) bool {
	return !strings.EqualFold(g.State, "Empty") && !strings.EqualFold(g.State, "Dead")
}
