package server

import (
	"context"
	"sync"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/types"
)

// chores runs what happens by the clock: retention, compaction, flushing,
// checkpoints, removal of deleted folders. Each is one goroutine that close stops and waits for.
type chores struct {
	node   context.Context
	ctx    context.Context
	cancel context.CancelFunc
	work   sync.WaitGroup
}

func newChores(node context.Context) *chores {
	ctx, cancel := context.WithCancel(node)
	return &chores{node: node, ctx: ctx, cancel: cancel}
}

func (c *chores) close() { clock.Stop(c.node, c.cancel, &c.work) }

// every runs f each interval until the chores end. An interval of "never" starts nothing.
func (c *chores) every(interval types.Millis, f func()) {
	const longest = types.Millis(1<<63-1) / types.Millis(time.Millisecond)
	if interval <= 0 || interval > longest {
		return
	}
	clock.Go(c.ctx, &c.work, func() {
		pause := time.Duration(interval) * time.Millisecond
		for last := clock.Now(c.ctx); ; {
			if clock.Sleep(c.ctx, max(pause-clock.Since(c.ctx, last), 0)) != nil {
				return
			}
			last = clock.Now(c.ctx)
			f()
		}
	})
}

// after runs f once after a delay, unless the chores end first.
func (c *chores) after(delay types.Millis, f func()) {
	clock.TryGo(c.ctx, &c.work, func() {
		if clock.Sleep(c.ctx, time.Duration(delay)*time.Millisecond) == nil {
			f()
		}
	})
}
