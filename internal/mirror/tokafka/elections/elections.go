// Package elections raises the leader epochs of Kafka's partitions. Kafka has no request for that, so each round puts
// another in-sync replica first in a partition's assignment, which moves no data, and runs a preferred election.
//
// It stores nothing. Every round follows from Kafka's metadata and from the order that the replicas had before, which
// the caller must have stored. See docs/internals/adr/0044-a-return-raises-kafkas-epochs.md.
package elections

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
)

const (
	// showTimeout is how long a broker's metadata may take to show the changes of a round.
	showTimeout = 30 * time.Second
	showPoll    = 10 * time.Millisecond
)

// Kafka is the cluster whose leaders are elected.
type Kafka interface {
	Leaderships(ctx context.Context, topics []string) (map[types.TopicPartition]source.Leadership, types.BrokerID, error)
	Reassigning(ctx context.Context, controller types.BrokerID) (map[types.TopicPartition]bool, error)
	ChangeLeaders(ctx context.Context, controller types.BrokerID, changes []source.LeaderChange) (map[types.TopicPartition]error, error)
	Bounds(ctx context.Context, leader types.BrokerID, partitions []types.TopicPartition) map[types.TopicPartition]*source.Bounds
}

// Goal is the leader epoch that a partition is to reach.
type Goal struct {
	types.TopicPartition
	TopicID types.TopicID
	Epoch   types.LeaderEpoch
	// Order is the stored order of the replicas, or nil. The partition is left alone unless it has exactly these replicas.
	Order []types.BrokerID
}

// Outcome says where the partitions stand. All goals are reached if Unstored, Obstacles and Rejected are empty, and
// IsUnfinished is not set.
type Outcome struct {
	// Epochs are Kafka's leader epochs, as last read.
	Epochs map[types.TopicPartition]types.LeaderEpoch
	// Unstored has the present order of the replicas for each partition whose Goal.Order is missing or names other brokers. The
	// caller must store these orders and call again.
	Unstored map[types.TopicPartition][]types.BrokerID
	// Obstacles lists the partitions that cannot have an election now.
	Obstacles map[Obstacle][]types.TopicPartition
	// Rejected has Kafka's errors for single partitions. The others have continued without them.
	Rejected map[types.TopicPartition]error
	// IsUnfinished is set if the time has run out.
	IsUnfinished bool
	Rounds       int
}

// Approach raises each leader epoch to its goal or to the goal minus 1, and starts no round after the time limit. It leaves the
// leaders first in their assignments, so that Kafka's own leader balancing adds no election. Finish must follow.
func (e *Elector) Approach(ctx context.Context, kafka Kafka, goals []Goal, limit time.Duration) (Outcome, error) {
	began := clock.Now(ctx)
	return e.run(ctx, kafka, goals, approach, fastest{}, func() bool { return clock.Since(ctx, began) >= limit })
}

// Reach raises the epochs that are below their goals, and leaves the other partitions as they are. Finish must follow.
func (e *Elector) Reach(ctx context.Context, kafka Kafka, goals []Goal) (Outcome, error) {
	return e.run(ctx, kafka, goals, reach, fastest{}, func() bool { return false })
}

// Finish raises epochs to at least their goals, and gives the partitions their stored orders and preferred leaders back. A goal
// with epoch 0 only restores the order and the leader.
func (e *Elector) Finish(ctx context.Context, kafka Kafka, goals []Goal) (Outcome, error) {
	return e.run(ctx, kafka, goals, finish, considerate{turns: map[types.TopicPartition]int{}}, func() bool { return false })
}

type leaderships = map[types.TopicPartition]source.Leadership

