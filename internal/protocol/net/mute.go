package net

import (
	"context"
	"sync/atomic"
	"time"
)

// mute pauses a connection whose client has exceeded a quota (KIP-219).
type mute struct {
	ctx context.Context // ends when the connection closes or drains
	end context.CancelFunc
	// on is set while the latest request was throttled; handled then wakes the reader.
	on      atomic.Bool
	handled chan struct{}
}

func (m *mute) init(ctx context.Context) {
	m.ctx, m.end = context.WithCancel(ctx)
	m.handled = make(chan struct{}, 1)
}

// releaseAndMute releases a handled request and waits out its throttle time.
func (c *conn) releaseAndMute(r received, failure error) {
	pause := r.req.Throttle
	if failure != nil || pause == 0 && !c.mute.on.Load() {
		c.release(r)
		return
	}
	c.mute.on.Store(pause > 0)
	c.releaseMemory(r)
	select {
	case <-time.After(pause):
	case <-c.mute.ctx.Done():
	}
	c.active.Store(now())
	c.busy.Add(-1)
	select {
	case c.mute.handled <- struct{}{}:
	default:
	}
}

// awaitUnmuted stops reading ahead for a throttled client, whose queued
// requests would otherwise hold memory that all connections share.
func (c *conn) awaitUnmuted() {
	for c.mute.on.Load() && c.busy.Load() > 0 {
		select {
		case <-c.mute.handled:
		case <-c.mute.ctx.Done():
			return
		}
	}
}
