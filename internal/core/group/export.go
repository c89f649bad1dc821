package group

import (
	"cmp"
	"maps"
	"slices"

	"tidemark/internal/core/group/delivery"
	"tidemark/internal/core/group/share"
	"tidemark/internal/core/types"
)

// Contents is the state of a table. Replicas of one log have equal contents, however each was compacted.
type Contents struct {
	// Records describe the groups and their committed offsets. A share group has only its epoch.
	Records []Record
	// Pending are the offsets that a commit marker would make effective, in the order of the log.
	Pending []PendingOffset
	// Shares has every partition of each topic that a share group has a position in.
	Shares []SharePartition
}

// PendingOffset is an offset in an open transaction.
type PendingOffset struct {
	ProducerID types.ProducerID
	OffsetRecord
	order uint64
}

// SharePartition is a share group's position in one partition.
type SharePartition struct {
	Group     string `json:"group"`
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	// Start is types.NoOffset if share.auto.offset.reset still applies.
	Start types.Offset   `json:"start"`
	Runs  []delivery.Run `json:"runs,omitempty"`
}

// Contents returns the state of a table that has just been loaded. Each commit time is raised to the
// time from which the offset's retention counts here, because Kafka knows no other.
func (t *Table) Contents() (c Contents) {
	for _, id := range slices.Sorted(maps.Keys(t.groups)) {
		g := t.groups[id]
		var emptiedAt types.Millis
		var classic *Metadata
		switch {
		case g.share != nil:
			c.Records = append(c.Records, ShareRecord{Group: id, Record: share.EpochRecord{Epoch: max(g.share.Epoch(), 1)}})
			c.Shares = append(c.Shares, t.sharePartitions(g)...)
			continue
		case g.consumer != nil:
			for _, r := range g.consumer.Records() {
				c.Records = append(c.Records, ConsumerRecord{Group: id, Record: r})
			}
			if g.consumer.IsEmpty() {
				emptiedAt = g.consumer.ChangedAt()
			}
		case g.streams != nil:
			c.Records = append(c.Records, inStreamsGroup(id, g.streams.Records())...)
			emptiedAt = g.streams.ChangedAt()
		case g.protocolType != "":
			classic = g.snapshot(nil)
			c.Records = append(c.Records, GroupRecord{Group: id, Value: classic})
		}
		for _, e := range t.Offsets(id) {
			v := e.Committed
			v.CommittedAt = max(v.CommittedAt, emptiedAt, t.ageing(g, e.TopicPartition).PromotedAt)
			if classic != nil && g.state == Empty { // Kafka counts an empty group's retention only from this time
				classic.StateSince = max(classic.StateSince, v.CommittedAt)
			}
			if !v.IsShareStart() {
				c.Records = append(c.Records, OffsetRecord{Group: id, TopicPartition: e.TopicPartition, Value: &v})
			}
		}
		c.Pending = append(c.Pending, g.effectivePending()...)
	}
	slices.SortFunc(c.Pending, func(a, b PendingOffset) int { return cmp.Compare(a.order, b.order) })
	return c
}

// effectivePending leaves out the offsets that a later record has replaced.
func (g *group) effectivePending() (all []PendingOffset) {
	for producer, list := range g.pending {
		seen := map[types.TopicPartition]bool{}
		for _, p := range slices.Backward(list) {
			committed := g.offsets[p.tp]
			if seen[p.tp] || committed != nil && committed.order > p.order {
				continue
			}
			seen[p.tp] = true
			all = append(all, PendingOffset{producer, OffsetRecord{g.id, p.tp, p.value}, p.order})
		}
	}
	return all
}

func (t *Table) sharePartitions(g *group) (all []SharePartition) {
	stored, read := map[types.TopicPartition]Committed{}, map[string]bool{}
	for _, e := range t.Offsets(g.id) {
		if topic, exists := t.topics.ByName(e.Topic); exists && e.isOf(topic.ID) {
			stored[e.TopicPartition] = e.Committed
			read[e.Topic] = true
		}
	}
	for _, name := range slices.Sorted(maps.Keys(read)) {
		topic, _ := t.topics.ByName(name)
		firstAdded := g.firstAdded(topic)
		for n := range topic.Partitions {
			p := SharePartition{Group: g.id, Topic: name, Partition: n, Start: types.NoOffset}
			v, has := stored[types.TopicPartition{Topic: name, Partition: n}]
			switch {
			case has && v.Delivery != nil:
				p.Start = v.Offset
				p.Runs = delivery.Runs(v.Offset, v.Delivery.Ranges)
			case has:
				p.Start = v.Offset
			case n >= firstAdded:
				p.Start = 0
			}
			all = append(all, p)
		}
	}
	return all
}
