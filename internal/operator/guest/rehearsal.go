package guest

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/acl"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
	"tidemark/internal/storage/batch"
)

const (
	// partitionsPerDescription bounds one DescribeProducers request.
	partitionsPerDescription = 1000
	// Each of the standby's nodes is read at placesSampled offsets of up to partitionsSampled logs, with sampleBytes from each.
	placesSampled, partitionsSampled, sampleBytes = 8, 16, 64 << 10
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

// HighestProducerID returns the highest id, or 0, that a Kafka has given to a producer of the foreign ones of some topics,
// as far as the standby remembers it or a sample shows it. It fails unless the guest may read all of the topics there, and
// reaches their leaders.
func (g *Guest) HighestProducerID(ctx context.Context, topics, foreign []string) (highest types.ProducerID, _ error) {
	byLeader, ids, err := g.readableLeaders(ctx, topics)
	if err != nil {
		return 0, err
	}
	foreign = slices.Sorted(slices.Values(foreign))
	isForeign := func(tp types.TopicPartition) bool {
		_, found := slices.BinarySearch(foreign, tp.Topic)
		return found
	}
	note := func(id types.ProducerID) {
		if id < types.FirstOwnProducerID {
			highest = max(highest, id)
		}
	}
	for _, leader := range slices.Sorted(maps.Keys(byLeader)) {
		for some := range slices.Chunk(byLeader[leader], partitionsPerDescription) {
			described, err := g.standby.Records.Producers(ctx, leader, some)
			if err != nil {
				return 0, fmt.Errorf("the guest cannot reach node %d of the standby: %w", leader, err)
			}
			for tp, producers := range described {
				for _, p := range producers {
					if isForeign(tp) {
						note(p.ID)
					}
				}
			}
		}
		logs := slices.DeleteFunc(byLeader[leader], func(tp types.TopicPartition) bool { return !isForeign(tp) })
		if err := g.sampleProducers(ctx, leader, logs, ids, note); err != nil {
			return 0, fmt.Errorf("the guest cannot read node %d of the standby: %w", leader, err)
		}
	}
	return highest, nil
}

// sampleProducers finds producers that the standby has forgotten, in the longest of a node's logs. Kafka issues its ids in
// rising order, so few are left for the copy.
func (g *Guest) sampleProducers(
	ctx context.Context, leader types.BrokerID, logs []types.TopicPartition, ids map[string]types.TopicID, note func(types.ProducerID),
) error {
	if len(logs) == 0 {
		return nil
	}
	list := func(which types.Millis) (map[types.TopicPartition]source.OffsetAnswer, error) {
		queries := make([]source.OffsetQuery, len(logs))
		for i, tp := range logs {
			queries[i] = source.OffsetQuery{TopicPartition: tp, CurrentEpoch: types.NoLeaderEpoch, Timestamp: which}
		}
		return g.standby.Records.ListOffsets(ctx, leader, queries)
	}
	starts, err := list(source.Earliest)
	ends, failure := list(source.Latest)
	if err != nil || failure != nil {
		return cmp.Or(err, failure)
	}
	length := func(tp types.TopicPartition) types.Offset { return ends[tp].Offset - starts[tp].Offset }
	slices.SortFunc(logs, func(a, b types.TopicPartition) int { return cmp.Compare(length(b), length(a)) })
	session := g.standby.Records.NewSession(leader, source.SessionOptions{})
	for place := range types.Offset(placesSampled) {
		for _, tp := range logs[:min(len(logs), partitionsSampled)] {
			session.Set(source.FetchPartition{
				TopicPartition: tp, TopicID: ids[tp.Topic], Offset: starts[tp].Offset + length(tp)*place/placesSampled,
				CurrentEpoch: types.NoLeaderEpoch, LastEpoch: types.NoLeaderEpoch, MaxBytes: sampleBytes,
			})
		}
		response, err := session.Fetch(ctx, source.FetchLimits{MaxBytes: partitionsSampled * sampleBytes})
		if err != nil {
			return err
		}
		for _, got := range response.Partitions {
			_, _ = batch.Whole(got.Records, func(h batch.Header) { note(h.ProducerID) }) // the copy reports what is wrong with a log
		}
		response.Release()
	}
	return nil
}

// readableLeaders returns the partitions that each of the standby's nodes leads, and the topics' ids.
func (g *Guest) readableLeaders(
	ctx context.Context, topics []string,
) (map[types.BrokerID][]types.TopicPartition, map[string]types.TopicID, error) {
	access, err := g.standbyRights.TopicAccess(ctx, topics)
	if err != nil {
		return nil, nil, fmt.Errorf("the guest cannot read the standby: %w", err)
	}
	denied := slices.DeleteFunc(slices.Clone(topics), func(name string) bool { return access[name].Allows(int8(acl.Read)) })
	if len(denied) > 0 {
		return nil, nil, fmt.Errorf("the guest's user (see --command-config) needs Read on %s at the standby", phrase.Names(denied))
	}
	md, err := g.standby.Records.Metadata(ctx, append([]string{}, topics...))
	if err != nil {
		return nil, nil, fmt.Errorf("the guest cannot read the standby: %w", err)
	}
	byLeader, ids := map[types.BrokerID][]types.TopicPartition{}, map[string]types.TopicID{}
	for _, t := range md.Topics {
		ids[t.Name] = t.ID
		for _, p := range t.Partitions {
			if p.Leader != types.NoBroker {
				byLeader[p.Leader] = append(byLeader[p.Leader], types.TopicPartition{Topic: t.Name, Partition: p.Partition})
			}
		}
	}
	return byLeader, ids, nil
}
