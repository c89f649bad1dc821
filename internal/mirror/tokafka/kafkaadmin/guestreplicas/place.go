// Package guestreplicas moves the replicas that Kafka has on a return's temporary brokers to its own. The standby and the guest
// both use it, because either may be missing, and only the guest's user is sure to see all topics.
package guestreplicas

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/takeover"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
)

// Place fails until the new ones among some partitions have the planned number of replicas on Kafka's running brokers. Kafka also
// places them on the guest and on stopped brokers, and gives an added partition as many replicas as partition 0 has with the guest.
func Place(ctx context.Context, kafka source.Writer, plan *meta.Return, parts []types.TopicPartition) error {
	parts = slices.DeleteFunc(slices.Clone(parts), func(p types.TopicPartition) bool { return !isNew(plan.Topic(p.Topic), p.Partition) })
	if len(parts) == 0 {
		return nil
	}
	var topics []string
	for _, p := range parts {
		topics = append(topics, p.Topic)
	}
	slices.Sort(topics)
	at, err := kafka.Assignments(ctx, slices.Compact(topics))
	if err != nil {
		return err
	}
	var moves []source.Reassignment
	var led []types.TopicPartition
	running := runningBrokers(at)
	for _, p := range parts {
		l, exists := at.Partitions[p]
		if !exists {
			return fmt.Errorf("%s is not ready at Kafka", p)
		}
		count := plannedReplicas(plan.Topic(p.Topic), p.Partition, l.Replicas)
		if isPlaced(StateOf(l), count, running) {
			continue
		}
		target := onRunning(l.Replicas, count, running, p.Partition)
		if len(target) < count {
			return fmt.Errorf("%s needs %d replicas, and only %d of Kafka's brokers are running", p, count, len(running))
		}
		moves = append(moves, source.Reassignment{TopicPartition: p, Replicas: target})
		if !IsLedByKafka(l) {
			led = append(led, p)
		}
	}
	if len(moves) == 0 {
		return nil
	}
	rejected, err := kafka.Reassign(ctx, moves)
	if err == nil { // the new replicas need a leader that serves them; the next call repeats what is rejected
		_, err = kafka.Elect(ctx, led, false)
	}
	for _, m := range moves {
		err = cmp.Or(err, rejected[m.TopicPartition])
	}
	return cmp.Or(err, fmt.Errorf("%s is being reassigned to Kafka's brokers %v", moves[0].TopicPartition, moves[0].Replicas))
}

// isNew reports whether the return creates a partition at Kafka, and has not stored its replicas yet.
func isNew(t *meta.ReturnTopic, partition int32) bool {
	p := t.Partitions[partition]
	return p.ProvedIn <= 0 && (p.Assignment == nil || t.Recreates())
}

// plannedReplicas returns how many of Kafka's own brokers a new partition is to have.
func plannedReplicas(t *meta.ReturnTopic, partition int32, present []types.BrokerID) int {
	switch {
	case int(partition) < len(t.Placement):
		return len(t.Placement[partition])
	case !isNew(t, 0):
		return len(t.Partitions[0].Assignment)
	case t.Replicas > 0:
		return int(t.Replicas)
	}
	return max(1, len(takeover.Real(present)))
}

// isPlaced reports whether the guest can take a new partition with the replicas that it has.
func isPlaced(s takeover.State, count int, running []takeover.Broker) bool {
	own := takeover.Real(s.Replicas)
	if len(own) != count || slices.ContainsFunc(own, isStoppedIn(running)) {
		return false
	}
	return len(own) == len(s.Replicas) || s.Replicas[0] == takeover.Guest
}

// onRunning returns the replicas for a new partition, which has no records to keep on a stopped broker.
func onRunning(replicas []types.BrokerID, count int, running []takeover.Broker, partition int32) []types.BrokerID {
	return takeover.Replacement(slices.DeleteFunc(slices.Clone(replicas), isStoppedIn(running)), count, running, partition)
}

func isStoppedIn(running []takeover.Broker) func(types.BrokerID) bool {
	return func(id types.BrokerID) bool {
		return !slices.ContainsFunc(running, func(b takeover.Broker) bool { return b.ID == id })
	}
}

// StateOf converts a partition's metadata.
func StateOf(l source.Leadership) takeover.State {
	return takeover.State{Leader: l.Leader, Epoch: l.Epoch, Replicas: l.Replicas, ISR: l.InSync}
}

// IsLedByKafka reports whether one of Kafka's own brokers leads a partition.
func IsLedByKafka(l source.Leadership) bool {
	return l.Leader != types.NoBroker && !takeover.IsTemporary(l.Leader)
}

func runningBrokers(at source.Assignments) (brokers []takeover.Broker) {
	for _, b := range at.Brokers {
		if !takeover.IsTemporary(b.ID) {
			brokers = append(brokers, takeover.Broker{ID: b.ID, Rack: b.Rack})
		}
	}
	return brokers
}
