package handover

import (
	"context"
	"sync"
	"sync/atomic"

	"tidemark/internal/broker/clients"
	"tidemark/internal/core/types"
)

// refreshMs is how long fetches with a leader epoch are rejected. A client that still sends one
// then ignores metadata without epochs.
const refreshMs = 2000

// readers tracks which consumers have forgotten their epochs, in one handover on one node.
type readers struct {
	reconnected atomic.Bool

	mu    sync.Mutex // guards the following
	conns map[*clients.Connection]map[types.TopicPartition]*reader
	// markers holds the high watermark below which a partition's marker cannot be.
	markers map[types.TopicPartition]types.Offset
	// withheld has those of the partitions that get none after all.
	withheld map[types.TopicPartition]bool
	// members are the connections that send the heartbeats of groups which move.
	members sync.Map
}

// reader is one connection's use of one partition.
type reader struct {
	firstAt, lastAt types.Millis
	// served is the first offset from which it was served without epochs, or -1.
	served   types.Offset
	prepared bool
	// stuck is set if no marker can prepare it.
	stuck bool
	// keepsEpoch is set if its last fetch still had a leader epoch, although it has had time to request metadata.
	keepsEpoch bool
	// at is the position of that fetch.
	at types.Offset
}

func newReaders() *readers {
	return &readers{
		conns: map[*clients.Connection]map[types.TopicPartition]*reader{}, markers: map[types.TopicPartition]types.Offset{},
		withheld: map[types.TopicPartition]bool{},
	}
}

// add tracks a connection until ctx ends.
func (r *readers) add(ctx context.Context, c *clients.Connection) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.conns[c] != nil {
		return
	}
	r.conns[c] = map[types.TopicPartition]*reader{}
	context.AfterFunc(ctx, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.conns, c)
	})
}

// observe records a fetch and reports whether to serve it. A consumer is prepared once it sends no epoch, and its
// position has passed an offset that was served without one. None is if Kafka's offsets are lower.
func (r *readers) observe(c *clients.Connection, tp types.TopicPartition, at position, lowered bool, now types.Millis) (serve bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.conns[c] == nil {
		return false
	}
	e := r.conns[c][tp]
	if e == nil {
		e = &reader{firstAt: now, served: types.NoOffset, stuck: lowered}
		r.conns[c][tp] = e
	}
	if e.lastAt = now; at.hasEpoch && now-e.firstAt < refreshMs {
		return false
	}
	if e.served < 0 || at.offset < e.served {
		e.served = at.offset
	}
	marker, marked := r.markers[tp]
	hasAdvanced := at.offset > e.served || marked && !r.withheld[tp] && at.offset > marker
	e.at = at.offset
	e.keepsEpoch = at.hasEpoch
	e.prepared = !e.stuck && !e.keepsEpoch && (at.isUnvalidated || hasAdvanced)
	return true
}

// claimMarker reports whether the caller must append a marker for a consumer at the high watermark.
func (r *readers) claimMarker(c *clients.Connection, tp types.TopicPartition, high types.Offset) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, marked := r.markers[tp]
	if e := r.conns[c][tp]; marked || e == nil || e.prepared || e.stuck || e.keepsEpoch {
		return false
	}
	r.markers[tp] = high
	return true
}

func (r *readers) dropMarker(tp types.TopicPartition) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.markers, tp)
}

func (r *readers) withholdMarker(tp types.TopicPartition) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.withheld[tp] = true
}

// readerState sums up a connection's partitions for which it is not prepared.
type readerState struct {
	// pendingAt is the time of its latest fetch of one for which the handover waits, or 0.
	pendingAt types.Millis
	// hasFailed is set if waiting would not help with another.
	hasFailed bool
}

// stateOf reports false if a connection has not fetched during the handover.
func (r *readers) stateOf(c *clients.Connection) (state readerState, seen bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for tp, e := range r.conns[c] {
		hasNothingToRead := r.withheld[tp] && e.served != types.NoOffset && e.at >= r.markers[tp]
		switch {
		case e.prepared:
		case !e.stuck && (e.keepsEpoch || hasNothingToRead):
			state.hasFailed = true
		default:
			state.pendingAt = max(state.pendingAt, e.lastAt)
		}
	}
	return state, r.conns[c] != nil
}
