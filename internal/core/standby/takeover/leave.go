package takeover

import (
	"slices"

	"tidemark/internal/core/types"
)

// Surroundings is what the guest knows of a partition without an order, apart from its state.
type Surroundings struct {
	Partition int32
	// Adding and Removing are those of a running reassignment. They come from the controller, so the state may be older.
	Adding, Removing []types.BrokerID
	// IsPlanned is set if the topic is in the return's plan, and IsCoordinators if it is __transaction_state.
	IsPlanned, IsCoordinators bool
	// Brokers returns Kafka's own, including stopped ones.
	Brokers func() []Broker
}

// leaving is what the guest remembers while it takes itself off a partition of another topic.
type leaving struct {
	// target is the assignment without the guest. Metadata that lags would otherwise count the old and the new replica.
	target []types.BrokerID
	// rejected are the assignments that Kafka does not accept, because one of their brokers is unregistered or cordoned.
	rejected [][]types.BrokerID
}

// Leave returns the step for a partition without an order. Kafka places those of other topics on the temporary brokers too.
func (p *Partition) Leave(at Surroundings) Step {
	switch s := p.State; {
	case slices.Contains(at.Adding, Spare):
		return Step{Action: Cancel}
	case s.Has(Spare) && at.IsCoordinators: // the metadata does not show the cancellation yet
		return Step{}
	case p.Resign().Action != Wait:
		return p.Resign()
	case at.IsPlanned, s.IsTaken():
		return Step{}
	case s.AwaitsElection(): // the reassignment may be waiting for a stopped broker
		return Step{Action: Elect}
	case slices.ContainsFunc(at.Removing, IsTemporary):
		return p.awaitMove(at)
	case len(at.Removing) > 0:
		return Step{}
	}
	target := p.chooseTarget(at)
	if target == nil || slices.Equal(target, p.State.Replicas) {
		return Step{}
	}
	return Step{Action: Assign, Brokers: target}
}

// awaitMove cancels the reassignment that removes the guest if its first broker has stopped, so that the next can have another.
func (p *Partition) awaitMove(at Surroundings) Step {
	target := slices.DeleteFunc(slices.Clone(p.State.Replicas), func(id types.BrokerID) bool { return slices.Contains(at.Removing, id) })
	for _, id := range at.Adding {
		if !slices.Contains(target, id) {
			target = append(target, id)
		}
	}
	p.leaving.target = target
	if p.State.Leader == Guest && p.State.isLeaving() && len(target) > 0 && p.inElectionOrder(target, at)[0] != target[0] {
		return Step{Action: Cancel}
	}
	return Step{}
}

// chooseTarget replaces the temporary brokers. If Kafka has no other broker, they keep their places as the last replicas, until
// one starts or the standby reports the missing replica.
func (p *Partition) chooseTarget(at Surroundings) []types.BrokerID {
	replicas, target := p.State.Replicas, p.leaving.target
	if target == nil {
		target = Replacement(replicas, len(replicas), at.Brokers(), at.Partition)
		if len(target) < len(replicas) {
			target = nil
		}
	}
	target = p.inElectionOrder(target, at)
	if target != nil && !p.isRejected(target) {
		p.leaving.target = target
		return target
	}
	isOwn := func(id types.BrokerID) bool { return !IsTemporary(id) }
	target = slices.Concat(p.inElectionOrder(Real(replicas), at), slices.DeleteFunc(slices.Clone(replicas), isOwn))
	if p.isRejected(target) {
		return p.withoutRejectedBroker(at)
	}
	return target
}

// withoutRejectedBroker lets the guest resign although Kafka accepts one of the partition's brokers in no assignment. No code
// says which, so it replaces each in turn, until Kafka has rejected them all.
func (p *Partition) withoutRejectedBroker(at Surroundings) []types.BrokerID {
	replicas := p.State.Replicas
	if p.State.Leader != Guest {
		return nil
	}
	for _, suspect := range Real(replicas) {
		kept := slices.DeleteFunc(slices.Clone(replicas), func(id types.BrokerID) bool { return id == suspect })
		others := slices.DeleteFunc(slices.Clone(at.Brokers()), func(b Broker) bool { return b.ID == suspect })
		target := p.inElectionOrder(Replacement(kept, len(replicas), others, at.Partition), at)
		if len(target) < len(replicas) {
			target = append(target, Guest)
		}
		if len(target) == len(replicas) && !p.isRejected(target) {
			p.leaving.target = target
			return target
		}
	}
	return nil
}

// inElectionOrder puts stopped brokers last where a preferred election has to replace the guest. Other partitions keep their
// preferred leader while that restarts.
func (p *Partition) inElectionOrder(replicas []types.BrokerID, at Surroundings) []types.BrokerID {
	if p.State.Leader != Guest && slices.Index(p.State.Replicas, Guest) != 0 {
		return replicas
	}
	var running, stopped []types.BrokerID
	for _, id := range replicas {
		if slices.Contains(at.Brokers(), Broker{ID: id, IsStopped: true}) {
			stopped = append(stopped, id)
		} else {
			running = append(running, id)
		}
	}
	return append(running, stopped...)
}

func (p *Partition) isRejected(target []types.BrokerID) bool {
	return slices.ContainsFunc(p.leaving.rejected, func(other []types.BrokerID) bool { return slices.Equal(other, target) })
}

// Reject takes an assignment that Kafka has called invalid. Leave does not repeat it until ForgetRejections is called.
func (p *Partition) Reject(target []types.BrokerID) {
	if !p.isRejected(target) {
		p.leaving = leaving{rejected: append(slices.Clone(p.leaving.rejected), target)}
	}
}

// ForgetRejections lets the guest try again, because no metadata shows that a broker is no longer cordoned.
func (p *Partition) ForgetRejections() { p.leaving.rejected = nil }
