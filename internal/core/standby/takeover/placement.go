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

// Broker is one of Kafka's own brokers.
type Broker struct {
	ID        types.BrokerID
	Rack      string
	IsStopped bool
}

// WithStopped adds the brokers that have replicas and are not running. Kafka's metadata does not list them.
func WithStopped(running []Broker, assignments [][]types.BrokerID) []Broker {
	all, isKnown := slices.Clone(running), map[types.BrokerID]bool{Guest: true, Spare: true}
	for _, b := range running {
		isKnown[b.ID] = true
	}
	for _, replicas := range assignments {
		for _, id := range replicas {
			if !isKnown[id] {
				all, isKnown[id] = append(all, Broker{ID: id, IsStopped: true}), true
			}
		}
	}
	return all
}

// Replacement returns an assignment of count replicas without the temporary brokers, or fewer if Kafka lacks brokers. Kafka
// places new partitions on them as on any others, and prefers them to a stopped broker, which comes last here too. The result
// depends only on the arguments, so that it is safe to repeat.
func Replacement(replicas []types.BrokerID, count int, brokers []Broker, partition int32) []types.BrokerID {
	target := Real(replicas)
	target = target[:min(count, len(target))]
	brokers = slices.SortedFunc(slices.Values(brokers), func(a, b Broker) int { return cmp.Compare(a.ID, b.ID) })
	if len(brokers) > 0 {
		first := int(partition) % len(brokers)
		brokers = slices.Concat(brokers[first:], brokers[:first])
	}
	isUsed := func(b Broker) bool { return slices.Contains(target, b.ID) }
	isUsedOrStopped := func(b Broker) bool { return b.IsStopped || isUsed(b) }
	isInUsedRackOrStopped := func(b Broker) bool {
		return b.IsStopped || slices.ContainsFunc(brokers, func(other Broker) bool { return isUsed(other) && other.Rack == b.Rack })
	}
	for _, avoids := range []func(Broker) bool{isInUsedRackOrStopped, isUsedOrStopped, isUsed} {
		for _, b := range brokers {
			if len(target) < count && !avoids(b) {
				target = append(target, b.ID)
			}
		}
	}
	return target
}
