package offsetlog

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/base/fanout"
	"tidemark/internal/core/standby/txnhistory"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
)

const (
	fetchBytes = 1 << 20
	// bulkBytes is the response size from which the reader waits for the mirror's throttle.
	// Smaller ones pass, because all of the failover point waits for this topic.
	bulkBytes   = 256 << 10
	maxThrottle = time.Minute
)

// leaderSession fetches from one broker.
type leaderSession struct {
	*source.Session
	// maxBytes falls while a quota withholds responses. The copiers share that quota and
	// shrink their fetches too, so a larger one would never fit into what they leave.
	maxBytes int32
}

// fetchLoop reads the offsets topic up to each sample.
func (r *Reader) fetchLoop(ctx context.Context) {
	sessions := map[types.BrokerID]*leaderSession{}
	var fetches fanout.Group[types.BrokerID, bool]
	defer fetches.Stop(ctx)
	for progress := false; ctx.Err() == nil; {
		if !progress || r.o.Mirror.Interval() <= 0 {
			if _, err := clock.Wait(ctx, clock.Forever, r.sampled); err != nil {
				return
			}
		}
		unread, sampledAt := r.unread()
		brokers := slices.Sorted(maps.Keys(unread))
		for _, id := range brokers {
			if sessions[id] == nil {
				sessions[id] = &leaderSession{r.o.Client.NewSession(id, source.SessionOptions{}), fetchBytes}
			}
		}
		opened := maps.Clone(sessions) // a fetch can outlast this round
		round := fetches.Do(ctx, brokers, func(ctx context.Context, id types.BrokerID) (bool, error) {
			return r.fetch(ctx, opened[id], unread[id])
		})
		progress = slices.Contains(slices.Collect(maps.Values(round.Values)), true)
		r.mu.Lock()
		if r.fetchErr = round.Err; r.fetchErr != nil {
			r.fetchErr = fmt.Errorf("cannot read the source's %s: %w", txnhistory.OffsetsTopic, r.fetchErr)
		}
		if !progress && !round.IsPending {
			r.fetchedFor = max(r.fetchedFor, sampledAt)
		}
		r.history.Bound()
		r.mu.Unlock()
	}
}

// unread lists, by leader, the partitions that differ from the last sample or were never fetched.
func (r *Reader) unread() (out map[types.BrokerID][]source.FetchPartition, sampledAt types.Millis) {
	r.mu.Lock()
	defer r.mu.Unlock()
	out = map[types.BrokerID][]source.FetchPartition{}
	for n, p := range r.topic.Partitions {
		tp, l := txnhistory.OffsetsPartition(n), r.history.Logs[n]
		if end, sampled := r.sourceEnds[tp]; sampled && (end != l.End || !l.Loaded) {
			out[p.Leader] = append(out[p.Leader], source.FetchPartition{
				TopicPartition: tp, TopicID: r.topic.ID, Offset: l.End, CurrentEpoch: p.LeaderEpoch, LastEpoch: l.LastEpoch, MaxBytes: fetchBytes,
			})
		}
	}
	return out, r.sampledAt
}

// fetch sends one request and reports whether another should follow at once.
func (r *Reader) fetch(ctx context.Context, session *leaderSession, list []source.FetchPartition) (more bool, err error) {
	for _, p := range list {
		session.Set(p)
		defer session.Remove(p.TopicPartition)
	}
	a, err := session.Fetch(ctx, source.FetchLimits{MaxBytes: session.maxBytes})
	if err != nil {
		return false, err
	}
	if more = a.Withheld; more {
		session.maxBytes = source.ShrinkFetch(session.maxBytes)
	} else {
		session.maxBytes = min(2*session.maxBytes, fetchBytes)
	}
	for i := range a.Partitions {
		p := &a.Partitions[i]
		behind, failure := r.apply(ctx, session.Broker(), p)
		if a.RecordBytes == 0 && p.SuggestsGap(p.Asked.Offset, p.HighWatermark) { // else the others have filled the response
			failure = r.passGap(ctx, session.Broker(), p)
		}
		more, err = more || behind, cmp.Or(err, failure)
	}
	a.Release()
	r.o.Mirror.Throttle(ctx, a.RecordBytes, a.RecordBytes >= bulkBytes)
	return more, cmp.Or(err, clock.Sleep(ctx, min(a.Throttle, maxThrottle)))
}

// apply takes one partition of a response and reports whether it advanced and has more to read.
func (r *Reader) apply(ctx context.Context, leader types.BrokerID, p *source.FetchedPartition) (behind bool, err error) {
	if p.Diverging != nil || p.Code == source.CodeOffsetOutOfRange {
		return false, r.reload(ctx, leader, p)
	}
	batches, err := decode(p.Records)
	err = cmp.Or(p.Err, err)
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case p.Code == source.CodeTopicAuthorizationFailed:
		r.deny(clock.Now(ctx))
		return false, nil
	case p.Code != 0:
		return false, fmt.Errorf("partition %d: %w", p.Partition, p.Code)
	case int(p.Partition) >= len(r.history.Logs) || r.history.Logs[p.Partition].End != p.Asked.Offset:
		return false, nil
	}
	l := r.history.Logs[p.Partition]
	if err != nil {
		l.Loaded = false // skipping the record could restore a wrong offset
		return false, fmt.Errorf("partition %d: %w", p.Partition, err)
	}
	r.deniedAt = time.Time{}
	end := max(p.HighWatermark, r.sourceEnds[p.TopicPartition]) // a session omits an unchanged one
	keys := len(l.LastTxn)
	if l.Append(batches, end); len(l.LastTxn) > keys {
		r.checkpointSoon()
		if !r.transactional { // only a sample of the mirrored partitions can put this commit within the point
			r.SampleNow()
		}
	}
	if l.End > p.Asked.Offset {
		r.advancedAt = r.o.Mirror.Now()
	}
	return l.End > p.Asked.Offset && l.End < end, nil
}

// passGap goes on from the high watermark if the log has no batch up to there.
func (r *Reader) passGap(ctx context.Context, leader types.BrokerID, p *source.FetchedPartition) error {
	end := p.HighWatermark
	isGap, err := source.IsGap(ctx, r.o.Client, leader, p.Asked, end)
	r.mu.Lock()
	defer r.mu.Unlock()
	if isGap && int(p.Partition) < len(r.history.Logs) && r.history.Logs[p.Partition].End == p.Asked.Offset {
		emptied := txnhistory.Batch{Base: p.Asked.Offset, Next: end, LeaderEpoch: types.NoLeaderEpoch, Compacted: true}
		r.history.Logs[p.Partition].Append([]txnhistory.Batch{emptied}, end)
	}
	return err
}

// reload reads a partition again from its start, because the source no longer has our position.
func (r *Reader) reload(ctx context.Context, leader types.BrokerID, p *source.FetchedPartition) error {
	starts, err := r.o.Client.ListOffsets(ctx, leader, []source.OffsetQuery{{TopicPartition: p.TopicPartition, CurrentEpoch: p.Asked.CurrentEpoch, Timestamp: source.Earliest}})
	if err != nil {
		return err
	}
	start := starts[p.TopicPartition]
	if start.Code != 0 {
		return fmt.Errorf("partition %d: %w", p.Partition, start.Code)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if int(p.Partition) < len(r.history.Logs) && r.history.Logs[p.Partition].End == p.Asked.Offset {
		r.keepKeys(r.history.Logs[p.Partition])
		r.history.Logs[p.Partition] = txnhistory.NewLog(start.Offset)
		r.history.Samples.Forget(p.TopicPartition)
	}
	return nil
}
