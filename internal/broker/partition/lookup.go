package partition

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"sync"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/wire"
)

// Lookup finds a partition that this node holds, served or not.
func (set *Set) Lookup(id types.TopicID, number int32) (*Partition, bool) {
	p, ok := set.partitions.Load(meta.PartitionID{Topic: id, Number: number})
	if !ok {
		return nil, false
	}
	return p.(*Partition), true
}

// All walks the partitions that this node holds, in no order.
func (set *Set) All() iter.Seq[*Partition] { return set.walk(&set.partitions) }

func (set *Set) walk(partitions *sync.Map) iter.Seq[*Partition] {
	if set.turns != nil {
		return partitionsInOrder(partitions)
	}
	return func(yield func(*Partition) bool) {
		partitions.Range(func(_, v any) bool { return yield(v.(*Partition)) })
	}
}

// partitionsInOrder walks the partitions in the order of their names and ids.
func partitionsInOrder(partitions *sync.Map) iter.Seq[*Partition] {
	var list []*Partition
	partitions.Range(func(_, v any) bool {
		list = append(list, v.(*Partition))
		return true
	})
	slices.SortFunc(list, func(x, y *Partition) int {
		return cmp.Or(cmp.Compare(x.tp.Topic, y.tp.Topic), cmp.Compare(x.tp.Partition, y.tp.Partition), cmp.Compare(x.id.String(), y.id.String()))
	})
	return slices.Values(list)
}

// Len counts the partitions.
func (set *Set) Len() int {
	n := 0
	for range set.All() {
		n++
	}
	return n
}

// Leader finds a partition that this node leads under its lease.
func (set *Set) Leader(id types.TopicID, number int32) (*Partition, error) {
	return set.find(id, number, (*Partition).LeaderEpoch)
}

// Serving finds a partition that this node serves as its leader, for api.Partitions.
func (set *Set) Serving(id types.TopicID, number int32) (*Partition, error) {
	return set.find(id, number, (*Partition).ServingEpoch)
}

func (set *Set) find(id types.TopicID, number int32, epoch func(*Partition) (types.LeaderEpoch, error)) (*Partition, error) {
	p, ok := set.Lookup(id, number)
	if !ok {
		if _, exists := set.session.Image().PartitionEntry(id, number); exists {
			return nil, errNotLeading
		}
		return nil, wire.ErrUnknownTopicOrPartition
	}
	if _, err := epoch(p); err != nil {
		set.backlog.request(p)
		return nil, err
	}
	return p, nil
}

// Replica finds a partition that consumers may read here.
func (set *Set) Replica(id types.TopicID, number int32) (*Partition, error) {
	p, ok := set.Lookup(id, number)
	if !ok {
		return set.Leader(id, number) // says why not
	}
	s := p.serving.Load()
	if s.readErr != nil {
		set.backlog.request(p)
		return nil, s.readErr
	}
	if s.err != nil && set.session.Lapsed() {
		return nil, errLapsed
	}
	return p, nil
}

// AwaitServed waits until this node's partitions of a topic have taken the image
// that shows them, so that the client's next request finds them.
func (set *Set) AwaitServed(ctx context.Context, id types.TopicID) {
	for e := range set.session.Image().PartitionsOf(id) {
		if p, ok := set.Lookup(id, e.ID.Number); ok {
			_ = p.Do(ctx, func(*Owned) error { return nil }) // an error shows at the first request
		}
	}
}
