package net

import (
	"errors"
	"io"
	"os"
	"time"

	"golang.org/x/sync/semaphore"

	"tidemark/internal/protocol/wire"
)

const (
	// unchargedBytes is the cost up to which a request or a response takes no shared memory.
	// The number of connections bounds those.
	unchargedBytes = 16 << 10
	// readAheadBytes is the cost up to which a request is received while an earlier one is unanswered.
	readAheadBytes = 2 << 10
	// overtakeTime is how long a request may take to arrive if it is to pass those that wait for memory.
	overtakeTime = time.Second
	// overtakeFirstBytes is the first size of such a request's buffer, which doubles as it fills.
	overtakeFirstBytes = 4 << 10
	// A request that costs more than this fraction of its budget cannot overtake.
	overtakeDivisor = 16
)

// budget bounds the memory of one class of requests.
//
// A request normally reserves its whole cost before it is read, so that every request that has begun can finish.
// Slow senders can hold all of that for long. A request that finds no room is therefore read for overtakeTime, and
// charged to a second pool only for what has arrived. If it is incomplete by then, it waits for a reservation.
type budget struct {
	class      string
	size       int64
	reserved   *semaphore.Weighted
	overtaking *semaphore.Weighted // nothing waits for it
	entries    *semaphore.Weighted // of decoded requests
	warning    rarely
}

// budgets keep the classes apart, so that a request never needs memory from those that wait for it.
type budgets struct {
	produce, fetch, peer, other *budget
}

func newBudgets(size int64) budgets {
	newBudget := func(class string) *budget {
		return &budget{
			class: class, size: size, reserved: semaphore.NewWeighted(size), overtaking: semaphore.NewWeighted(size / 2),
			entries: semaphore.NewWeighted(wire.EntriesMax),
		}
	}
	return budgets{
		produce: newBudget("produce"), fetch: newBudget("fetch"), peer: newBudget("inter-broker"), other: newBudget("other"),
	}
}

func (b budgets) of(p wire.Prefix, fromPeer bool) *budget {
	switch {
	case p.Key == wire.KeyProduce:
		return b.produce
	case fromPeer && p.IsAwaited():
		return b.peer
	case isFetch(p.Key):
		return b.fetch
	}
	return b.other
}

func isFetch(k wire.Key) bool { return k == wire.KeyFetch || k == wire.KeyShareFetch }

func isRebalance(k wire.Key) bool { return k == wire.KeyJoinGroup || k == wire.KeySyncGroup }

// charge is memory taken from a pool. The zero value is none.
type charge struct {
	pool  *semaphore.Weighted
	bytes int64
}

// raiseTo reports whether the pool had room for the new total.
func (c *charge) raiseTo(bytes int64) bool {
	ok := c.pool.TryAcquire(bytes - c.bytes)
	if ok {
		c.bytes = bytes
	}
	return ok
}

func (c *charge) release() {
	if c.bytes > 0 {
		c.pool.Release(c.bytes)
		c.bytes = 0
	}
}

// receiveFrame reads a frame into r, within r's budget. The caller releases r's memory after an error too.
func (c *conn) receiveFrame(p wire.Prefix, r *received) error {
	if _, err := c.in.Discard(4); err != nil {
		return err
	}
	cost := min(p.Cost(), r.budget.size)
	r.charge = charge{pool: r.budget.reserved}
	hasRoom := p.Cost() <= unchargedBytes || r.charge.raiseTo(cost)
	if hasRoom {
		r.frame = newFrameBuffer(p)
		return c.fill(r.frame.bytes)
	}
	r.charge = charge{pool: r.budget.overtaking}
	arrived, err := c.overtake(p, r)
	if err != nil {
		return err
	}
	if len(arrived) == int(p.Size) {
		r.frame = &frameBuffer{bytes: arrived, class: -1}
		return nil
	}
	c.noteWait(r.budget, "queued.max.request.bytes")
	if err := r.budget.reserved.Acquire(c.reading, cost); err != nil {
		return err
	}
	r.charge.release()
	r.charge = charge{r.budget.reserved, cost}
	r.frame = newFrameBuffer(p)
	n := copy(r.frame.bytes, arrived)
	return c.fill(r.frame.bytes[n:])
}

// overtake returns the part of a frame that arrives within overtakeTime, as far as r's pool has room for it.
func (c *conn) overtake(p wire.Prefix, r *received) ([]byte, error) {
	if p.Cost() > r.budget.size/overtakeDivisor {
		return nil, nil
	}
	if err := c.readBy(overtakeTime); err != nil {
		return nil, err
	}
	var arrived []byte
	for len(arrived) < int(p.Size) {
		size := min(max(2*len(arrived), overtakeFirstBytes), int(p.Size))
		hasRoom := r.charge.raiseTo(wire.Prefix{Key: p.Key, Size: int32(size)}.Cost())
		if !hasRoom {
			break
		}
		grown := make([]byte, size)
		have := copy(grown, arrived)
		n, err := io.ReadFull(c.in, grown[have:])
		arrived = grown[:have+n]
		if errors.Is(err, os.ErrDeadlineExceeded) {
			break
		}
		if err != nil {
			return nil, err
		}
	}
	return arrived, nil
}

// noteWait counts and logs a request that has to wait for a limit.
func (c *conn) noteWait(b *budget, limit string) {
	c.server.stats.MemoryWaits.Add(1)
	if b.warning.due() {
		c.server.opts.Logger.Warn("requests are waiting for memory", "class", b.class, "limit", limit,
			"listener", c.name, "remote", c.nc.RemoteAddr())
	}
}

// releaseMemory may be called more than once.
func (r *received) releaseMemory() {
	if r.frame != nil {
		r.frame.free()
		r.frame = nil
	}
	if r.req != nil {
		r.req.Body = nil
	}
	r.charge.release()
}

// respond writes a response. As in Kafka, the client may leave it unread until the connection counts as idle.
// If responses have used up their memory, it goes through a small buffer. One that is itself large in memory
// then stays charged to its request, and the client has to keep reading.
func (c *conn) respond(r *received, resp *wire.Response) error {
	s := c.server
	var inMemory int64
	for _, p := range resp.Pieces() {
		inMemory += int64(len(p.Mem))
	}
	held := charge{pool: s.responses}
	defer held.release()
	const buffers = 2 * copyBufferSize // before and after encryption
	isLarge := resp.Size() > unchargedBytes
	hasRoom := isLarge && held.raiseTo(inMemory+buffers)
	if isLarge && !hasRoom {
		s.stats.ResponsesLimited.Add(1)
		if s.responseWarning.due() {
			s.opts.Logger.Warn("unread responses have used up their memory; sending through small buffers",
				"limit", "half of queued.max.request.bytes")
		}
	}
	timeout := s.opts.StallTimeout
	if hasRoom || inMemory <= unchargedBytes {
		r.releaseMemory()
		if !c.isDraining() {
			timeout = max(timeout, s.opts.IdleTimeout)
		}
	}
	c.out.limit(timeout, !hasRoom)
	return c.out.write(resp)
}
