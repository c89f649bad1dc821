package asguest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/takeover"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/mirror/tokafka/kafkareturn/running"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
	"tidemark/internal/protocol/source"
)

// Prepare gives Kafka the topics and their settings, and has the guest truncate all replicas. Its change stores the proofs,
// after which the replicas get records.
func (d *Return) Prepare(ctx context.Context) (running.Change, error) {
	d.desk.withdrawOffer()
	unproved := slices.DeleteFunc(slices.Clone(d.Parts), func(p tasks.Part) bool {
		return d.Ret.Topic(p.Topic).Partitions[p.Partition].ProvedIn > 0
	})
	if len(unproved) == 0 {
		return d.Steps.Prepare(ctx)
	}
	if err := d.await(ctx, func(report) verdict { return verdict{isDone: true} }); err != nil {
		return nil, err
	}
	if err := d.checkNoOtherReturn(ctx); err != nil {
		return nil, err
	}
	if err := d.rehearseTakeover(ctx); err != nil {
		return nil, err
	}
	prepared, err := d.Steps.Prepare(ctx)
	if err != nil {
		return nil, err
	}
	next, kafkaIDs := d.Ret.Clone(), map[string]types.TopicID{}
	prepared(next)
	for _, p := range unproved {
		kafkaIDs[p.Topic] = next.Topic(p.Topic).KafkaID
	}
	if err := halts.Await(ctx, func() error { return d.place(ctx, unproved) }); err != nil {
		return nil, err
	}
	d.desk.offer(d.Mirror.Return, kafkaIDs, d.rehearsedBy)
	proofs, err := d.awaitProofs(ctx, unproved, kafkaIDs)
	if err != nil {
		return nil, err
	}
	return func(r *meta.Return) {
		prepared(r)
		for tp, proof := range proofs {
			p := &r.Topic(tp.Topic).Partitions[tp.Partition]
			p.Assignment, p.ProvedBy, p.ProvedIn = proof.Replicas, proof.BrokerEpochs, proof.Epoch
		}
	}, nil
}

// awaitProofs takes all proofs from one report, because a proof lapses with the guest's registration or leader epoch. It fails
// if another guest replaces the one that has rehearsed.
func (d *Return) awaitProofs(
	ctx context.Context, parts []tasks.Part, kafkaIDs map[string]types.TopicID,
) (map[types.TopicPartition]takeover.Proof, error) {
	proofs := map[types.TopicPartition]takeover.Proof{}
	var replaced error
	err := d.await(ctx, func(r report) verdict {
		if d.rehearsedBy != 0 && r.BrokerEpoch != d.rehearsedBy {
			replaced = errors.New("the guest has registered again since its rehearsal")
			return verdict{isDone: true}
		}
		var sum tally
		for _, p := range parts {
			t := r.topic(p.Topic, kafkaIDs[p.Topic])
			proof := t.Proofs[p.Partition]
			proofs[p.TopicPartition] = proof
			sum.add(p.TopicPartition, proof.Exists() && proof.Epoch > 0, t.Obstacles[p.Partition])
		}
		return sum.verdict()
	})
	return proofs, cmp.Or(err, replaced)
}

// place fails until the new partitions have the planned number of replicas on Kafka's running brokers. Kafka also places them on
// the guest and on stopped brokers, and gives an added partition as many replicas as partition 0 has with the guest.
func (d *Return) place(ctx context.Context, parts []tasks.Part) error {
	parts = slices.DeleteFunc(slices.Clone(parts), func(p tasks.Part) bool { return !isNew(d.Ret.Topic(p.Topic), p.Partition) })
	if len(parts) == 0 {
		return nil
	}
	at, err := d.Kafka.Assignments(ctx, tasks.TopicsOf(parts))
	if err != nil {
		return err
	}
	var moves []source.Reassignment
	var led []types.TopicPartition
	running := runningBrokers(at)
	for _, p := range parts {
		l, exists := at.Partitions[p.TopicPartition]
		if !exists {
			return fmt.Errorf("%s is not ready at Kafka", p.TopicPartition)
		}
		count := plannedReplicas(d.Ret.Topic(p.Topic), p.Partition, l.Replicas)
		if isPlaced(stateOf(l), count, running) {
			continue
		}
		target := onRunning(l.Replicas, count, running, p.Partition)
		if len(target) < count {
			return fmt.Errorf("%s needs %d replicas, and only %d of Kafka's brokers are running", p.TopicPartition, count, len(running))
		}
		moves = append(moves, source.Reassignment{TopicPartition: p.TopicPartition, Replicas: target})
		if !isLedByKafka(l) {
			led = append(led, p.TopicPartition)
		}
	}
	if len(moves) == 0 {
		return nil
	}
	rejected, err := d.Kafka.Reassign(ctx, moves)
	if err == nil { // the new replicas need a leader that serves them; the next call repeats what is rejected
		_, err = d.Kafka.Elect(ctx, led, false)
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

func stateOf(l source.Leadership) takeover.State {
	return takeover.State{Leader: l.Leader, Epoch: l.Epoch, Replicas: l.Replicas, ISR: l.InSync}
}

func isLedByKafka(l source.Leadership) bool {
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
