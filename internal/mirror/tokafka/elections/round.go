package elections

import (
	"cmp"
	"slices"

	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
)

// Obstacle is why a partition cannot have an election. Its text can be followed by the names of partitions.
type Obstacle string

// The obstacles.
const (
	Missing     Obstacle = "Kafka no longer has"
	Reassigning Obstacle = "somebody is reassigning"
	OneInSync   Obstacle = "an election needs a leader and another in-sync replica of"
)

// rule returns the order that a partition's replicas get in the next round, and whether the first replica is then elected.
// possible is false if the partition needs an election and cannot have one. step is that of the Elector.
type rule func(g Goal, at source.Leadership, step types.LeaderEpoch) (order []types.BrokerID, elect, possible bool)

// planRound returns the changes of the next round, and what keeps other partitions out of it.
func planRound(
	goals []Goal, present leaderships, reassigning map[types.TopicPartition]bool, rejected map[types.TopicPartition]error,
	next rule, step types.LeaderEpoch,
) (changes []source.LeaderChange, o Outcome) {
	o = Outcome{
		Epochs: map[types.TopicPartition]types.LeaderEpoch{}, Unstored: map[types.TopicPartition][]types.BrokerID{},
		Obstacles: map[Obstacle][]types.TopicPartition{}, Rejected: rejected,
	}
	for _, g := range goals {
		tp := g.TopicPartition
		at, exists := present[tp]
		if !exists || at.TopicID != g.TopicID || len(at.Replicas) == 0 {
			o.Obstacles[Missing] = append(o.Obstacles[Missing], tp)
			continue
		}
		o.Epochs[tp] = at.Epoch
		if rejected[tp] != nil {
			continue
		}
		if reassigning[tp] {
			o.Obstacles[Reassigning] = append(o.Obstacles[Reassigning], tp)
			continue
		}
		if !haveSameBrokers(at.Replicas, g.Order) {
			o.Unstored[tp] = at.Replicas
			continue
		}
		order, elect, possible := next(g, at, step)
		switch {
		case !possible:
			o.Obstacles[OneInSync] = append(o.Obstacles[OneInSync], tp)
		case !slices.Equal(order, at.Replicas):
			changes = append(changes, source.LeaderChange{TopicPartition: tp, Order: order, Elect: elect})
		case elect:
			changes = append(changes, source.LeaderChange{TopicPartition: tp, Elect: true})
		}
	}
	return changes, o
}

// approach is the rule of Approach. Even a partition that has reached its goal must be able to hold an election, because Finish
// will need another election.
func approach(g Goal, at source.Leadership, step types.LeaderEpoch) (order []types.BrokerID, elect, possible bool) {
	order, possible = withOtherLeader(g.Order, at)
	step = cmp.Or(step, 2)
	if slices.Equal(order, at.Replicas) {
		step = 1 // an interrupted round lacks only its election
	}
	if g.Epoch-at.Epoch < step {
		return at.Replicas, false, possible
	}
	return order, true, possible
}

func reach(g Goal, at source.Leadership, _ types.LeaderEpoch) (order []types.BrokerID, elect, possible bool) {
	if at.Epoch >= g.Epoch {
		return at.Replicas, false, true
	}
	order, possible = withOtherLeader(g.Order, at)
	return order, true, possible
}

func finish(g Goal, at source.Leadership, step types.LeaderEpoch) (order []types.BrokerID, elect, possible bool) {
	preferred := g.Order[0]
	electsPreferred := at.Leader != preferred && slices.Contains(at.InSync, preferred)
	missing := g.Epoch - at.Epoch
	if step == 0 || slices.Equal(g.Order, at.Replicas) {
		step = 1
	}
	if missing <= 0 || missing <= step && electsPreferred {
		return g.Order, electsPreferred, true
	}
	order, possible = withOtherLeader(g.Order, at)
	return order, true, possible
}

// withOtherLeader moves an in-sync follower to the front of the stored order. It takes the preferred leader only if no other
// follower is in sync, so that the last election can choose the preferred leader.
func withOtherLeader(stored []types.BrokerID, at source.Leadership) (order []types.BrokerID, possible bool) {
	for _, candidate := range slices.Concat(stored[1:], stored[:1]) {
		if at.Leader != types.NoBroker && candidate != at.Leader && slices.Contains(at.InSync, candidate) {
			others := slices.DeleteFunc(slices.Clone(stored), func(id types.BrokerID) bool { return id == candidate })
			return slices.Insert(others, 0, candidate), true
		}
	}
	return nil, false
}

func haveSameBrokers(a, b []types.BrokerID) bool {
	return len(a) == len(b) && !slices.ContainsFunc(a, func(id types.BrokerID) bool { return !slices.Contains(b, id) })
}
