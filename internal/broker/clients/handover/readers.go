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
}

// reader is one connection's use of one partition.
type reader struct {
	firstAt, lastAt types.Millis
	// served is the first offset from which it was served without epochs, or -1.
	served   types.Offset
	prepared bool
	// stuck is set if no marker can prepare it.
	stuck bool
}

func newReaders() *readers {
	return &readers{conns: map[*clients.Connection]map[types.TopicPartition]*reader{}, markers: map[types.TopicPartition]types.Offset{}}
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

// observe records a fetch and reports whether to serve it. A consumer is prepared once its position
// has passed an offset that was served without an epoch. None is if Kafka's offsets are lower.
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
	e.prepared = !e.stuck && (at.isUnvalidated || at.offset > e.served || marked && at.offset > marker)
	return true
}

// claimMarker reports whether the caller must append a marker for a consumer at the high watermark.
func (r *readers) claimMarker(c *clients.Connection, tp types.TopicPartition, high types.Offset) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, marked := r.markers[tp]
	if e := r.conns[c][tp]; marked || e == nil || e.prepared || e.stuck {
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

// unpreparedAt returns the time of a connection's latest fetch of a partition for which it is not
// prepared, or 0. seen is false if it has not fetched during the handover.
func (r *readers) unpreparedAt(c *clients.Connection) (at types.Millis, seen bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, e := range r.conns[c] {
		if !e.prepared {
			at = max(at, e.lastAt)
		}
	}
	return at, r.conns[c] != nil
}
