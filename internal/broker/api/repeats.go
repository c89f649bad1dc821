package api

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// repeatsMax bounds the entries of a request that name a resource again. Each is described in
// full, so a small request could otherwise ask for a response of any size.
const repeatsMax = 100

type resourceKey struct {
	parent, name string
	id           [16]byte
	number       int32
}

// repeats counts the resources that were named before.
type repeats struct {
	seen  map[resourceKey]bool
	count int
}

func (r *repeats) add(k resourceKey) (again bool) {
	if r.seen[k] {
		r.count++
		return true
	}
	if r.seen == nil {
		r.seen = map[resourceKey]bool{}
	}
	r.seen[k] = true
	return false
}

func (r *repeats) names(names []string) {
	for _, name := range names {
		r.add(resourceKey{name: name})
	}
}

func (r *repeats) partitions(topic resourceKey, partitions []int32) {
	for _, topic.number = range partitions {
		r.add(topic)
	}
}

// limitRepeats checks the APIs in which one entry can have a large response. Metadata, which
// clients do send with duplicates, describes each topic once.
func limitRepeats(msg kmsg.Request) error {
	var r repeats
	switch m := msg.(type) {
	case *kmsg.MetadataRequest:
		normalizeMetadata(m)
		return nil
	case *kmsg.DescribeGroupsRequest:
		r.names(m.Groups)
	case *kmsg.ConsumerGroupDescribeRequest:
		r.names(m.Groups)
	case *kmsg.StreamsGroupDescribeRequest:
		r.names(m.Groups)
	case *kmsg.ShareGroupDescribeRequest:
		r.names(m.GroupIDs)
	case *kmsg.DescribeShareGroupOffsetsRequest:
		for _, g := range m.Groups {
			r.add(resourceKey{name: g.GroupID})
		}
	case *kmsg.DescribeTransactionsRequest:
		r.names(m.TransactionalIDs)
	case *kmsg.DescribeConfigsRequest:
		for _, res := range m.Resources {
			r.add(resourceKey{name: res.ResourceName, number: int32(res.ResourceType)})
		}
	case *kmsg.DescribeProducersRequest:
		for _, t := range m.Topics {
			r.partitions(resourceKey{name: t.Topic}, t.Partitions)
		}
	case *kmsg.OffsetFetchRequest:
		for _, t := range m.Topics {
			r.partitions(resourceKey{name: t.Topic}, t.Partitions)
		}
		for _, g := range m.Groups {
			r.add(resourceKey{parent: g.Group})
			for _, t := range g.Topics {
				r.partitions(resourceKey{parent: g.Group, name: t.Topic, id: t.TopicID}, t.Partitions)
			}
		}
	}
	if r.count > repeatsMax {
		return fmt.Errorf("%w: %d entries repeat an earlier one, the limit is %d", ErrClose, r.count, repeatsMax)
	}
	return nil
}
