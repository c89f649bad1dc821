package shares

import (
	"slices"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/broker/api"
	"tidemark/internal/core/group/delivery"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/wire"
)

// recheckMs is the longest that a fetch waits without looking at its partitions. Nothing wakes
// it for a lock that another member takes meanwhile, or for a change of the ACLs.
const recheckMs types.Millis = 1000

// fetch is the acquiring part of a request.
type fetch struct {
	*call
	records, bytes int
	failed         bool
	// wakeAt is when a lock expires or a retry is due.
	wakeAt types.Millis
}

// fetch acquires records, and waits for some if there are none.
func (c *call) fetch() {
	f := fetch{call: c, failed: slices.ContainsFunc(c.results, func(r *api.SharePartitionResult) bool { return r.FetchErr != nil })}
	deadline := c.uptime() + types.Millis(c.MaxWait.Milliseconds())
	c.mu.Lock()
	defer c.mu.Unlock()
	for exchanged := false; c.isCurrent() && c.ctx.Err() == nil; {
		f.wakeAt = min(deadline, c.uptime()+recheckMs)
		f.round()
		now := c.uptime()
		mustExchange := len(c.pending) > 0 && now >= c.retryAt
		switch {
		case f.records > 0:
			return
		case mustExchange && (!exchanged || now < deadline && !f.failed):
			c.exchange(c.ctx)
			exchanged = true
			continue
		case f.failed || now >= deadline:
			return
		case len(c.pending) > 0:
			f.wakeAt = min(f.wakeAt, c.retryAt)
		}
		const draining = 1
		woken := 0
		c.unlocked(func() {
			woken, _ = clock.WaitAny(c.ctx, time.Duration(max(f.wakeAt-now, 1))*time.Millisecond, c.session.news, c.Draining)
		})
		if woken == draining {
			return
		}
	}
}

// round looks at the session's partitions until the response is full. They take turns at being first.
func (f *fetch) round() {
	parts := f.session.parts
	for i := range parts {
		full := f.records >= f.MaxRecords || f.records > 0 && f.bytes >= f.MaxBytes
		if full || !f.isCurrent() {
			return
		}
		part := parts[(f.turn+uint64(i))%uint64(len(parts))]
		if !part.fetching {
			continue
		}
		err := f.visit(part)
		switch api.CodeOf(err) {
		case wire.None:
		case wire.ErrUnknownLeaderEpoch, wire.ErrFencedLeaderEpoch, wire.ErrOffsetNotAvailable: // an election is taking effect
			f.wakeAt = min(f.wakeAt, f.uptime()+retryMs)
		default:
			f.result(part.id).FetchErr, f.failed = err, true
		}
	}
}

// visit acquires records of one partition, or takes the next step towards that.
func (f *fetch) visit(part *sessionPart) error {
	current, err := f.lookUp(part.id)
	if api.CodeOf(err) != wire.ErrTopicAuthorizationFailed { // which says nothing about other members
		part.checkClaim(current)
	}
	if err != nil {
		return err
	}
	if part.watched != current.log {
		if part.unwatch != nil {
			part.unwatch()
		}
		part.watched, part.unwatch = current.log, current.log.OnProgress(f.session.wake)
	}
	now := f.uptime()
	switch {
	case current.mirrored:
		return nil
	case part.claim == nil && now < part.retryAt:
		f.wakeAt = min(f.wakeAt, part.retryAt)
		return nil
	case part.claim == nil:
		return f.beginClaim(part.partition, current)
	case now >= part.claim.checkAt:
		f.enqueue(part.claim)
		f.wakeAt = min(f.wakeAt, now+retryMs)
		return nil
	}
	state, settings := part.claim.state, f.settings.delivery
	f.change(part.partition, settings, func() { state.Expire(now, settings) })
	if expires, locked := state.Deadline(); locked {
		f.wakeAt = min(f.wakeAt, expires)
	}
	if from, open := state.Next(settings); open {
		return f.acquire(part.claim, from)
	}
	return nil
}

func (f *fetch) beginClaim(p *partition, current led) error {
	var initial types.Offset
	var err error
	f.unlocked(func() { initial, err = current.offsetAt(f.settings.StartsAt(f.Now())) })
	if api.CodeOf(err) == wire.ErrOffsetNotAvailable {
		initial, err = types.NoOffset, nil // a group that has a start offset need not wait for the high watermark
	}
	if err == nil && p.claim == nil && f.isCurrent() {
		p.claim = &claim{partition: p, led: current, initial: initial}
		f.enqueue(p.claim)
	}
	return err
}

// acquire reads the log without the lock, and then takes the records that are still available.
func (f *fetch) acquire(c *claim, from types.Offset) error {
	wanted := f.MaxRecords - f.records
	var chunk chunk
	var err error
	f.unlocked(func() {
		chunk, err = readChunk(c.led, from, wanted, api.ReadRequest{MaxBytes: max(f.MaxBytes-f.bytes, 1), MinOne: f.bytes == 0, Committed: f.settings.ReadCommitted()})
	})
	if err != nil {
		return err
	}
	var acquired []delivery.Range
	if !c.lost && f.isCurrent() {

		settings := f.settings.delivery
		c.state.AdvanceTo(chunk.LogStart)
		request := delivery.Request{Member: f.Member, MaxRecords: wanted, Strict: f.StrictLimit, RangeSize: f.BatchSize}
		acquired = c.state.Acquire(f.uptime(), settings, request, from, chunk.batches)
		if c.isUnsaved() {
			f.enqueue(c)
		}
		if next, _ := c.state.Next(settings); len(acquired) == 0 && next != from {
			f.session.wake() // another member took the records, or they were skipped
		}
	}
	if len(acquired) == 0 {
		chunk.release()
		return nil
	}
	result := f.result(c.partition.id)
	result.Acquired, result.Release = acquired, chunk.Release
	result.Records = chunk.covering(acquired[0].First, acquired[len(acquired)-1].Last)
	for _, r := range acquired {
		f.records += int(r.Last - r.First + 1)
	}
	for _, piece := range result.Records {
		f.bytes += int(piece.Size())
	}
	return nil
}
