package metasync

import (
	"maps"

	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
)

// topicChanges dates the source's recent creations, deletions and extensions of topics.
type topicChanges struct {
	shapes map[string]topicShape
	// listedAt is when the request for shapes was sent, or 0.
	listedAt types.Millis
	// after has, for each recently changed topic, the time of the last listing without the change.
	after map[string]types.Millis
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
	if c.after == nil {
		c.after = map[string]types.Millis{}
	}
	for _, names := range []map[string]topicShape{c.shapes, shapes} {
		for name := range names {
			old, had := c.shapes[name]
			if now, has := shapes[name]; had != has || old != now {
				c.after[name] = c.listedAt
			}
		}
	}
	maps.DeleteFunc(c.after, func(_ string, after types.Millis) bool { return at-after > keep })
	c.shapes = shapes
	c.listedAt = at
}

// changedAfter returns a time before the last change that concerns a partition, or 0 if there was no recent one.
func (c *topicChanges) changedAfter(tp types.TopicPartition) types.Millis {
	if after, changed := c.after[tp.Topic]; changed {
		return after
	}
	if int(tp.Partition) >= c.shapes[tp.Topic].partitions { // another node has seen it first
		return c.listedAt
	}
	return 0
}

// HasJustChanged reports whether the source has created, deleted or extended a partition's topic within
// mirror.rpo.ms. It is false while the source appears to have lost its state.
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
