package groupsync

import (
	"context"
	"maps"
	"slices"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/protocol/source"
)

// A fetch shows that an idle partition has nothing new only after its wait. So that a failover need not set groups back
// for that time, a round that finds new offsets reads the source's end offsets before it stores them.

const (
	// mostEndsRead bounds the load on the source. A failover of a larger mirror goes by its fetches alone.
	mostEndsRead = 3000
	// endsLimit is how long a broker that does not respond delays the offsets.
	endsLimit = time.Second
)

// SourceEnds are high watermarks that the source reported after a time. They are never modified.
type SourceEnds struct {
	At   types.Millis                      `json:"at,omitempty"`
	Ends map[string]map[int32]types.Offset `json:"ends,omitempty"`
}

// LastRead returns when this node last read a new offset from the source, or 0, and the end offsets that it read next.
func (g *Syncer) LastRead() (types.Millis, SourceEnds) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.changedAt, g.ends
}

// EndsRead has a value after LastRead has got new end offsets.
func (g *Syncer) EndsRead() <-chan struct{} { return g.endsRead }

// noteNewOffsets dates offsets that have just been read. It must precede their write, and their entry in the history.
func (g *Syncer) noteNewOffsets(ctx context.Context) (hasEnds bool) {
	read := SourceEnds{At: g.link.Node.Now()}
	if !g.link.SetsNoGroupBack && g.finalSyncs.Load() == 0 { // a switchover copies everything
		clock.Within(ctx, endsLimit, func(ctx context.Context) { read.Ends = g.readEnds(ctx) })
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.changedAt = max(g.changedAt, read.At)
	if len(read.Ends) > 0 && read.At >= g.ends.At {
		g.ends = read
	}
	return len(read.Ends) > 0
}

func (g *Syncer) announceEnds() {
	clock.Signal(g.endsRead)
}

// readEnds leaves out the partitions whose leaders do not respond.
func (g *Syncer) readEnds(ctx context.Context) map[string]map[int32]types.Offset {
	image := g.link.Node.Image()
	var partitions []types.TopicPartition
	for t := range image.TopicsByName() {
		for p := range image.PartitionsOf(t.ID) {
			if host.FollowsSource(p.Record, g.link.Name) {
				partitions = append(partitions, types.TopicPartition{Topic: t.Record.Name, Partition: p.ID.Number})
			}
		}
		if len(partitions) > mostEndsRead {
			return nil
		}
	}
	leaderOf, queries := g.leadersOf(ctx, partitions), map[types.BrokerID][]source.OffsetQuery{}
	for _, tp := range partitions {
		if leader, isKnown := leaderOf[tp]; isKnown {
			query := source.OffsetQuery{TopicPartition: tp, CurrentEpoch: types.NoLeaderEpoch, Timestamp: source.Latest}
			queries[leader] = append(queries[leader], query)
		}
	}
	leaders := slices.Sorted(maps.Keys(queries))
	responses := make([]map[types.TopicPartition]source.OffsetAnswer, len(leaders))
	_ = clock.Each(ctx, len(leaders), max(len(leaders), 1), func(i int) { // a failure leaves partitions out
		responses[i], _ = g.link.Client.ListOffsets(ctx, leaders[i], queries[leaders[i]])
	})
	ends, count := map[string]map[int32]types.Offset{}, 0
	for _, response := range responses {
		for tp, end := range response {
			if end.Code != source.CodeNone {
				continue
			}
			if ends[tp.Topic] == nil {
				ends[tp.Topic] = map[int32]types.Offset{}
			}
			ends[tp.Topic][tp.Partition] = end.Offset
			count++
		}
	}
	if count < len(partitions) {
		g.mu.Lock()
		g.leaders = nil
		g.mu.Unlock()
	}
	return ends
}

// leadersOf asks the source only if it does not know the leader of every partition.
func (g *Syncer) leadersOf(ctx context.Context, partitions []types.TopicPartition) map[types.TopicPartition]types.BrokerID {
	g.mu.Lock()
	leaders := g.leaders
	g.mu.Unlock()
	topics, isComplete := map[string]bool{}, true
	for _, tp := range partitions {
		_, isKnown := leaders[tp]
		topics[tp.Topic], isComplete = true, isComplete && isKnown
	}
	if isComplete {
		return leaders
	}
	md, err := g.link.Client.Metadata(ctx, slices.Sorted(maps.Keys(topics)))
	if err != nil {
		return leaders
	}
	leaders = map[types.TopicPartition]types.BrokerID{}
	for _, t := range md.Topics {
		for _, p := range t.Partitions {
			if p.Leader != types.NoBroker {
				leaders[types.TopicPartition{Topic: t.Name, Partition: p.Partition}] = p.Leader
			}
		}
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.leaders = leaders
	return leaders
}
