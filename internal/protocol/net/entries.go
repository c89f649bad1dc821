package net

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"tidemark/internal/protocol/wire"
)

const (
	// freeEntries in a request are not charged. A body of no more bytes is not even inspected.
	freeEntries = 1024
	warnEvery   = 10 * time.Second
)

// handleWithinBudget calls the handler once there is room for the decoded request.
func (c *conn) handleWithinBudget(ctx context.Context, req *wire.Request, b *budget) (*wire.Response, error) {
	s := c.server
	if len(req.Body) <= freeEntries {
		return s.opts.Handler.Handle(ctx, req)
	}
	n, err := req.Entries()
	if err != nil {
		if errors.Is(err, wire.ErrTooManyEntries) && s.entriesWarning.due() {
			s.opts.Logger.Warn("request rejected: too many entries", "api", req.Key, "limit", wire.EntriesMax, "client", req.ClientID, "remote", req.Remote)
		}
		return nil, err
	}
	if n > freeEntries {
		hasRoom := b.entries.TryAcquire(int64(n))
		if !hasRoom {
			c.noteWait(b, "entries of requests in progress")
			if err := b.entries.Acquire(ctx, int64(n)); err != nil {
				return nil, err
			}
		}
		defer b.entries.Release(int64(n))
	}
	return s.opts.Handler.Handle(ctx, req)
}

// rarely limits a warning that clients can cause to one in warnEvery.
type rarely struct{ next atomic.Int64 }

func (r *rarely) due() bool {
	next := r.next.Load()
	return now() >= next && r.next.CompareAndSwap(next, now()+int64(warnEvery))
}
