package source

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
)

const (
	smallFetchBytes       = 128 << 10
	sharedFetchBytes      = 2 << 20
	sharedFetchPartitions = 256
	sharedFetchLinger     = time.Millisecond
)

// fetchSharer combines small fetches that overlap in time into one request per broker. A failback
// or restart compares every partition with the source, and a broker serves the requests of a
// connection one at a time.
type fetchSharer struct {
	mu sync.Mutex
	// guards the following
	active int                             // calls in progress
	open   map[types.BrokerID]*sharedFetch // requests that still accept partitions
}

type sharedFetch struct {
	partitions []FetchPartition
	bytes      int32
	callers    map[types.TopicPartition]fetchCaller // except the first, who sends the request
	done       chan struct{}
}

type fetchCaller struct {
	canceled <-chan struct{}
	response chan *FetchAnswer // unbuffered, so that exactly one side owns the response
}

func (s *sharedFetch) accepts(p FetchPartition) bool {
	return len(s.partitions) < sharedFetchPartitions && s.bytes+p.MaxBytes <= sharedFetchBytes &&
		!slices.ContainsFunc(s.partitions, func(q FetchPartition) bool {
			return q.TopicPartition == p.TopicPartition || q.TopicID.IsZero() != p.TopicID.IsZero() ||
				!p.TopicID.IsZero() && (q.Topic == p.Topic) != (q.TopicID == p.TopicID)
		})
}

// join returns the request that carries p, or nil if no other call is in progress.
func (f *fetchSharer) join(broker types.BrokerID, p FetchPartition, caller fetchCaller) (s *sharedFetch, first bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.active++; f.active == 1 {
		f.open = map[types.BrokerID]*sharedFetch{}
		return nil, false
	}
	s = f.open[broker]
	if first = s == nil || !s.accepts(p); first {
		s = &sharedFetch{callers: map[types.TopicPartition]fetchCaller{}, done: make(chan struct{})}
		f.open[broker] = s
	} else {
		s.callers[p.TopicPartition] = caller
	}
	s.partitions, s.bytes = append(s.partitions, p), s.bytes+p.MaxBytes
	return s, first
}

func (f *fetchSharer) seal(broker types.BrokerID, s *sharedFetch) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.open[broker] == s {
		delete(f.open, broker)
	}
}

func (f *fetchSharer) leave() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.active--
}

// fetchShared is fetchOne, in a request shared with other callers where possible. A partition
// that such a request does not serve in full is fetched alone.
func (c *Client) fetchShared(ctx context.Context, broker types.BrokerID, p FetchPartition) (*FetchAnswer, error) {
	if p.MaxBytes > smallFetchBytes {
		return c.fetchOne(ctx, broker, p)
	}
	caller := fetchCaller{ctx.Done(), make(chan *FetchAnswer)}
	s, first := c.sharer.join(broker, p, caller)
	defer c.sharer.leave()
	if first {
		time.Sleep(sharedFetchLinger)
		c.sharer.seal(broker, s)
		if a, err := c.sendShared(ctx, broker, s); a != nil || errors.Is(err, ErrUnreachable) {
			return a, err
		}
	} else if s != nil {
		select {
		case a := <-caller.response:
			return a, nil
		case <-ctx.Done():
			return nil, ioError("", "Fetch", ctx.Err())
		case <-s.done:
		}
	}
	return c.fetchOne(ctx, broker, p)
}

// sendShared hands the other callers their parts of the response, and returns the first caller's or nil.
func (c *Client) sendShared(ctx context.Context, broker types.BrokerID, s *sharedFetch) (own *FetchAnswer, err error) {
	defer close(s.done)
	if len(s.callers) == 0 {
		return nil, nil
	}
	r := RangeRequest{Partitions: s.partitions, MaxBytes: 2 * sharedFetchBytes, ResponseLimit: sharedFetchBytes + fetchBytesOver}
	a, err := c.fetchSessionless(ctx, broker, purposeSingleFetches, r, c.budget)
	if err != nil {
		return nil, err
	}
	defer a.Release()
	for i := range a.Partitions {
		p := &a.Partitions[i]
		if !p.Asked.NoRecords && !startsWithWholeBatch(p.Records) {
			continue // Kafka exceeds the size limit only for the first batch of a response
		}
		part := *a
		part.Partitions, part.RecordBytes = a.Partitions[i:i+1], int64(len(p.Records))
		part.Retain()
		caller, ok := s.callers[p.TopicPartition]
		if !ok {
			own = &part
			continue
		}
		select {
		case caller.response <- &part:
		case <-caller.canceled:
			part.Release()
		}
	}
	return own, nil
}

func startsWithWholeBatch(records []byte) bool {
	h, err := batch.ParseHeader(records)
	return err == nil && h.Size() <= len(records)
}
