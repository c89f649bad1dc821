package group

import (
	"maps"
	"slices"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/group/delivery"
	"tidemark/internal/core/types"
)

// ShareStart is the metadata of a committed offset that is a share group's start offset.
// Whatever copies offsets with their metadata thereby copies the group's type.
const ShareStart = "tidemark:share-start-offset"

// IsShareStart reports whether the offset is a share group's start offset.
func (c *Committed) IsShareStart() bool { return c.Metadata == ShareStart }

// reach is the offset up to which a committed offset makes claims about the log.
func (c *Committed) reach() types.Offset {
	if c.Delivery == nil {
		return c.Offset
	}
	end, _ := delivery.Summarize(c.Offset, c.Delivery.Ranges)
	return end
}

// AlterStartOffsets sets start offsets of a share group without members, and creates a missing
// group. An offset's LeaderEpoch is its partition's, or none if that is mirrored. It is answered
// with a StartOffsetsResponse.
type AlterStartOffsets struct {
	Request RequestID
	Group   string
	Offsets []CommitOffset
}

// DeleteStartOffsets removes the start offsets of topics from a share group without members.
// It is answered with a StartOffsetsResponse.
type DeleteStartOffsets struct {
	Request RequestID
	Group   string
	Topics  []string
}

// StartOffsetsResponse answers AlterStartOffsets and DeleteStartOffsets.
type StartOffsetsResponse struct {
	Code    errcode.Code
	Message string
	// Deleted holds the topics that had start offsets.
	Deleted map[string]bool
}

func (AlterStartOffsets) event()       {}
func (DeleteStartOffsets) event()      {}
func (StartOffsetsResponse) response() {}

var groupHasMembers = StartOffsetsResponse{Code: errcode.NonEmptyGroup, Message: "The group has members; stop its consumers first."}

func (t *Table) startOffset(now types.Millis, topic types.TopicID, start types.Offset) *Committed {
	return &Committed{TopicID: topic, Offset: start, LeaderEpoch: types.NoLeaderEpoch, Metadata: ShareStart, CommittedAt: t.wall(now), ExpiresAt: types.NoTimestamp}
}

func (t *Table) alterStartOffsets(now types.Millis, ev AlterStartOffsets, out *Effects) {
	g := t.group(ev.Group)
	switch {
	case g != nil && g.deleting:
		out.reply(ev.Request, StartOffsetsResponse{Code: errcode.CoordinatorNotAvailable})
		return
	case g.isOtherType():
		out.reply(ev.Request, StartOffsetsResponse{Code: errcode.GroupIDNotFound, Message: notShareGroup(ev.Group)})
		return
	case g != nil && !g.isEmpty():
		out.reply(ev.Request, groupHasMembers)
		return
	}
	g = t.openShare(ev.Group)
	writes := make([]offsetWrite, len(ev.Offsets))
	for i, o := range ev.Offsets {
		writes[i].tp = types.TopicPartition{Topic: o.Topic, Partition: o.Partition}
		if o.Offset < 0 {
			continue // in Kafka, -1 means that share.auto.offset.reset applies
		}
		writes[i].value = t.startOffset(now, o.TopicID, o.Offset)
		if o.LeaderEpoch != types.NoLeaderEpoch {
			writes[i].value.Delivery = &Delivery{LeaderEpoch: o.LeaderEpoch}
		}
	}
	t.writeStartOffsets(g, writes, ev.Request, StartOffsetsResponse{}, out)
}

func (t *Table) deleteStartOffsets(ev DeleteStartOffsets, out *Effects) {
	g, code, message := t.presentShare(ev.Group)
	switch {
	case code != errcode.None:
		out.reply(ev.Request, StartOffsetsResponse{Code: code, Message: message})
		return
	case !g.isEmpty():
		out.reply(ev.Request, groupHasMembers)
		return
	}
	named, deleted := map[string]bool{}, map[string]bool{}
	for _, topic := range ev.Topics {
		named[topic] = true
	}
	tps := slices.DeleteFunc(g.keptInLog(), func(tp types.TopicPartition) bool { return !named[tp.Topic] })
	for _, tp := range tps {
		deleted[tp.Topic] = true
	}
	t.writeStartOffsets(g, removals(tps), ev.Request, StartOffsetsResponse{Deleted: deleted}, out)
}

// writeStartOffsets stores an operator's change, and the group itself, which outlives its offsets.
func (t *Table) writeStartOffsets(g *group, writes []offsetWrite, id RequestID, response StartOffsetsResponse, out *Effects) {
	done := func(code errcode.Code, out *Effects) {
		if code != errcode.None {
			response = StartOffsetsResponse{Code: groupWriteFailed(code)}
		}
		out.reply(id, response)
	}
	if len(writes) == 0 {
		t.storeShare(g, g.share.Unstored(), out, done)
		return
	}
	t.storeShare(g, g.share.Unstored(), out, func(errcode.Code, *Effects) {})
	t.writeMirrored(g, writes, out, func(_ types.Millis, code errcode.Code, out *Effects) { done(code, out) })
}

