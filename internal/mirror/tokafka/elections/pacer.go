package elections

import (
	"context"
	"slices"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
)

const (
	// servingTimeout keeps a broker that hangs from holding up the other elections.
	servingTimeout = 10 * time.Second
	servingPoll    = 100 * time.Millisecond
)

// pacer selects the changes of the next request, and decides when a round is over.
type pacer interface {
	choose(changes []source.LeaderChange, most int) []source.LeaderChange
	await(ctx context.Context, kafka Kafka, present leaderships, changes []source.LeaderChange)
}

// fastest is for a Kafka without clients. It completes some partitions before it begins with others, because a broker that
// lags then skips their intermediate states.
type fastest struct{}

func (fastest) choose(changes []source.LeaderChange, most int) []source.LeaderChange {
	return changes[:min(len(changes), most)]
}

func (fastest) await(context.Context, Kafka, leaderships, []source.LeaderChange) {}

// considerate keeps each wait of a partition's clients short.
type considerate struct{ turns map[types.TopicPartition]int }

// choose prefers the partitions that have had the fewest changes, so that none has two elections in a row.
func (p considerate) choose(changes []source.LeaderChange, most int) []source.LeaderChange {
	slices.SortStableFunc(changes, func(a, b source.LeaderChange) int { return p.turns[a.TopicPartition] - p.turns[b.TopicPartition] })
	changes = fastest{}.choose(changes, most)
	for _, c := range changes {
		p.turns[c.TopicPartition]++
	}
	return changes
}

// await returns once the new leaders serve. Metadata shows an election before the brokers have applied it, so further rounds
// would queue up at them.
func (considerate) await(ctx context.Context, kafka Kafka, present leaderships, changes []source.LeaderChange) {
	ctx, cancel := clock.WithTimeout(ctx, servingTimeout)
	defer cancel()
	led := map[types.BrokerID][]types.TopicPartition{}
	for _, c := range changes {
		if at, exists := present[c.TopicPartition]; exists && c.Elect && at.Leader != types.NoBroker {
			led[at.Leader] = append(led[at.Leader], c.TopicPartition)
		}
	}
	_, _ = source.AskBrokers(ctx, led, func(
		ctx context.Context, leader types.BrokerID, partitions []types.TopicPartition,
	) (map[types.TopicPartition]bool, error) {
		for isTakingOver(kafka.Bounds(ctx, leader, partitions)) {
			if err := clock.Sleep(ctx, servingPoll); err != nil {
				return nil, err
			}
		}
		return nil, nil
	})
}

func isTakingOver(partitions map[types.TopicPartition]*source.Bounds) bool {
	for _, b := range partitions {
		switch source.CodeOf(b.Err) {
		case errcode.NotLeaderOrFollower, errcode.LeaderNotAvailable, errcode.OffsetNotAvailable:
			return true
		}
	}
	return false
}
