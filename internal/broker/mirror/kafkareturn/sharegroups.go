package kafkareturn

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"tidemark/internal/core/group"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/source"
)

// A share group's start offsets move like committed offsets, and their metadata marks them.
// Kafka reads and writes them with other requests.

const noteShareGroups = "Only the start offsets of share groups move. Records that they have finished above those are delivered again, and delivery counts start over"

func isShareStart(o meta.RestoredOffset) bool { return o.Metadata == group.ShareStart }

// shareGroupsOf returns the share groups among sorted offsets.
func shareGroupsOf(offsets []meta.RestoredOffset) []string {
	return groupsOf(slices.DeleteFunc(slices.Clone(offsets), func(o meta.RestoredOffset) bool { return !isShareStart(o) }))
}

// fetchPositions reads the offsets of groups, of which those in shares are share groups. A group
// fails if one of its start offsets on the given topics is unknown. Both lists are sorted.
func fetchPositions(ctx context.Context, kafka positionReader, names, shares, topics []string) map[string]source.GroupOffsets {
	isShare := func(name string) bool { return lists(shares, name) }
	positions := kafka.GroupOffsets(ctx, slices.DeleteFunc(slices.Clone(names), isShare), false)
	for name, g := range kafka.ShareOffsets(ctx, slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !isShare(name) }), group.ShareStart) {
		g.Err = cmp.Or(g.Err, g.FirstUnreadable(func(tp types.TopicPartition) bool { return lists(topics, tp.Topic) }))
		positions[name] = g
	}
	return positions
}

type positionReader interface {
	GroupOffsets(ctx context.Context, groups []string, stable bool) map[string]source.GroupOffsets
	ShareOffsets(ctx context.Context, groups []string, metadata string) map[string]source.GroupOffsets
}

const noteUnstarted = "Kafka reports no start offset of these share groups in some partitions of the deleted topics. If they have read there, " +
	"its share coordinator is failing, and they would lose their positions. Check with kafka-share-groups.sh --describe"

// unstartedOn returns the share groups that have no start offset in a partition of the sorted topics.
// Kafka reports the same after an error of its share coordinator that it does not retry.
func (g sourceGroups) unstartedOn(topics []string) []string {
	return slices.DeleteFunc(slices.Clone(g.share), func(name string) bool {
		return !slices.ContainsFunc(g.offsets[name].Unstarted, func(tp types.TopicPartition) bool { return lists(topics, tp.Topic) })
	})
}

// deletePositions removes a group's offsets on sorted partitions. Kafka removes those of a share
// group only by topic, so it reports whether some stay, because the group has others on their topic.
func (g sourceGroups) deletePositions(ctx context.Context, kafka source.Writer, name string, partitions []types.TopicPartition) (someStay bool, err error) {
	if !lists(g.share, name) {
		return false, kafka.DeleteOffsets(ctx, name, partitions)
	}
	others := maps.Clone(g.offsets[name].Offsets)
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

// checkGroupTypes blocks if Kafka cannot take the groups' offsets. All lists are sorted.
func (p *planner) checkGroupTypes(ctx context.Context, groups, shares, atKafka, sharesAtKafka []string) (served bool, err error) {
	for _, name := range groups {
		switch {
		case !lists(shares, name) && lists(sharesAtKafka, name):
			p.blockers.about("Kafka has share groups of these names, which cannot take a consumer group's offsets. Delete them there with kafka-share-groups.sh, or leave the groups out", name)
		case lists(shares, name) && lists(atKafka, name) && !lists(sharesAtKafka, name):
			p.blockers.about("Kafka has consumer groups of these names, which cannot take a share group's offsets. Delete them there with kafka-consumer-groups.sh, or leave the groups out", name)
		}
	}
	if len(shares) == 0 {
		return false, nil
	}
	if served, err = p.kafka.ServesShareGroups(ctx, shares[0]); err != nil {
		return false, err
	}
	if served {
		p.notes.about(noteShareGroups, shares...)
	} else {
		p.blockers.about("Kafka does not serve share groups. Use Kafka 4.2 or later with the feature share.version, or leave these groups out with `tidemark mirror alter "+p.rec.Name+" --groups RE`", shares...)
	}
	return served, nil
}
