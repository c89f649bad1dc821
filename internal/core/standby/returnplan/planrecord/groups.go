package planrecord

import (
	"slices"

	"tidemark/internal/core/group"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

// Position is an offset in one partition. A group's can have metadata.
type Position struct {
	types.TopicPartition
	Offset   types.Offset
	Metadata string
}

// LocalGroup is a group with offsets on returned topics.
type LocalGroup struct {
	Name string
	// Active is set if it has members, or offsets in an open transaction.
	Active  bool
	Offsets []Position
	// SilentMs is the longest time for which one of its members has sent no heartbeat.
	SilentMs types.Millis `json:",omitempty"`
	// Topology is the fingerprint of a streams group's topology.
	Topology string `json:",omitempty"`
	// Type is its protocol, or empty if only admin tools or consumers without a membership have committed.
	Type string `json:",omitempty"`
	// Members counts them. Those of a classic group choose their session timeouts.
	Members                             int          `json:",omitempty"`
	ShortestSessionMs, LongestSessionMs types.Millis `json:",omitempty"`
}

// Groups are the cluster's groups with offsets on returned topics.
type Groups struct {
	Moving                                     []LocalGroup
	Names, Filtered, ActiveHere, ActiveAtKafka []string
	// AtKafka are all of Kafka's groups, and expiring the moving ones whose offsets expire by
	// the time at which they became empty.
	AtKafka, Expiring []string
	// Shares are the share groups among the moving ones, and SharesAtKafka among Kafka's.
	Shares, SharesAtKafka []string
}

// Translated returns the groups' offsets as Kafka is to have them, in order.
func (set Groups) Translated(ret *meta.Return) (offsets []meta.RestoredOffset) {
	for _, g := range set.Moving {
		for _, o := range g.Offsets {
			t := ret.Topic(o.Topic)
			if int(o.Partition) >= len(t.Partitions) {
				continue
			}
			plan := t.ForConsumers(int(o.Partition))
			here := meta.RestoredOffset{Group: g.Name, Topic: o.Topic, Partition: o.Partition, Offset: o.Offset, Metadata: o.Metadata}
			if t.Renumber || plan.Map.Shift() != 0 { // later records move even if the offset does not
				here.Metadata = group.PortableMetadata(o.Metadata)
			}
			to := max(plan.Map.Position(o.Offset), plan.Trim, plan.Start)
			if o.Offset < 0 { // the group has cleared its offset, and committing that clears Kafka's
				to = types.NoOffset
			}
			offsets = append(offsets, MovedTo(here, to))
		}
	}
	slices.SortFunc(offsets, CompareOffsets)
	return offsets
}
