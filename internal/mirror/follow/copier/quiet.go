package copier

import (
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/types"
)

// Kafka reads every partition of a session for each fetch, so one busy partition would keep it
// reading all the others. A busy session therefore offers its quiet partitions to a session of
// their own, which takes them between two fetches. The next record brings a partition back.
const (
	// quietAfter is how long a partition must have been unchanged.
	quietAfter types.Millis = 30_000
	// A session looks for such partitions every sweepEvery, if it has had busyFetches since.
	sweepEvery  = 5 * time.Second
	busyFetches = 20
	// quietFrom partitions start the extra session, and quietBatch more are worth adding to it.
	quietFrom  = 500
	quietBatch = 50
	// A quiet session that has not responded for provenFor gets one partition every probeEvery,
	// because the source may reject another connection.
	provenFor  types.Millis = 10_000
	probeEvery              = 5 * time.Minute
)

// sweeper belongs to a fetcher's loop.
type sweeper struct {
	at      time.Time
	fetches int
	probed  time.Time
}

// offerQuiet is called before each fetch.
func (f *fetcher) offerQuiet() {
	if f.sweeper.fetches++; f.key.lane >= quietLane || clock.Since(f.link.Ctx, f.sweeper.at) < sweepEvery {
		return
	}
	busy, started, least := f.sweeper.fetches >= busyFetches, f.lanes.quiet.Load(), quietFrom
	f.sweeper.at, f.sweeper.fetches = clock.Now(f.link.Ctx), 0
	if started {
		least = quietBatch
	}
	if !busy && !started || len(f.wants) < least || !f.lanes.allowsQuiet() {
		return
	}
	var list []*want
	now := f.link.Node.Now()
	for _, w := range f.wants {
		if w.c.resting.Load() && !w.leader.isTidemark && now-types.Millis(w.c.joined.Load()) >= quietAfter {
			list = append(list, w)
		}
	}
	if len(list) < least {
		return
	}
	quiet := f.set.fetcher(fetcherKey{f.key.broker, quietLane})
	if quiet == nil {
		return // the mirror is closing
	}
	switch {
	case now-types.Millis(quiet.seenAt.Load()) <= provenFor:
		f.lanes.quiet.Store(true)
	case clock.Since(f.link.Ctx, f.sweeper.probed) < probeEvery:
		return
	default:
		list, f.sweeper.probed = list[:1], f.sweeper.at
	}
	for _, w := range list {
		quiet.put(&want{c: w.c, seq: w.seq, fetch: w.fetch, leader: w.leader, agreed: w.agreed, offeredBy: f}) // if it has ended, the next sweep starts another
	}
}

// takeOffer moves a partition to f, unless its copier has asked for something else or f has failed since the offer.
func (f *fetcher) takeOffer(w *want) bool {
	c, r := w.c, &w.c.route
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.seq != w.seq || !f.lanes.allowsQuiet() || !c.fetcher.CompareAndSwap(w.offeredBy, f) {
		return false
	}
	r.quietAt = w.fetch.Request
	w.offeredBy.detach(w)
	w.offeredBy.put(&want{c: c, seq: w.seq, remove: true})
	return true
}

// staysQuiet reports whether a fetch repeats the request with which the partition was moved.
// The caller holds the route's mutex.
func (w *want) staysQuiet() bool {
	f := w.c.fetcher.Load()
	return f != nil && f.key == fetcherKey{w.leader.broker, quietLane} && !w.fetch.Peek && w.fetch.Request == w.c.route.quietAt && f.lanes.allowsQuiet()
}

// allowsQuiet reports whether the settings and the source leave a connection for quiet partitions.
func (l *lanes) allowsQuiet() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.link.Settings().FetchIdleWaitMs > 0 && l.allowed().ranges > 1 && !clock.Now(l.link.Ctx).Before(l.suspendedUntil)
}
