package source

import (
	"context"
	"fmt"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/types"
)

// ShrinkFetch returns the byte limit to use after a response was withheld. Older
// brokers never send a response larger than the quota allows in one window, so
// repeating the same request could wait forever.
func ShrinkFetch(maxBytes int32) int32 {
	const least, most = 4 << 10, 1 << 20
	return min(maxBytes, max(maxBytes/4, least), most)
}

// boundThrottle keeps a throttle from looking like a dead broker. Kafka does not
// read from a throttled connection, so if the next request would time out on it,
// the wait is capped and the next request uses a new connection.
func (c *conn) boundThrottle(a *FetchAnswer) {
	if longest := c.cfg.RequestTimeout / 2; a.Throttle > longest {
		a.Throttle = longest
		c.retire()
	}
}

// askAgain keeps the partitions of a withheld response pending, so that the next
// real response accounts for each of them.
func (s *Session) askAgain(asked []types.TopicPartition) {
	var pending []FetchPartition
	for _, tp := range asked {
		if w := s.wanted[tp]; w != nil {
			pending = append(pending, w.FetchPartition)
		}
	}
	s.sent(asked)
	for _, p := range pending {
		s.Set(p)
	}
}

// FetchAt fetches one partition without a session. It waits and retries while the
// source throttles it, and returns ErrThrottled once that has taken longer than
// the request timeout. The caller releases the response.
func (c *Client) FetchAt(ctx context.Context, broker types.BrokerID, p FetchPartition) (*FetchedPartition, *FetchAnswer, error) {
	fetch := c.fetchShared
	for began := time.Now(); ; p.MaxBytes, fetch = ShrinkFetch(p.MaxBytes), c.fetchOne {
		a, err := fetch(ctx, broker, p)
		if err != nil {
			return nil, nil, err
		}
		if !a.Withheld {
			return &a.Partitions[0], a, nil
		}
		a.Release()
		if time.Since(began) > c.cfg.RequestTimeout {
			return nil, nil, &Error{Kind: ErrThrottled, Op: "Fetch",
				Sentence: fmt.Sprintf("a quota at the source has withheld %s at offset %d for over %s; raise consumer_byte_rate for the mirror", p.TopicPartition, p.Offset, c.cfg.RequestTimeout)}
		}
		if clock.Sleep(ctx, a.Throttle) != nil {
			return nil, nil, ioError("", "Fetch", ctx.Err())
		}
	}
}
