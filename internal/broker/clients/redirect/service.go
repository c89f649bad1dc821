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
}

// Service is one node's part. It starts no goroutine.
type Service struct {
	Deps
	held     atomic.Int64 // bytes
	draining atomic.Bool
	latest   atomic.Pointer[role]

	mu          sync.Mutex
	misdirected map[*wire.Conn]types.Millis // when each began to reach the wrong node; guarded by mu
}

// New returns a service.
func New(d Deps) *Service { return &Service{Deps: d, misdirected: map[*wire.Conn]types.Millis{}} }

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

// HoldWrite is called when a partition has rejected a write as read-only. During an operation it
// waits until the partition is writable and calls retry, which reports whether it got another
// result. It returns true if the client is to send the write again instead of getting that result.
func (s *Service) HoldWrite(ctx context.Context, id meta.PartitionID, size int, retry func() bool) (later bool) {
	state := func() (writable, paused bool) {
		image := s.Image()
		rec, _ := image.Partition(id.Topic, id.Number)
		return rec != nil && rec.Writable, rec != nil && isPaused(image, id.Topic, rec, s.Now())
	}
	// A partition learns of a fence before the image shows it, so a writable one waits as well.
	if writable, paused := state(); !writable && !paused {
		return false
	}
	defer s.Waiting(id)()
	accepted := false
	s.hold(ctx, size, func() bool {
		writable, paused := state()
		accepted = writable && retry()
		return accepted || !writable && !paused
	})
	return !accepted
}
