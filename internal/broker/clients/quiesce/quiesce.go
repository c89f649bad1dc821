// Package quiesce stops the requests that change a node, while its followers keep fetching.
package quiesce

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/protocol/wire"
)

// poll is the interval at which Close checks for unfinished appends.
const poll = 2 * time.Millisecond

var errStopping = errors.New("the node is stopping")

// Server handles requests.
type Server interface {
	Handle(ctx context.Context, req *wire.Request) (*wire.Response, error)
	Drain()
}

// Gate passes requests on until it is closed. It does not open again.
type Gate struct {
	next    Server
	closed  atomic.Bool
	appends atomic.Int64
	drain   sync.Once
	drained chan struct{}
}

// Wrap returns an open gate.
func Wrap(next Server) *Gate { return &Gate{next: next, drained: make(chan struct{})} }

// Handle implements net.Handler. A closed gate holds a request until the node stops. Closing its connection
// at once could lose the responses to earlier ones, and make clients retry in a loop.
func (g *Gate) Handle(ctx context.Context, req *wire.Request) (*wire.Response, error) {
	switch req.Key {
	case wire.KeyApiVersions, wire.KeySaslHandshake, wire.KeySaslAuthenticate, wire.KeyFetch, wire.KeyWakeFetch,
		wire.KeyListOffsets, wire.KeyOffsetForLeaderEpoch, wire.KeyDescribeLineage:
		return g.next.Handle(ctx, req)
	case wire.KeyAddPartitionsToTxn: // another node's append may wait for it, and the coordinator is stopped
		return g.next.Handle(ctx, req)
	case wire.KeyProduce, wire.KeyWriteTxnMarkers, wire.KeyDeleteRecords:
		g.appends.Add(1)
		if !g.closed.Load() {
			defer g.appends.Add(-1)
			return g.next.Handle(ctx, req)
		}
		g.appends.Add(-1)
	default:
		if !g.closed.Load() {
			return g.next.Handle(ctx, req)
		}
	}
	if _, err := clock.Wait(ctx, clock.Forever, g.drained); err != nil {
		return nil, err
	}
	return nil, errStopping
}

// Drain implements net.Drainer.
func (g *Gate) Drain() {
	g.drain.Do(func() { close(g.drained) })
	g.next.Drain()
}

// Close closes the gate, calls stopWriters, and waits for the appends that have passed.
func (g *Gate) Close(ctx context.Context, stopWriters func()) error {
	g.closed.Store(true)
	stopWriters()
	for g.appends.Load() > 0 {
		if err := clock.Sleep(ctx, poll); err != nil {
			return err
		}
	}
	return nil
}

// IsClosed reports whether Close has been called. g may be nil.
func (g *Gate) IsClosed() bool { return g != nil && g.closed.Load() }
