package groupsync

import (
	"maps"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
	"tidemark/internal/storage/history"
)

// record gives the history the offsets that were read, each with its topic's id. before is the
// image from before they were read, and topics were described afterwards.
func (r *groupRound) record(fetched map[string]source.GroupOffsets, before *meta.Image, topics map[string]*source.Topic) {
	ids, recording := r.confirmIDs(before, topics), r.link.Past.IsOn(r.link.Name)
	for name, at := range fetched {
		for tp := range at.Offsets {
			r.committedTopics[tp.Topic] = true
		}
		hasGaps := at.FirstUnreadable(r.isMirrored) != nil // the history would drop those offsets
		if at.Err != nil || hasGaps || !recording {
			continue
		}
		offsets := make(map[history.Position]history.Offset, len(at.Offsets))
		for tp, o := range at.Offsets {
			if id, known := ids(tp.Topic); known {
				offsets[history.Position{TopicPartition: tp, TopicID: id}] = history.Offset{Offset: o.Offset, Metadata: o.Metadata, HasEpoch: o.Epoch >= 0}
			}
		}
		r.link.Past.SeeGroup(r.link.Name, name, r.idle[name], offsets)
	}
}

// confirmIDs returns a lookup of topic ids. An id counts only if the topic had it both before and
// after the offsets were read. A topic that was not described has offsets that did not change.
func (r *groupRound) confirmIDs(before *meta.Image, topics map[string]*source.Topic) func(topic string) (types.TopicID, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	unconfirmed := map[string]bool{}
	for name, t := range topics {
		if t == nil || t.Code == source.CodeUnknownTopicOrPartition {
			delete(r.topicIDs, name)
			continue
		}
		earlier, seen := r.topicIDs[name]
		if t.Code != 0 && t.ID.IsZero() && seen {
			continue
		}
		r.topicIDs[name] = t.ID
		unconfirmed[name] = t.ID != earlier && !t.ID.IsZero() && !mirrors(before, name, t.ID)
	}
	return func(topic string) (types.TopicID, bool) {
		r.mu.Lock()
		defer r.mu.Unlock()
		id, seen := r.topicIDs[topic]
		return id, seen && !unconfirmed[topic]
	}
}

// forgetUnusedIDs drops the ids of topics on which the round found no offsets.
func (r *groupRound) forgetUnusedIDs() {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.topicIDs, func(topic string, _ types.TopicID) bool { return !r.committedTopics[topic] })
}

// mirrors reports whether the local topic of a name is a copy of the source's topic with an id.
func mirrors(image *meta.Image, name string, sourceID types.TopicID) bool {
	local, exists := image.TopicByName(name)
	if !exists {
		return false
	}
	first, _ := image.Partition(local.ID, 0)
	return local.ID == sourceID || first != nil && first.Mirror != nil && first.Mirror.SourceTopicID == sourceID
}
