package metadata

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/metastore"
)

// registration is this node's lease. Its own monotonic clock judges whether the
// lease may be over (R10): the store's word can come too late.
type registration struct {
	lease    atomic.Int64 // meta.LeaseID, 0: none yet
	now      func() time.Time
	endless  bool // the simulator's: over says never
	began    time.Time
	until    atomic.Int64 // nanoseconds after began, 0: no lease
	draining atomic.Bool  // a registration made anew says so too
	epoch    atomic.Int64 // this process's last registration, 0: none yet
	serves   atomic.Int64 // the registration in whose leaderships clients are answered, 0: none
}

func newRegistration(ctx context.Context) *registration {
	now := func() time.Time { return clock.Now(ctx) }
	return &registration{now: now, began: now()}
}

func (r *registration) id() meta.LeaseID { return meta.LeaseID(r.lease.Load()) }

// LeaseID is the lease of this node's present registration, 0 if there is none.
func (s *Session) LeaseID() meta.LeaseID { return s.lease.id() }

// clockMargin is the part of a lease by which this node's clock may be slower than the store's.
const clockMargin = 50

// extend notes that the lease lives for ttl from the given moment on: less a
// margin, because no two clocks run at the same rate.
func (r *registration) extend(from time.Time, ttl time.Duration) {
	r.until.Store(int64(from.Add(ttl - ttl/clockMargin).Sub(r.began)))
}

// over reports whether the lease may have ended.
func (r *registration) over() bool {
	return !r.endless && int64(r.now().Sub(r.began)) >= r.until.Load()
}

// ended reports whether a leadership of the given registration is over, or may
// be: also one of a registration before the present one, which a shard may not
// have heard of yet (R10).
func (r *registration) ended(of types.BrokerEpoch) bool {
	return r.over() || !r.endless && r.serves.Load() != int64(of)
}

const (
	// registerPatience is how long a start goes on while the metadata store is too
	// busy to say what became of a registration: others of a cluster may be starting too.
	registerPatience = 2 * time.Minute
	registerPause    = 500 * time.Millisecond
)

// Register registers a node that starts. A store that is slow or away is
// asked again: a registration that was made all the same is ended by the next. So is
// one whose lease has ended before it could be used: the process was stopped meanwhile.
func (s *Session) Register(ctx context.Context) error {
	for from := clock.Now(s.o.Context); ; {
		err := s.registerOnce(ctx)
		if err == nil {
			s.registered.Store(true)
			return nil
		}
		passes := errors.Is(err, metastore.ErrUnknownOutcome) || errors.Is(err, metastore.ErrUnavailable) || errors.Is(err, metastore.ErrLeaseNotFound)
		if !passes || clock.Since(s.o.Context, from) > registerPatience {
			return err
		}
		s.o.Logger.Warn("the node can't be registered yet", "err", err)
		if clock.Sleep(s.o.Context, registerPause) != nil || ctx.Err() != nil {
			return err
		}
	}
}

// SweepAlone deletes what creations left that stopped half-way. It does so only
// if no other broker is registered: a creation is fenced by its writer's
// registration, and this one's has just begun.
func (s *Session) SweepAlone(ctx context.Context) error {
	for other := range s.Image().Brokers() {
		if other.ID != s.o.Self.NodeID {
			return nil // the controller does it in time
		}
	}
	return s.Plan(ctx, func(i *meta.Image) ([]meta.Plan, error) {
		return control.SweepOrphans(i, func(types.TopicID) bool { return true }, s.Me(), s.Limits()), nil
	})
}

func (s *Session) registerOnce(ctx context.Context) error {
	ttl := s.o.TTL
	from := clock.Now(s.o.Context)
	id, err := s.o.Store.Grant(ctx, ttl)
	if err != nil {
		return err
	}
	incarnation := s.o.Self.Process + "-" + s.o.IDs.Fresh()
	record := s.o.Describe(types.BrokerEpoch(s.lease.epoch.Load()))
	record.ID, record.Incarnation, record.Draining = s.o.Self.NodeID, incarnation, s.lease.draining.Load()
	err = s.Plan(ctx, func(i *meta.Image) ([]meta.Plan, error) { return control.RegisterBroker(i, record, id) })
	if err != nil {
		// The lease before is still the one that is kept alive: it has ended, and
		// the next try follows from that.
		return err
	}
	s.lease.lease.Store(int64(id))
	if e, ok := s.BrokerEpoch(); ok {
		s.lease.epoch.Store(int64(e))
		s.lease.serves.Store(int64(e))
	}
	s.lease.extend(from, ttl)
	return nil
}

// KeepLease renews the lease until the broker closes, and registers again when it was lost. A stalled node does neither.
func (s *Session) KeepLease() {
	ttl := s.o.TTL
	for last := clock.Now(s.o.Context); ; {
		if clock.Sleep(s.o.Context, max(ttl/4-clock.Since(s.o.Context, last), 0)) != nil {
			return
		}
		from := clock.Now(s.o.Context)
		last = from
		if s.standsDown() {
			continue
		}
		ctx, cancel := clock.WithTimeout(s.o.Context, ttl/2)
		left, err := s.o.Store.KeepAlive(ctx, s.lease.id())
		if err == nil {
			s.lease.extend(from, left)
		} else if errors.Is(err, metastore.ErrLeaseNotFound) {
			s.lease.serves.Store(0)
			if !s.standsDown() {
				s.o.Logger.Warn("the registration has expired; registering again")
				err = s.registerOnce(s.o.Context)
			}
		}
		cancel()
		if err != nil && s.o.Context.Err() == nil {
			s.o.Logger.Warn("the registration can't be renewed", "err", err)
		}
	}
}

func (s *Session) standsDown() bool {
	return s.o.StandsDown != nil && s.o.StandsDown(s.lease.serves.Load() != 0)
}

// Unregister ends the registration of a broker that closes.
func (s *Session) Unregister(ctx context.Context) error {
	if s.lease.id() == 0 {
		return nil
	}
	s.lease.until.Store(0)
	s.lease.serves.Store(0)
	err := s.o.Store.Revoke(ctx, s.lease.id())
	switch {
	case errors.Is(err, metastore.ErrLeaseNotFound):
		return nil
	case errors.Is(err, metastore.ErrUnknownOutcome) || errors.Is(err, metastore.ErrUnavailable):
		// No quorum: the lease ends by itself, and nothing is lost by waiting for it.
		s.o.Logger.Warn("cannot unregister the node; its registration will expire", "err", err)
		return nil
	}
	return err
}

// HasRegistered reports whether Register has succeeded. The lease may have lapsed since.
func (s *Session) HasRegistered() bool { return s.registered.Load() }

// Lapsed reports whether the lease may have ended, by this node's own clock.
func (s *Session) Lapsed() bool { return s.lease.over() }

// Expired reports whether a registration has certainly ended.
func (s *Session) Expired(of types.BrokerEpoch) bool { return s.lease.serves.Load() != int64(of) }

// Ended reports whether the leaderships of a registration may have ended.
func (s *Session) Ended(of types.BrokerEpoch) bool {
	if s.o.Self.KeepsEpoch {
		return s.lease.over()
	}
	return s.lease.ended(of)
}
