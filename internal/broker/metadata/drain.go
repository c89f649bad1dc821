package metadata

import (
	"context"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
)

// drainPatience bounds a controlled shutdown's wait for the controller.
const drainPatience = 15 * time.Second

// Drain moves this node's leaders to other brokers before it stops. With no
// other broker registered there is nothing to wait for. What isn't moved in time is elected after the end.
func (s *Session) Drain(ctx context.Context) {
	if !s.hasPeers() {
		return
	}
	if _, ok := s.BrokerEpoch(); !ok || s.lease.over() {
		return
	}
	ctx, cancel := clock.WithTimeout(ctx, drainPatience)
	defer cancel()
	from := time.Now()
	s.lease.draining.Store(true)
	err := s.Plan(ctx, func(i *meta.Image) ([]meta.Plan, error) {
		p, err := control.Drain(i, s.Me(), s.lease.id())
		return []meta.Plan{p}, err
	})
	for err == nil && !control.Drained(s.Image(), s.o.Self.NodeID) {
		err = s.view.await(ctx, s.Image().Revision()+1)
	}
	if err != nil {
		s.o.Logger.Warn("leaders could not be moved before the shutdown", "err", err)
		return
	}
	s.o.Logger.Info("leaders moved", "took", time.Since(from).Round(time.Millisecond))
}

// hasPeers reports whether another broker is registered that isn't leaving too.
func (s *Session) hasPeers() bool {
	for other := range s.Image().Brokers() {
		if other.ID != s.o.Self.NodeID && !other.Record.Draining {
			return true
		}
	}
	return false
}