// takesMirroredDespiteMembers reports whether the offsets are start offsets that no member can be
// using, because nothing is delivered from a mirrored partition.
// A consumer group takes those that are meant for its members.
func (g *group) takesMirroredDespiteMembers(offsets []MirrorOffset) bool {
	if g.share == nil {
		needsEmptyGroup := func(m MirrorOffset) bool { return !m.DespiteMembers || m.Metadata == ShareStart }
		return len(offsets) > 0 && !slices.ContainsFunc(offsets, needsEmptyGroup)
	}
	return !slices.ContainsFunc(offsets, func(m MirrorOffset) bool {
		o := g.offsets[types.TopicPartition{Topic: m.Topic, Partition: m.Partition}]
		inUse := !m.Mirrored && o != nil && o.latest() != nil && o.latest().Delivery != nil
		return inUse || m.Metadata != ShareStart && !m.Delete
	})
}

// followMirroredType gives a group without members the type of the mirrored offsets that are
// about to be written. It returns the writes together with those that convert its other offsets.
// Those on mirrored partitions are deleted instead, because the source has deleted the group that they were copied from.
func (t *Table) followMirroredType(g *group, writes []offsetWrite, out *Effects) []offsetWrite {
	i := slices.IndexFunc(writes, func(w offsetWrite) bool { return w.value != nil })
	if i < 0 || writes[i].value.IsShareStart() == (g.share != nil) {
		return writes
	}
	tombstones, metadata := g.shareTombstones(), ""
	if g.share != nil {
		g.share = nil
	} else {
		tombstones, metadata = g.consumerTombstones(), ShareStart
		if g.protocolType != "" || g.consumer != nil {
			tombstones = append(tombstones, GroupRecord{Group: g.id})
		}
		g.consumer, g.protocolType = nil, ""
		t.openShare(g.id)
	}
	if len(tombstones) > 0 {
		// If this fails, a load restores the old type, and the mirror's next write changes it again.
		t.append(tombstones, out, func(types.Millis, errcode.Code, *Effects) {})
	}
	var converted []offsetWrite
	written := make(map[types.TopicPartition]bool, len(writes))
	for _, w := range writes {
		written[w.tp] = true
	}
	for _, tp := range g.held() {
		if written[tp] {
			continue
		}
		if t.ageing(g, tp).Mirrored {
			converted = append(converted, offsetWrite{tp: tp})
			continue
		}
		v := *g.offsets[tp].latest()
		v.Metadata, v.LeaderEpoch, v.Delivery = metadata, types.NoLeaderEpoch, nil
		converted = append(converted, offsetWrite{tp: tp, value: &v})
	}
	return append(converted, writes...)
}

// StartOffset is a share group's position in one partition.
type StartOffset struct {
	types.TopicPartition
	// Offset is types.NoOffset until a member first fetches from the partition, or 0 in an added partition.
	Offset types.Offset
	// Finished counts the offsets above Offset that will not be delivered again.
	Finished int64
}

// StartOffsets returns a share group's positions in the existing topics that it has read or
// subscribes to, in order. Any other group has none.
func (t *Table) StartOffsets(id string) []StartOffset {
	g, code, _ := t.presentShare(id)
	if code != errcode.None {
		return nil
	}
	found := map[types.TopicPartition]StartOffset{}
	for _, topic := range g.share.Topics() {
		firstAdded := g.firstAdded(topic)
		for n := range topic.Partitions {
			tp := types.TopicPartition{Topic: topic.Name, Partition: n}
			found[tp] = StartOffset{TopicPartition: tp, Offset: types.NoOffset}
			if n >= firstAdded {
				found[tp] = StartOffset{TopicPartition: tp, Offset: 0}
			}
		}
	}
	for _, e := range t.Offsets(id) {
		if topic, ok := t.topics.ByName(e.Topic); !ok || !e.isOf(topic.ID) {
			continue
		}
		s := StartOffset{TopicPartition: e.TopicPartition, Offset: e.Offset}
		if e.Delivery != nil {
			_, s.Finished = delivery.Summarize(e.Offset, e.Delivery.Ranges)
		}
		found[e.TopicPartition] = s
	}
	tps := slices.Collect(maps.Keys(found))
	sortPartitions(tps)
	all := make([]StartOffset, len(tps))
	for i, tp := range tps {
		all[i] = found[tp]
	}
	return all
}

// isOf reports whether the offset may belong to the topic, and not to a deleted one of the same name.
func (c *Committed) isOf(topic types.TopicID) bool { return c.TopicID.IsZero() || c.TopicID == topic }
