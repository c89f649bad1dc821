package source

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/types"
)

// purposeRanges is the first connection of FetchRanges, above any session's lane.
const purposeRanges = purposeFetches + 1<<16

// RangeRequest is a fetch that uses no session and does not wait for new records.
type RangeRequest struct {
	// Connection numbers the connections to one broker, from 0.
	Connection int
	Partitions []FetchPartition
	// MaxBytes is Kafka's soft limit, which the first batch may exceed.
	MaxBytes int32
	// ResponseLimit is a hard limit: a larger response is an error and is not read.
	ResponseLimit int
}

// FetchRanges sends one fetch. The response may be withheld by a quota. It does not count
// against the client's budget; the caller accounts for it and releases it.
func (c *Client) FetchRanges(ctx context.Context, broker types.BrokerID, r RangeRequest) (*FetchAnswer, error) {
	return c.fetchSessionless(ctx, broker, purposeRanges+purpose(r.Connection), r, NewBudget(int64(r.ResponseLimit)))
}

// CloseRanges closes the connections that FetchRanges opened to a broker, once they are idle.
func (c *Client) CloseRanges(broker types.BrokerID) {
	c.mu.Lock()
	var links []*link
	address := c.brokers[broker].Address()
	for key, l := range c.links {
		if key.address == address && key.purpose >= purposeRanges {
			links = append(links, l)
		}
	}
	c.mu.Unlock()
	for _, l := range links {
		l.turn <- struct{}{}
		if l.c != nil {
			l.c.retire()
		}
		<-l.turn
	}
}

// RoundTrip returns the shortest response time on the current request connection to a
// broker, or 0 if there has been none.
func (c *Client) RoundTrip(broker types.BrokerID) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	if l := c.links[linkKey{c.brokers[broker].Address(), purposeRequests}]; l != nil {
		if fastest := l.fastest.Load(); fastest != nil {
			return time.Duration(fastest.Load())
		}
	}
	return 0
}

// minDuration is the shortest duration observed, or 0.
type minDuration struct{ atomic.Int64 }

func (m *minDuration) observe(d time.Duration) {
	for {
		if old := m.Load(); old != 0 && old <= int64(d) || m.CompareAndSwap(old, int64(d)) {
			return
		}
	}
}

// Upload times a Metadata request that carries bytes in a tagged field, which Kafka ignores. Connection 0 is that
// of other requests. The time to connect is not included.
func (c *Client) Upload(ctx context.Context, broker types.BrokerID, connection, bytes int) (time.Duration, error) {
	const unusedTag = 10_000
	use := purposeRequests
	if connection > 0 {
		use = purposeRanges + purpose(connection)
	}
	cn, err := c.brokerConn(ctx, broker, use)
	if err != nil {
		return 0, err
	}
	req := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}
	if bytes > 0 {
		req.UnknownTags.Set(unusedTag, make([]byte, bytes))
	}
	began := time.Now()
	_, err = cn.ask(ctx, req)
	if err == nil && bytes > 0 && !req.IsFlexible() {
		err = protocolError(cn.address, "Metadata", "version %d has no tagged fields", req.Version)
	}
	return time.Since(began), err
}

// Uploader can time a request of any size.
type Uploader interface {
	Upload(ctx context.Context, broker types.BrokerID, connection, bytes int) (time.Duration, error)
}

// MeasureSpeed returns the bytes per second of each of n connections that send at once. Kafka's socket buffers
// limit one connection, and the network limits their sum.
func MeasureSpeed(ctx context.Context, kafka Uploader, brokers []types.BrokerID, n int) (float64, error) {
	const (
		firstBytes    = 256 << 10
		mostBytes     = 16 << 20 // of all connections
		enoughSeconds = 0.5
	)
	if len(brokers) == 0 {
		return 0, errors.New("no broker is known")
	}
	seconds, errs := make([]float64, n), make([]error, n)
	for bytes := firstBytes; ; bytes *= 2 { // TCP's window grows meanwhile
		var uploads sync.WaitGroup
		for i := range n {
			uploads.Go(func() {
				took, err := kafka.Upload(ctx, brokers[i%len(brokers)], i, bytes)
				seconds[i], errs[i] = took.Seconds(), err
			})
		}
		uploads.Wait()
		slowest := slices.Max(seconds)
		if err := errors.Join(errs...); err != nil {
			return 0, err
		}
		if slowest > enoughSeconds && bytes > firstBytes || 2*bytes*n >= mostBytes {
			return float64(bytes) / slowest, nil
		}
	}
}
