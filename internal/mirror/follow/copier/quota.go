package copier

import (
	"math"
	"slices"
	"time"

	"tidemark/internal/base/clock"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/protocol/source"
)

// throttledPollEvery is how often a throttled fetcher asks for its partitions' offsets.
const throttledPollEvery = time.Second

// sourceQuota is what a fetcher has learned about the source's quota. The zero value knows of none.
type sourceQuota struct {
	maxBytes int32 // limit of the next fetch; 0 for none
	polledAt time.Time
	served   bool // records arrived since the last withheld response
}

// relax doubles the limit after a response with records got through.
func (q *sourceQuota) relax() { q.maxBytes, q.served = min(q.maxBytes, math.MaxInt32/2)*2, true }

// pause is how long to wait after a withheld response. All nodes share the quota, and small
// fetches would use it up as it accrues, starving a fetcher whose next batch is large. So those
// that were served leave the rest of the second to those that were not. Kafka averages over
// several seconds, so no throughput is lost.
func (q *sourceQuota) pause(now time.Time, throttle time.Duration) time.Duration {
	if !q.served {
		return throttle
	}
	q.served = false
	return now.Add(throttle).Truncate(time.Second).Add(time.Second).Sub(now)
}

// withheld waits out a throttle. Meanwhile ListOffsets, which a byte-rate quota
// does not affect, keeps the partitions' lag true.
func (f *fetcher) withheld(throttle time.Duration) {
	ctx := f.link.Ctx
	f.quota.maxBytes = source.ShrinkFetch(f.limits().MaxBytes)
	throttle = f.quota.pause(clock.Now(ctx), throttle)
	for began := clock.Now(ctx); ; f.apply() {
		if clock.Since(ctx, f.quota.polledAt) >= throttledPollEvery {
			f.quota.polledAt = clock.Now(ctx)
			for chunk := range slices.Chunk(host.InOrder(f.wants, host.Itself), host.PartitionsPerListOffsets) {
				f.pollRanges(chunk)
			}
		}
		left := throttle - clock.Since(ctx, began)
		if left <= 0 || !host.Sleep(ctx, min(left, throttledPollEvery)) {
			return
		}
	}
}

// pollRanges reports the source's log start and end to each partition. One that
// gets an error ends its session, as it would have on a fetch error.
func (f *fetcher) pollRanges(partitions []types.TopicPartition) {
	queries := make([]source.OffsetQuery, len(partitions))
	for i, tp := range partitions {
		queries[i] = source.OffsetQuery{TopicPartition: tp, CurrentEpoch: f.wants[tp].fetch.Request.LeaderEpoch}
	}
	starts, ends, err := host.ListRanges(f.link.Ctx, f.link.Client, f.key.broker, queries)
	for _, tp := range partitions {
		w := f.wants[tp]
		switch code := host.FirstCode(starts[tp], ends[tp]); {
		case err != nil:
			f.markAnswered(w)
			w.c.Send(failure(w.fetch.Ticket, err))
		case code != 0:
			f.markAnswered(w)
			w.c.Send(w.c.rejected(w.fetch.Ticket, code))
		case w.reporting.CompareAndSwap(false, true): // at most one report waits for a stalled shard
			f.link.Spawn(func() {
				defer w.reporting.Store(false)
				w.c.step(core.Throttled{Ticket: w.fetch.Ticket, LogStart: starts[tp].Offset, LogEnd: ends[tp].Offset}, nil)
			})
		}
	}
}
