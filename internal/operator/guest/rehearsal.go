package guest

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/acl"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/types"
)

const (
	// partitionsPerDescription bounds one DescribeProducers request.
	partitionsPerDescription = 1000
	// ProducerIDsPerSecond is about how many a controller gives out.
	ProducerIDsPerSecond = 200_000
)

// rehearse tries what a temporary topic without records does not: reading the standby, and using up producer ids. Until it
// has passed, the reports say that the guest is not ready, so no topic is offline while it fails or takes long.
func (g *Guest) rehearse(ctx context.Context) (time.Duration, error) {
	t := g.table
	t.mu.Lock()
	orders, isDue := t.orders, t.areCurrent && t.mustRehearse()
	t.mu.Unlock()
	if !isDue {
		return time.Minute, nil
	}
	var topics, foreign []string
	for _, topic := range orders.Topics {
		if !topic.IsRehearsal() {
			topics = append(topics, topic.Name)
		}
		if topic.IsForeign {
			foreign = append(foreign, topic.Name)
		}
	}
	highest, err := g.HighestProducerID(ctx, topics, foreign)
	if err != nil {
		return 0, err
	}
	for !g.producers.isUsedUp(highest) {
		if err := clock.Sleep(ctx, busyPause); err != nil {
			return 0, err
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.rehearsedFor = orders.Return
	t.toReport.raise()
	return time.Minute, nil
}

// HighestProducerID returns the highest id, or 0, that a Kafka has given to a producer which the standby remembers in the
// foreign ones of some topics. It fails unless the guest may read all of the topics there, and reaches their leaders.
func (g *Guest) HighestProducerID(ctx context.Context, topics, foreign []string) (highest types.ProducerID, _ error) {
	byLeader, err := g.readableLeaders(ctx, topics)
	if err != nil {
		return 0, err
	}
	foreign = slices.Sorted(slices.Values(foreign))
	for _, leader := range slices.Sorted(maps.Keys(byLeader)) {
		for some := range slices.Chunk(byLeader[leader], partitionsPerDescription) {
			described, err := g.standby.Records.Producers(ctx, leader, some)
			if err != nil {
				return 0, fmt.Errorf("the guest cannot reach node %d of the standby: %w", leader, err)
			}
			for tp, producers := range described {
				_, isForeign := slices.BinarySearch(foreign, tp.Topic)
				for _, p := range producers {
					if isForeign && p.ID < types.FirstOwnProducerID {
						highest = max(highest, p.ID)
					}
				}
			}
		}
	}
	return highest, nil
}

// readableLeaders returns the partitions that each of the standby's nodes leads.
func (g *Guest) readableLeaders(ctx context.Context, topics []string) (map[types.BrokerID][]types.TopicPartition, error) {
	access, err := g.standbyRights.TopicAccess(ctx, topics)
	if err != nil {
		return nil, fmt.Errorf("the guest cannot read the standby: %w", err)
	}
	denied := slices.DeleteFunc(slices.Clone(topics), func(name string) bool { return access[name].Allows(int8(acl.Read)) })
	if len(denied) > 0 {
		return nil, fmt.Errorf("the guest's user (see --command-config) needs Read on %s at the standby", phrase.Names(denied))
	}
	md, err := g.standby.Records.Metadata(ctx, append([]string{}, topics...))
	if err != nil {
		return nil, fmt.Errorf("the guest cannot read the standby: %w", err)
	}
	byLeader := map[types.BrokerID][]types.TopicPartition{}
	for _, t := range md.Topics {
		for _, p := range t.Partitions {
			if p.Leader != types.NoBroker {
				byLeader[p.Leader] = append(byLeader[p.Leader], types.TopicPartition{Topic: t.Name, Partition: p.Partition})
			}
		}
	}
	return byLeader, nil
}
