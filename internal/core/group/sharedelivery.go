package group

import (
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/group/consumer"
	"tidemark/internal/core/types"
)

// Delivery is the state that a partition's leader stores with a share group's start offset.
// A value is never changed in place.
type Delivery struct {
	// Owner identifies the claim under which the state may be replaced. Every other write of the
	// offset removes the owner and thereby fences the leader's copy.
	Owner uint64
	// Sequence orders the owner's writes.
	Sequence uint64
	// LeaderEpoch is that of the log to which the offsets refer.
	LeaderEpoch types.LeaderEpoch
	// Ranges is the stored form of package delivery.
	Ranges string
	// FirstAdded is the topic's partition count when the group began to read it, or 0 if that is
	// not known. The coordinator sets it.
	FirstAdded int32
}

// DeliveryEntry is the start offset and delivery state of one partition.
type DeliveryEntry struct {
	TopicID   types.TopicID
	Partition int32
	// Claim makes Owner the owner of the stored state, which the response returns. Start then
	// applies only if there is none; it may be types.NoOffset.
	Claim bool
	Start types.Offset
	Delivery
	// CurrentEpoch is the partition's leader epoch, as far as the coordinator knows.
	CurrentEpoch types.LeaderEpoch
	// Promoted is set if the partition was last promoted when its log ended at PromotedEnd.
	Promoted    bool
	PromotedEnd types.Offset
	// Code is set in responses.
	Code errcode.Code
}

// StoreDelivery claims or replaces delivery states for a partition leader. It is answered with
// a StoreDeliveryResponse.
type StoreDelivery struct {
	Request RequestID
	Group   string
	Entries []DeliveryEntry
	// AnyOwner accepts any owner. Only the simulator sets it.
	AnyOwner bool
}

// StoreDeliveryResponse has an entry for each of the request's, unless Code is set. After such
// a code the request may or may not have been applied.
type StoreDeliveryResponse struct {
	Code    errcode.Code
	Entries []DeliveryEntry
}

func (StoreDelivery) event()            {}
func (StoreDeliveryResponse) response() {}

func (t *Table) storeDelivery(now types.Millis, ev StoreDelivery, out *Effects) {
	g, groupCode, _ := t.presentShare(ev.Group)
	results := make([]DeliveryEntry, len(ev.Entries))
	var writes []offsetWrite
	for i, e := range ev.Entries {
		results[i] = DeliveryEntry{TopicID: e.TopicID, Partition: e.Partition, Code: groupCode}
		if groupCode != errcode.None {
			continue
		}
		w, code := t.deliveryWrite(g, now, e, ev.AnyOwner)
		results[i].Code = code
		if w.value == nil {
			continue
		}
		writes = append(writes, w)
		if e.Claim {
			results[i].Start, results[i].Delivery = w.value.Offset, *w.value.Delivery
		}
	}
	if len(writes) == 0 {
		out.reply(ev.Request, StoreDeliveryResponse{Entries: results})
		return
	}
	t.writeMirrored(g, writes, out, func(_ types.Millis, code errcode.Code, out *Effects) {
		if code != errcode.None {
			out.reply(ev.Request, StoreDeliveryResponse{Code: groupWriteFailed(code)})
			return
		}
		out.reply(ev.Request, StoreDeliveryResponse{Entries: results})
	})
}

// deliveryWrite decides about one entry. The write has no value if nothing needs to be stored.
func (t *Table) deliveryWrite(g *group, now types.Millis, e DeliveryEntry, anyOwner bool) (offsetWrite, errcode.Code) {
	topic, ok := t.topics.ByID(e.TopicID)
	if !ok || e.Partition < 0 || e.Partition >= topic.Partitions {
		return offsetWrite{}, errcode.UnknownTopicID
	}
	w := offsetWrite{tp: types.TopicPartition{Topic: topic.Name, Partition: e.Partition}}
	o := g.offsets[w.tp]
	var stored *Committed
	if o != nil && o.latest() != nil && o.latest().isOf(e.TopicID) {
		stored = o.latest()
	}
	switch {
	case e.Claim && e.LeaderEpoch < e.CurrentEpoch && !anyOwner:
		return w, errcode.FencedLeaderEpoch
	case e.Claim && stored != nil:
		w.value = claimed(*stored, e)
		if stored.Delivery == nil && e.Promoted {
			// A mirror wrote it, and the failover may not have lowered it yet.
			w.value.Offset = min(stored.Offset, e.PromotedEnd)
		}
	case e.Claim && e.Start >= 0 && g.share.Subscribes(topic.Name):
		start, firstAdded := e.Start, g.firstAdded(topic)
		if e.Partition >= firstAdded {
			start = 0
		}
		w.value = claimed(*t.startOffset(now, e.TopicID, start), e)
		w.value.Delivery.FirstAdded = firstAdded
	case e.Claim:
		return w, errcode.OffsetNotAvailable
	case e.Start < 0:
		return w, errcode.InvalidRequest
	case !anyOwner && !stored.accepts(e.Delivery):
		return w, errcode.FencedStateEpoch
	case !anyOwner && stored.Delivery.Sequence == e.Sequence && o.inFlight == 0: // the owner only checks its claim
	default:
		state := e.Delivery
		if stored != nil && stored.Delivery != nil {
			state.FirstAdded = stored.Delivery.FirstAdded
		}
		w.value = t.startOffset(now, e.TopicID, e.Start)
		w.value.Delivery = &state
	}
	return w, errcode.None
}

// firstAdded returns the first partition that was added after the group began to read a topic. As in
// Kafka, such partitions start at offset 0 whatever share.auto.offset.reset says. Positions that were
// mirrored or reset do not record it; then the partitions above the last position count as added.
func (g *group) firstAdded(topic consumer.Topic) int32 {
	first := topic.Partitions
	for n := range topic.Partitions {
		o := g.offsets[types.TopicPartition{Topic: topic.Name, Partition: n}]
		if o == nil || o.latest() == nil || !o.latest().isOf(topic.ID) {
			continue
		}
		if d := o.latest().Delivery; d != nil && d.FirstAdded > 0 {
			return d.FirstAdded
		}
		first = n + 1
	}
	return first
}

// accepts reports whether a write comes from the owner and was not overtaken by a later one.
func (c *Committed) accepts(d Delivery) bool {
	return c != nil && c.Delivery != nil && c.Delivery.Owner == d.Owner && c.Delivery.Sequence <= d.Sequence
}

// claimed changes only the owner. The commit time stays, so that a pending Clamp still applies.
func claimed(v Committed, e DeliveryEntry) *Committed {
	d := Delivery{Owner: e.Owner, LeaderEpoch: e.LeaderEpoch}
	if v.Delivery != nil {
		d.LeaderEpoch, d.Ranges, d.FirstAdded = v.Delivery.LeaderEpoch, v.Delivery.Ranges, v.Delivery.FirstAdded
	}
	v.Metadata, v.Delivery = ShareStart, &d
	return &v
}
