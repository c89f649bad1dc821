package follow

import (
	"context"
	"fmt"

	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
)

// checkLane is the connection of comparisons, so that they do not wait behind a long poll.
const checkLane = 1

// FetchAt reads one partition from its leader without waiting for records, for a comparison of
// the logs. One goroutine at a time may call it. The caller releases the response.
func (f *Fetchers) FetchAt(ctx context.Context, leader types.BrokerID, p source.FetchPartition) (*source.FetchedPartition, *source.FetchAnswer, error) {
	ctx, release := f.o.Node.WhileRegistered(ctx, leader)
	defer release()
	session := f.checkSessions[leader]
	if session == nil {
		session = f.o.Client.NewSession(leader, source.SessionOptions{Lane: checkLane, Replica: &source.Replica{ID: f.o.Node.NodeID(), Epoch: f.brokerEpoch}})
		f.checkSessions[leader] = session
	}
	session.Set(p)
	defer session.Remove(p.TopicPartition)
	a, err := session.Fetch(ctx, source.FetchLimits{MaxBytes: p.MaxBytes})
	if err != nil {
		return nil, nil, err
	}
	for i := range a.Partitions {
		if got := &a.Partitions[i]; got.TopicPartition == p.TopicPartition && got.Asked == p && !got.Unchanged {
			return got, a, nil
		}
	}
	a.Release()
	delete(f.checkSessions, leader) // the first response of a new session has every partition
	return nil, nil, fmt.Errorf("broker %d did not respond for %s", leader, p.TopicPartition)
}

// ListOffsets asks a leader for offsets.
func (f *Fetchers) ListOffsets(ctx context.Context, leader types.BrokerID, queries []source.OffsetQuery) (map[types.TopicPartition]source.OffsetAnswer, error) {
	ctx, release := f.o.Node.WhileRegistered(ctx, leader)
	defer release()
	return f.o.Client.ListOffsets(ctx, leader, queries)
}
