// Package redirect keeps applications running while the primary changes. It makes writes wait
// during a short fence or a promotion, sends the clients of a former primary to the new one, and
// closes connections that lead to the wrong node. See docs/routing.md.
//
// All its decisions follow from the metadata, so every node acts alike and a restart loses nothing.
package redirect

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/broker/api"
	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/wire"
)

// Deps is what the service needs of its node.
type Deps struct {
	Config config.Route
	Image  func() *meta.Image
	Now    func() types.Millis
	// HoldBytes bounds the size of all requests that wait.
	HoldBytes int64
	// Waiting reports that a write waits for a partition, until done is called.
	Waiting func(id meta.PartitionID) (done func())
	// PassClientEpoch commits the plan of control.PassClientEpoch.
	PassClientEpoch func(ctx context.Context, id meta.PartitionID, known types.LeaderEpoch)
}

// Service is one node's part. It starts no goroutine.
type Service struct {
	Deps
	held     atomic.Int64 // bytes
	draining atomic.Bool
	latest   atomic.Pointer[role]
	// newestCovered is the highest number of a connection whose client may have been sent on.
	newestCovered atomic.Uint64

	mu          sync.Mutex
	misdirected map[*wire.Conn]misdirections  // guarded by mu
	stopped     map[*wire.Conn]*stoppedClient // guarded by mu
}

// New returns a service.
func New(d Deps) *Service {
	return &Service{Deps: d, misdirected: map[*wire.Conn]misdirections{}, stopped: map[*wire.Conn]*stoppedClient{}}
}

const (
	// holdLimit is below every client's default request timeout.
	holdLimit = 5 * time.Second
	holdPoll  = 20 * time.Millisecond
)

// hold makes a request of that size wait, and reports whether done became true in time.
func (s *Service) hold(ctx context.Context, size int, done func() bool) bool {
	defer s.held.Add(-int64(size))
	if s.held.Add(int64(size)) > s.HoldBytes {
		return false // the operation's own requests need memory too
	}
	for began := clock.Now(ctx); clock.Since(ctx, began) < holdLimit && !s.draining.Load(); {
		if clock.Sleep(ctx, holdPoll) != nil {
			return false
		}
		if done() {
			return true
		}
	}
	return false
}

// HoldWrite makes a write wait during an operation, and retries it if its partition becomes writable. It returns no
// rejection if the client is to get the write's own result.
func (s *Service) HoldWrite(ctx context.Context, w api.HeldWrite) api.Rejection {
	id := w.Partition
	state := func() (writable, paused, fenced bool) {
		image := s.Image()
		rec, _ := image.Partition(id.Topic, id.Number)
		if rec == nil {
			return false, false, false
		}
		return rec.Writable, isPaused(image, id.Topic, rec, s.Now()), rec.Fence != nil
	}
	// A partition learns of a fence before the image shows it, so a writable one waits as well.
	if writable, paused, _ := state(); !writable && !paused && !s.sendsAway(w.Request) {
		return api.Rejection{}
	}
	defer s.Waiting(id)()
	size := len(w.Batch)
	if w.Batch == nil {
		size = len(w.Request.Body)
	}
	accepted := false
	s.hold(ctx, size, func() bool {
		writable, paused, fenced := state()
		if writable {
			accepted = w.Retry()
			return accepted
		}
		return !paused || s.sendsAway(w.Request) || fenced && s.isUrgent(w)
	})
	if accepted {
		return api.Rejection{}
	}
	return s.rejection(w.Request, w.Batch)
}

// isUrgent reports whether the client must have the response to a fenced write before a load balancer closes its
// connection. It would otherwise repeat an appended batch, or keep its sequence numbers.
func (s *Service) isUrgent(w api.HeldWrite) bool {
	_, leaving := s.role()
	return w.DelaysAck || leaving && s.rejection(w.Request, w.Batch) == restartLibrdkafka
}

// sendsAway reports whether another cluster has become the primary of a request's client.
func (s *Service) sendsAway(req *wire.Request) bool {
	if !s.covers(req.Listener) || !isApplication(req) {
		return false
	}
	former, _ := s.role()
	return former
}
