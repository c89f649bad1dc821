package kafkamodel

import (
	"slices"

	"tidemark/internal/core/types"
)

// Registration is what KRaft's controller knows about a partition with min.insync.replicas=1, which has no eligible leader
// replicas. The methods return a changed copy, so that a search can keep the original.
type Registration struct {
	// Leader is types.NoBroker while there is none.
	Leader           types.BrokerID
	Epoch            types.LeaderEpoch
	Replicas, ISR    []types.BrokerID
	Adding, Removing []types.BrokerID
	// Fenced are the brokers that can neither lead nor join the ISR.
	Fenced []types.BrokerID
}

func without(brokers []types.BrokerID, others ...types.BrokerID) []types.BrokerID {
	return slices.DeleteFunc(slices.Clone(brokers), func(id types.BrokerID) bool { return slices.Contains(others, id) })
}

// IsReassigning reports whether a reassignment is in progress.
func (r Registration) IsReassigning() bool { return len(r.Adding)+len(r.Removing) > 0 }

// Reassign starts a reassignment. None may be in progress.
func (r Registration) Reassign(target []types.BrokerID) Registration {
	r.Adding, r.Removing = without(target, r.Replicas...), without(r.Replicas, target...)
	r.Replicas = slices.Concat(target, r.Removing)
	return r.build(false)
}

// Cancel reverts the reassignment in progress, unless that would empty the ISR.
func (r Registration) Cancel() Registration {
	if len(without(r.ISR, r.Adding...)) == 0 {
		return r
	}
	added := r.Adding
	r.Replicas, r.ISR, r.Adding, r.Removing = without(r.Replicas, added...), without(r.ISR, added...), nil, nil
	return r.build(len(added) > 0)
}

// AlterPartition is a leader's request for another ISR. The result is false if the controller rejects it.
func (r Registration) AlterPartition(leader types.BrokerID, epoch types.LeaderEpoch, isr []types.BrokerID) (Registration, bool) {
	isEligible := len(without(isr, r.Replicas...)) == 0 && len(without(isr, r.Fenced...)) == len(isr)
	if leader != r.Leader || epoch != r.Epoch || !isEligible || !slices.Contains(isr, leader) {
		return r, false
	}
	r.ISR = slices.Sorted(slices.Values(isr))
	return r.build(false), true
}

// Elect makes a replica the leader if it is in the ISR, or if the election is unclean. A fenced one cannot lead.
func (r Registration) Elect(id types.BrokerID, isUnclean bool) Registration {
	if id == r.Leader || slices.Contains(r.Fenced, id) || !isUnclean && !slices.Contains(r.ISR, id) {
		return r
	}
	if !slices.Contains(r.ISR, id) {
		r.ISR = []types.BrokerID{id}
	}
	r.Leader = id
	return r.build(true)
}

// Fence takes a broker out of the ISR, unless it is the last member.
func (r Registration) Fence(id types.BrokerID) Registration {
	r.Fenced = slices.Sorted(slices.Values(append(without(r.Fenced, id), id)))
	if len(r.ISR) > 1 {
		r.ISR = without(r.ISR, id)
	}
	return r.build(false)
}

// Unfence lets a broker lead again, if it is the last member of the ISR.
func (r Registration) Unfence(id types.BrokerID) Registration {
	r.Fenced = without(r.Fenced, id)
	return r.build(false)
}

// build is PartitionChangeBuilder.build: it completes a reassignment, finds a leader and raises the leader epoch.
func (r Registration) build(raises bool) Registration {
	target, isr := without(r.Replicas, r.Removing...), without(r.ISR, r.Removing...)
	isShort := len(r.Adding) < len(r.Removing) && len(isr) < len(target)
	if r.IsReassigning() && len(isr) > 0 && len(without(r.Adding, isr...)) == 0 && !isShort {
		raises = raises || len(r.Removing) > 0
		r.Replicas, r.ISR, r.Adding, r.Removing = target, isr, nil, nil
	}
	mayLead := func(id types.BrokerID) bool { return slices.Contains(r.ISR, id) && !slices.Contains(r.Fenced, id) }
	if !mayLead(r.Leader) {
		next := types.NoBroker
		if i := slices.IndexFunc(r.Replicas, mayLead); i >= 0 {
			next = r.Replicas[i]
		}
		raises, r.Leader = raises || next != r.Leader, next
	}
	if raises {
		r.Epoch++
	}
	return r
}
