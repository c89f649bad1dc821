// Package takeover decides how a temporary broker, the guest, takes over a partition of a running Kafka, truncates its
// replicas and hands it back. See docs/internals/adr/0046-kafka-follows-a-guest.md.
package takeover

import (
	"cmp"
	"fmt"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/mutation"
	"tidemark/internal/core/types"
)

// State is what Kafka's metadata says about a partition.
type State struct {
	// Leader is types.NoBroker while there is none.
	Leader        types.BrokerID
	Epoch         types.LeaderEpoch
	Replicas, ISR []types.BrokerID
}

// Has reports whether a broker is assigned to the partition.
func (s State) Has(id types.BrokerID) bool { return slices.Contains(s.Replicas, id) }

// IsTaken reports whether the guest has left Kafka's own replicas out of the ISR, so that none of them can be elected.
// In the first leader epoch, Kafka has only placed a new partition on the guest and on stopped brokers.
func (s State) IsTaken() bool {
	return s.Epoch > 0 && len(s.Replicas) > 1 && s.Replicas[0] == Guest && len(Real(s.ISR)) == 0
}

// AwaitsElection reports whether the guest leads a partition whose preferred leader could take its place.
func (s State) AwaitsElection() bool {
	return s.Leader == Guest && s.isLeaving() && slices.Contains(s.ISR, s.Replicas[0])
}

// isLeaving reports whether a reassignment removes the guest. Kafka lists such a replica after those that stay.
func (s State) isLeaving() bool { return s.Has(Guest) && s.Replicas[0] != Guest }

// Action is the kind of a step.
type Action int8

// The actions.
const (
	// Wait changes nothing.
	Wait Action = iota
	// Assign gives the partition the step's brokers as its replicas, unless a reassignment is running.
	Assign
	// Join fetches from Kafka's leader at the end of the saved records, which puts the guest in the ISR.
	Join
	// Elect holds a preferred election.
	Elect
	// Raise raises the leader epoch, and keeps the leader.
	Raise
	// Cancel ends the addition of the spare broker, which an interrupted Raise has left.
	Cancel
	// SetISR makes the step's brokers the ISR. Confirm must follow its success.
	SetISR
)

// Step is the guest's next request for a partition. Each can be repeated.
type Step struct {
	Action  Action
	Brokers []types.BrokerID
	// Obstacle may say why the action is Wait.
	Obstacle Obstacle
}

func blocked(halt, format string, args ...any) Step {
	return Step{Obstacle: Obstacle{Text: fmt.Sprintf(format, args...), Halt: halt}}
}

// Partition is what one registration of the guest knows about a partition. The zero value knows nothing.
type Partition struct {
	Order Order
	State State
	Rules mutation.Takeover

	// isAlone is set once the controller has confirmed, in the present leader epoch, that the ISR is only the guest.
	isAlone bool
	// replicas has the last fetch of each broker in the present leader epoch.
	replicas map[types.BrokerID]*follower
	brokers  map[types.BrokerID]contact
	leaving  leaving
}

// Observe takes newer metadata. What the replicas have shown counts only within one leader epoch, because one of them
// may have led in another.
func (p *Partition) Observe(s State) {
	if s.Epoch < p.State.Epoch {
		return
	}
	if s.Epoch > p.State.Epoch {
		p.isAlone, p.replicas = false, nil
	}
	p.State = s
}

// Confirm takes the ISR that the controller has accepted in a leader epoch.
func (p *Partition) Confirm(epoch types.LeaderEpoch, isr []types.BrokerID) {
	if epoch == p.State.Epoch {
		p.isAlone = len(Real(isr)) == 0
	}
}

// LeadsAlone reports whether the partition goes offline if the guest dies.
func (p *Partition) LeadsAlone() bool {
	return p.State.Leader == Guest && (p.isAlone || p.Rules.KeepsISR)
}

// Next returns the step toward the order's goal.
func (p *Partition) Next() Step {
	s, o := p.State, p.Order
	isKafkaLeading := s.Leader != Guest && s.Leader != types.NoBroker
	switch {
	case s.Has(Spare):
		return Step{Action: Cancel}
	case o.Goal == HandBack:
		return p.handBack()
	case s.isLeaving():
		return p.Resign()
	case o.Goal == Feed && isKafkaLeading && s.Epoch >= o.Proof.Epoch:
		return blocked(meta.HaltInterference, "broker %d has become its leader at Kafka, and may have accepted records", s.Leader)
	case s.Leader == types.NoBroker:
		return blocked("", "it has no leader at Kafka")
	case isKafkaLeading && o.Goal == Take:
		return p.takeLeadership()
	case isKafkaLeading: // the metadata is older than the proof
		return Step{}
	case s.Epoch < o.Epoch:
		return Step{Action: Raise}
	case !p.LeadsAlone():
		return Step{Action: SetISR, Brokers: []types.BrokerID{Guest}}
	}
	return Step{Obstacle: cmp.Or(p.obstacle(), p.firstAbsence())}
}

func (p *Partition) takeLeadership() Step {
	s := p.State
	lagging := slices.DeleteFunc(Real(s.Replicas), func(id types.BrokerID) bool { return slices.Contains(s.ISR, id) })
	switch {
	case len(lagging) > 0:
		return blocked("", "Kafka's broker %d is not in its ISR; start that broker, or replace its replica", lagging[0])
	case !s.Has(Guest):
		return Step{Action: Assign, Brokers: slices.Concat([]types.BrokerID{Guest}, s.Replicas)}
	case !slices.Contains(s.ISR, Guest):
		return Step{Action: Join}
	}
	return Step{Action: Elect}
}

// handBack puts the complete replicas in the ISR first, so that one of them is elected even if the guest then dies.
func (p *Partition) handBack() Step {
	s := p.State
	if step := p.Resign(); step.Action != Wait {
		return step
	}
	if s.Leader == Guest && !s.isLeaving() && len(Real(s.ISR)) > 0 {
		return Step{Action: Assign, Brokers: Real(s.Replicas)}
	}
	return Step{}
}

// Resign lets replicas into the ISR: for a hand-back those at the final end, and otherwise all that are fetching once a
// reassignment removes the guest. It is also the step for a partition without an order.
func (p *Partition) Resign() Step {
	s := p.State
	isr := slices.Clone(s.ISR)
	for _, id := range Real(s.Replicas) {
		f := p.replicas[id]
		isComplete := f != nil && slices.Contains(p.Order.Proof.Replicas, id) && f.offset == p.Order.Final
		mayLead := isComplete && p.Order.Goal == HandBack || f != nil && p.Order.Goal != HandBack && s.isLeaving()
		if mayLead && !slices.Contains(isr, id) {
			isr = append(isr, id)
		}
	}
	if s.Leader != Guest || len(isr) == len(s.ISR) {
		return Step{}
	}
	return Step{Action: SetISR, Brokers: isr}
}
