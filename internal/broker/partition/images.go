package partition

import (
	"context"
	"fmt"
	"hash/fnv"

	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

// Apply brings the partitions in line with an image that nobody sees yet.
// It runs on the viewer's goroutine; what a partition has to do runs on its shard.
func (set *Set) Apply(image *meta.Image, d meta.Delta) {
	newDefaults := len(d.BrokerConfigs) > 0 && set.defaults != set.cfg.Topic(nil)
	if newDefaults {
		set.defaults, set.lastTopic = set.cfg.Topic(nil), nil
	}
	for _, c := range d.Partitions {
		if c.Old != nil && (c.New == nil || c.New.CreateRevision != c.Old.CreateRevision) {
			set.endPartition(c.Old.ID, d.IsConfirmed(c.Old.CreateRevision))
			continue
		}
		if c.New != nil && c.New.Record != nil && !set.session.Self().IsReplica(c.New.Record) {
			set.endPartition(c.New.ID, c.Old == nil || d.IsConfirmed(c.Old.ModRevision)) // a reassignment took it away
		}
	}
	told := make(map[meta.PartitionID]bool)
	for _, c := range d.Partitions {
		if c.New != nil {
			set.showPartition(image, c.New)
			told[c.New.ID] = true
		}
	}
	set.showTopics(image, d, told)
	if newDefaults || set.session.Self().RegistrationChanged(d) {
		// A new registration leads nothing that an older one led (R10).
		for p := range image.Partitions() {
			if !told[p.ID] {
				set.showPartition(image, p)
			}
		}
	}
}

// showTopics tells the partitions of topics whose configs may have changed.
func (set *Set) showTopics(image *meta.Image, d meta.Delta, told map[meta.PartitionID]bool) {
	for _, c := range d.Topics {
		if c.New == nil || c.Old == nil {
			continue
		}
		for p := range image.PartitionsOf(c.New.ID) {
			if !told[p.ID] {
				set.showPartition(image, p)
			}
		}
	}
}

// shardOf gives the event loop of a partition. It depends on the name alone, so
// that a topic's deletion and its successor's creation keep their order on disk.
func (set *Set) shardOf(tp types.TopicPartition) *shard {
	h := fnv.New32a()
	fmt.Fprintf(h, "%s-%d", tp.Topic, tp.Partition)
	return set.shards[h.Sum32()%uint32(len(set.shards))]
}

// showPartition tells a partition what the image says of it, and makes it if this node is to hold it.
func (set *Set) showPartition(image *meta.Image, e *meta.Partition) {
	t, ok := image.Topic(e.ID.Topic)
	if !ok {
		return
	}
	p, held := set.Lookup(e.ID.Topic, e.ID.Number)
	if !held {
		if !set.session.Self().IsReplica(e.Record) {
			return
		}
		p = set.newPartition(t, e, false)
	}
	rec, rev, leading := e.Record, e.ModRevision, set.session.Self().Leads(image, e.Record)
	topic := set.topicConfig(t)
	show := func() { p.show(rec, rev, topic, leading) }
	deferred := p.deferShow(show)
	if !deferred {
		set.tell(p, show)
	}
}

// topicConfig gives a topic's effective configuration, worked out once for all of
// its partitions. It runs on the viewer's goroutine, or before that has begun.
func (set *Set) topicConfig(t *meta.Topic) config.Topic {
	if set.lastTopic != t {
		set.lastTopic, set.lastConfig = t, set.cfg.Topic(t.Record.Configs)
	}
	return set.lastConfig
}

// tell queues work for a partition's owner; a broker that closes drops it.
func (set *Set) tell(p *Partition, f func()) {
	if err := p.shard.send(context.WithoutCancel(set.env.ctx), event{p: p, f: f, fromNode: true}); err != nil {
		set.env.logger.Debug("event dropped", "partition", p.tp.String(), "err", err)
	}
}

// newPartition makes the object of a partition and chooses its log dir.
func (set *Set) newPartition(t *meta.Topic, e *meta.Partition, atStartup bool) *Partition {
	tp := types.TopicPartition{Topic: t.Record.Name, Partition: e.ID.Number}
	p := newPartition(set.env, set.shardOf(tp), e.ID.Topic, tp, set.dirs.Choose(e.ID, tp, atStartup))
	set.partitions.Store(e.ID, p)
	return p
}

// dropPartition deletes a partition's data with its topic's end, or when it has moved to other brokers.
func (set *Set) dropPartition(id meta.PartitionID) {
	p, held := set.Lookup(id.Topic, id.Number)
	if !held {
		return
	}
	set.partitions.Delete(id)
	set.tell(p, func() {
		p.setAsideIfUnopenable()
		if folder := p.delete(); folder != "" {
			set.dirs.RemoveLater(p.dir, folder, deleteDelay(p.topic))
		}
	})
}
