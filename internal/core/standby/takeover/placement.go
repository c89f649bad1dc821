package takeover

import (
	"cmp"
	"slices"

	"tidemark/internal/core/types"
)

// The broker ids of a return. They are fixed, so that any guest and the standby recognize what an earlier guest has left.
const (
	// Guest leads the partitions.
	Guest = types.GuestBroker
	// Spare is registered for moments, and never runs. Cancelling its addition to a partition raises the leader epoch.
	Spare = types.SpareBroker
)

// IsTemporary reports whether a broker id is one of a return.
func IsTemporary(id types.BrokerID) bool { return id == Guest || id == Spare }

// Real returns Kafka's own brokers among some, in the same order.
func Real(brokers []types.BrokerID) []types.BrokerID {
	return slices.DeleteFunc(slices.Clone(brokers), IsTemporary)
}

// Broker is one of Kafka's own brokers that is running.
type Broker struct {
	ID   types.BrokerID
	Rack string
}

// Replacement returns an assignment of count replicas without the temporary brokers, or fewer if Kafka lacks brokers. Kafka
// places new partitions on them as on any others. The result depends only on the arguments, so that it is safe to repeat.
func Replacement(replicas []types.BrokerID, count int, running []Broker, partition int32) []types.BrokerID {
	target := Real(replicas)
	target = target[:min(count, len(target))]
	running = slices.SortedFunc(slices.Values(running), func(a, b Broker) int { return cmp.Compare(a.ID, b.ID) })
	if len(running) > 0 {
		first := int(partition) % len(running)
		running = slices.Concat(running[first:], running[:first])
	}
	isUsed := func(b Broker) bool { return slices.Contains(target, b.ID) }
	hasUsedRack := func(b Broker) bool {
		return slices.ContainsFunc(running, func(other Broker) bool { return isUsed(other) && other.Rack == b.Rack })
	}
	for _, avoids := range []func(Broker) bool{hasUsedRack, isUsed} {
		for _, b := range running {
			if len(target) < count && !avoids(b) {
				target = append(target, b.ID)
			}
		}
	}
	return target
}
