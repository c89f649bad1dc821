package metasync

import (
	"slices"

	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
)

// topicChanges dates the source's recent creations, deletions and extensions of topics.
type topicChanges struct {
	shapes map[string]topicShape
	// listedAt is when the request for shapes was sent, or 0.
	listedAt types.Millis
	// recent has each topic's changes, oldest first.
	recent map[string][]topicChange
}

type topicChange struct {
	// after is the time of the last listing without the change.
	after types.Millis
	// from is the first partition that it concerns.
	from int32
}

type topicShape struct {
	id         types.TopicID
	partitions int
}

// see takes a listing that was requested at a time, and forgets the changes that are older than keep.
func (c *topicChanges) see(md *source.Metadata, at, keep types.Millis) {
	if at < c.listedAt {
		return
	}
	shapes := make(map[string]topicShape, len(md.Topics))
	for _, t := range md.Topics {
		shapes[t.Name] = topicShape{t.ID, len(t.Partitions)}
	}
	if c.recent == nil {
		c.recent = map[string][]topicChange{}
	}
	for name := range c.shapes {
		if _, has := shapes[name]; !has {
			c.recent[name] = append(c.recent[name], topicChange{after: c.listedAt})
		}
	}
	for name, now := range shapes {
		old, had := c.shapes[name]
		if had && old == now {
			continue
		}
		change := topicChange{after: c.listedAt}
		if old.id == now.id {
			change.from = int32(min(old.partitions, now.partitions))
		}
		c.recent[name] = append(c.recent[name], change)
	}
	for name, changes := range c.recent {
		c.recent[name] = slices.DeleteFunc(changes, func(change topicChange) bool { return at-change.after > keep })
		if len(c.recent[name]) == 0 {
			delete(c.recent, name)
		}
	}
	c.shapes = shapes
	c.listedAt = at
}

// changedAfter returns a time before the last change that concerns a partition, or 0 if there was no recent one.
// Partition -1 stands for any of the topic's.
func (c *topicChanges) changedAfter(tp types.TopicPartition) types.Millis {
	for _, change := range slices.Backward(c.recent[tp.Topic]) {
		if tp.Partition < 0 || tp.Partition >= change.from {
			return change.after
		}
	}
	if int(tp.Partition) >= c.shapes[tp.Topic].partitions { // another node has seen it first
		return c.listedAt
	}
	return 0
}

// HasJustChanged reports whether the source has created or deleted a partition within mirror.rpo.ms.
// It is false while the source appears to have lost its state.
func (syncer *Syncer) HasJustChanged(tp types.TopicPartition) bool {
	syncer.topics.mu.Lock()
	after := syncer.topics.changes.changedAfter(tp)
	syncer.topics.mu.Unlock()
	link := syncer.link
	return after > 0 && link.Node.Now()-after <= link.Settings().RPOMs && link.SourceLoss() == nil
}

func (syncer *Syncer) hasJustChanged(topic string) bool {
	return syncer.HasJustChanged(types.TopicPartition{Topic: topic, Partition: -1})
}

// IsListed reports whether the source had a topic when it was last asked.
func (syncer *Syncer) IsListed(topic string) bool {
	syncer.topics.mu.Lock()
	defer syncer.topics.mu.Unlock()
	_, listed := syncer.topics.listed[topic]
	return listed
}