func (e *Elector) run(ctx context.Context, kafka Kafka, goals []Goal, next rule, pace pacer, isLate func() bool) (Outcome, error) {
	if len(goals) == 0 {
		return Outcome{}, nil
	}
	var topics []string
	for _, g := range goals {
		topics = append(topics, g.Topic)
	}
	slices.Sort(topics)
	topics = slices.Compact(topics)
	present, controller, err := kafka.Leaderships(ctx, topics)
	if err != nil {
		return Outcome{}, err
	}
	rejected := map[types.TopicPartition]error{}
	for rounds := 0; ; rounds++ {
		began := clock.Now(ctx)
		changes, outcome := planRound(goals, present, nil, rejected, next, e.step)
		if len(changes) > 0 || outcome.needsCaller() {
			// Our request would replace somebody else's reassignment, so we list the reassignments right before sending it.
			reassigning, err := kafka.Reassigning(ctx, controller)
			if err != nil {
				return outcome, err
			}
			changes, outcome = planRound(goals, present, reassigning, rejected, next, e.step)
		}
		outcome.Rounds = rounds
		outcome.IsUnfinished = len(changes) > 0
		if len(changes) == 0 || len(outcome.Unstored) > 0 || isLate() {
			return outcome, nil
		}
		changes = pace.choose(changes, e.requestSize())
		failed, err := kafka.ChangeLeaders(ctx, controller, changes)
		if err != nil {
			return outcome, err
		}
		maps.Copy(rejected, failed)
		changes = slices.DeleteFunc(changes, func(c source.LeaderChange) bool { return failed[c.TopicPartition] != nil })
		before := present
		present, err = awaitShown(ctx, kafka, topics, before, changes)
		if err != nil {
			return outcome, err
		}
		if len(changes) > 0 {
			pace.await(ctx, kafka, present, changes)
			e.step = cmp.Or(addedByRound(before, present, changes), e.step)
			e.measure(len(changes), clock.Since(ctx, began))
		}
	}
}

// addedByRound returns the least that a new order and an election together have added to an epoch, or 0 if there were none.
func addedByRound(before, after leaderships, changes []source.LeaderChange) (step types.LeaderEpoch) {
	for _, c := range changes {
		was, is := before[c.TopicPartition], after[c.TopicPartition]
		if c.Order != nil && slices.Equal(is.Replicas, c.Order) && is.Leader != was.Leader && is.Epoch > was.Epoch {
			step = min(cmp.Or(step, 2), is.Epoch-was.Epoch)
		}
	}
	return step
}

func (o Outcome) needsCaller() bool { return len(o.Unstored)+len(o.Obstacles) > 0 }

// awaitShown returns the metadata once it has the changes. A round that was planned on older metadata could pass a goal.
func awaitShown(
	ctx context.Context, kafka Kafka, topics []string, before leaderships, changes []source.LeaderChange,
) (leaderships, error) {
	for began := clock.Now(ctx); ; {
		present, _, err := kafka.Leaderships(ctx, topics)
		if err != nil {
			return nil, err
		}
		isMissing := func(c source.LeaderChange) bool {
			return !shows(before[c.TopicPartition], present[c.TopicPartition], c)
		}
		i := slices.IndexFunc(changes, isMissing)
		if i < 0 {
			return present, nil
		}
		waited := clock.Since(ctx, began)
		if waited > showTimeout {
			return nil, fmt.Errorf("the metadata at Kafka does not show the election of %s", changes[i].TopicPartition)
		}
		if err := clock.Sleep(ctx, showPoll+waited/10); err != nil {
			return nil, err
		}
	}
}

// shows reports whether a partition's metadata reflects a change. It also accepts metadata that somebody else has changed
// since, which the next round then takes into account.
func shows(before, now source.Leadership, c source.LeaderChange) bool {
	order := before.Replicas
	if c.Order != nil {
		order = c.Order
	}
	switch {
	case now.TopicID != before.TopicID || !haveSameBrokers(now.Replicas, order):
		return true
	case !slices.Equal(now.Replicas, order):
		return false
	}
	return !c.Elect || now.Leader == order[0] || !slices.Contains(now.InSync, order[0])
}
