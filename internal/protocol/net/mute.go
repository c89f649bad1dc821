package net

import "tidemark/internal/base/clock"

// releaseAndMute releases a handled request, and pauses the connection if its client has exceeded a quota (KIP-219).
func (c *conn) releaseAndMute(r *received, failure error) {
	if failure == nil && r.req.Throttle > 0 {
		r.releaseMemory()
		_ = clock.Sleep(c.reading, r.req.Throttle) // ends early with the context
	}
	c.release(r)
}

// awaitIdle waits until the connection's earlier requests are answered. A request that was
// queued behind them would hold shared memory for as long as they wait.
func (c *conn) awaitIdle() error {
	for c.busy.Load() > 0 {
		select {
		case <-c.released:
		case <-c.reading.Done():
			return c.reading.Err()
		}
	}
	return nil
}
