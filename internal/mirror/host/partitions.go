package host

import (
	"slices"

	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
)

// LedPartition is one partition that this node leads.
type LedPartition struct {
	ID        meta.PartitionID
	Name      types.TopicPartition
	Partition Partition
}

// LedHere lists the partitions of topics of the image that this node leads and holds, in order.
func (env *Env) LedHere(image *meta.Image, fits func(*meta.Topic, *meta.Partition) bool) []LedPartition {
	me := env.Node.Me()
	var list []LedPartition
	for t := range image.TopicsByName() {
		for p := range image.PartitionsOf(t.ID) {
			if p.Record == nil || !fits(t, p) || p.Record.Leader != me.ID || p.Record.LeaderBrokerEpoch != me.Epoch {
				continue
			}
			if part, held := env.Node.Partition(p.ID.Topic, p.ID.Number); held {
				list = append(list, LedPartition{ID: p.ID, Name: types.TopicPartition{Topic: t.Record.Name, Partition: p.ID.Number}, Partition: part})
			}
		}
	}
	return list
}

// UnpromotedOf lists the mirror's partitions that are no source of their own yet.
func (env *Env) UnpromotedOf(name string, topics []string) []types.TopicPartition {
	image := env.Node.Image()
	var left []types.TopicPartition
	for t := range image.TopicsByName() {
		for p := range image.PartitionsOf(t.ID) {
			if p.Record != nil && p.Record.IsMirror() && p.Record.Mirror.Name == name && Selects(topics, t.Record.Name) {
				left = append(left, types.TopicPartition{Topic: t.Record.Name, Partition: p.ID.Number})
			}
		}
	}
	return left
}

// IsMirrored reports whether a topic has, or had until its promotion, partitions of the mirror.
func IsMirrored(image *meta.Image, name, topic string) bool {
	t, ok := image.TopicByName(topic)
	if !ok {
		return false
	}
	for p := range image.PartitionsOf(t.ID) {
		if p.Record != nil && p.Record.Mirror != nil && p.Record.Mirror.Name == name {
			return true
		}
	}
	return false
}

// IsRunningMirror reports whether a partition follows this mirror in its present start already.
func IsRunningMirror(image *meta.Image, rec *meta.PartitionRecord, name string) bool {
	e, ok := image.Mirror(name)
	return ok && rec.IsMirror() && rec.Mirror.Name == name && rec.Mirror.StartID == e.Record.StartID && rec.Mirror.State != meta.MirrorStarting
}

// PartitionByName returns a nil record for a partition that does not exist here.
func PartitionByName(image *meta.Image, tp types.TopicPartition) (meta.PartitionID, *meta.PartitionRecord) {
	t, ok := image.TopicByName(tp.Topic)
	if !ok {
		return meta.PartitionID{}, nil
	}
	rec, _ := image.Partition(t.ID, tp.Partition)
	return meta.PartitionID{Topic: t.ID, Number: tp.Partition}, rec
}

// LedBy is the broker that leads a mirrored partition, NoBroker if none does.
func LedBy(image *meta.Image, p *status.PartitionStatus) types.BrokerID {
	if t, ok := image.TopicByName(p.Topic); ok {
		if rec, _ := image.Partition(t.ID, p.Partition); rec != nil && !control.NeedsLeader(image, rec) {
			return rec.Leader
		}
	}
	return types.NoBroker
}

// Selects reports whether a request for topics includes a topic. An empty list includes all.
func Selects(topics []string, topic string) bool {
	_, found := slices.BinarySearch(topics, topic) // long lists, such as those of a return, are sorted
	return found || len(topics) == 0 || slices.Contains(topics, topic)
}
