package net

import (
	"errors"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"tidemark/internal/protocol/wire"
)

const (
	// freeEntries in a request are not charged. A body of no more bytes is not even inspected.
	freeEntries = 1024
	warnEvery   = 10 * time.Second
)

// entryBudget bounds the entries of all requests that are being handled. Requests that others
// wait for have their own share, as with the memory of frames.
type entryBudget struct {
	ordinary, awaited *semaphore.Weighted
	warning           rarely
}

func newEntryBudget() *entryBudget {
	return &entryBudget{ordinary: semaphore.NewWeighted(wire.EntriesMax), awaited: semaphore.NewWeighted(wire.EntriesMax)}
}

// handleWithinBudget calls the handler once there is room for the decoded request.
func (c *conn) handleWithinBudget(req *wire.Request) (*wire.Response, error) {
	s := c.server
	if len(req.Body) <= freeEntries {
		return s.opts.Handler.Handle(c.ctx, req)
	}
	n, err := req.Entries()
	if err != nil {
		if errors.Is(err, wire.ErrTooManyEntries) && s.entries.warning.due() {
			s.opts.Logger.Warn("request rejected: too many entries", "api", req.Key, "limit", wire.EntriesMax, "client", req.ClientID, "remote", req.Remote)
		}
		return nil, err
	}
	if n > freeEntries {
		budget := s.entries.ordinary
		if (wire.Prefix{Key: req.Key}).IsAwaited() {
			budget = s.entries.awaited
		}
		if err := budget.Acquire(c.ctx, int64(n)); err != nil {
			return nil, err
		}
		defer budget.Release(int64(n))
	}
	return s.opts.Handler.Handle(c.ctx, req)
}

// rarely limits a warning that clients can cause to one in warnEvery.
type rarely struct{ next atomic.Int64 }

func (r *rarely) due() bool {
	next := r.next.Load()
	return now() >= next && r.next.CompareAndSwap(next, now()+int64(warnEvery))
}
