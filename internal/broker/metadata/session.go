package metadata

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/broker/ids"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/replica"
	"tidemark/internal/core/types"
	"tidemark/internal/metastore"
	"tidemark/internal/telemetry"
)

// Options are the dependencies of a Session.
type Options struct {
	Store     metastore.Store // closed by the caller
	ClusterID string
	Self      Identity
	// TTL is the duration of the registration's lease.
	TTL time.Duration
	// Describe returns the record for a new registration; the session sets its ID, Incarnation and Draining.
	// previous is the last registration of this process, or 0 before the first.
	Describe func(previous types.BrokerEpoch) meta.BrokerRecord
	// StandsDown, unless nil, reports whether the node should not renew its lease, or not register again after losing it.
	StandsDown func(registered bool) bool
	// Failed is called if the store is closed or rolled back while it is watched.
	Failed  func(error)
	IDs     ids.Source
	Logger  *slog.Logger
	Metrics *telemetry.Metrics
	// Context carries the node's clock and ends when the node closes. Work counts the session's goroutines.
	Context context.Context
	Work    *sync.WaitGroup
	// NoLeaseFence makes the lease appear never to lapse, for the simulator.
	NoLeaseFence bool
}

// Session is one node's view of the metadata and its registration. It is safe for concurrent use.
type Session struct {
	o          Options
	view       *viewer
	lease      *registration
	isr        *isrWriter
	registered atomic.Bool // Register has succeeded
}

// Open reads the cluster's metadata. Call Watch before anything that commits or waits.
func Open(ctx context.Context, o Options) (*Session, error) {
	view, _, err := newViewer(ctx, o.Store, o.ClusterID, o.Logger)
	if err != nil {
		return nil, err
	}
	for f := range view.current().Faults() {
		o.Logger.Error("metadata can't be read", "err", f)
	}
	view.broken = o.Failed
	view.self = o.Self.NodeID
	s := &Session{o: o, view: view, lease: newRegistration(o.Context)}
	s.lease.endless = o.NoLeaseFence
	s.isr = newISRWriter(s)
	return s, nil
}

// Watch starts following the store. For each change, before runs before the new image is
// published and after runs once it is, both on the watch's goroutine. Either may be nil.
func (s *Session) Watch(before, after func(old, image *meta.Image, d meta.Delta)) {
	s.view.before, s.view.after = before, after
	clock.Go(s.o.Context, s.o.Work, func() { s.view.run(s.o.Context) })
}

// Image returns the newest image.
func (s *Session) Image() *meta.Image { return s.view.current() }

// Await waits until the image has reached a revision and the callbacks of Watch have run.
func (s *Session) Await(ctx context.Context, rev meta.Revision) error { return s.view.await(ctx, rev) }

// Self returns the identity of this process.
func (s *Session) Self() Identity { return s.o.Self }

// BrokerEpoch returns this process's registration in the newest image, if it has one.
func (s *Session) BrokerEpoch() (types.BrokerEpoch, bool) { return s.o.Self.epoch(s.Image()) }

// FreshImage waits until the image knows all that was written before the call (R9).
func (s *Session) FreshImage(ctx context.Context) (*meta.Image, error) {
	_, now, err := s.o.Store.Get(ctx, s.Image().Keys().Cluster())
	if err == nil {
		err = s.view.await(ctx, now)
	}
	if err != nil {
		return nil, err
	}
	return s.Image(), nil
}

// PeerView is what the metadata says of a follower's broker (R15).
func (s *Session) PeerView(id types.BrokerID) replica.BrokerView {
	e, ok := s.Image().Broker(id)
	if !ok {
		return replica.BrokerView{Barred: true, Epoch: types.NoBrokerEpoch}
	}
	return replica.BrokerView{Barred: e.Record.Draining, Epoch: types.BrokerEpoch(e.CreateRevision)}
}
