package route

import (
	"context"
	"errors"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/eventlog"
	"tidemark/internal/mirror/status"
)

// storeRetry is the pause between attempts to write to the metadata store.
const storeRetry = time.Second

// run is one execution of the hook. A newer request cancels it.
type run struct {
	sequence int64
	cancel   context.CancelFunc
	done     chan struct{} // closed once the outcome is recorded, or no longer matters
}

// Notice acts on a mirror's record after a change to it or to the set of brokers. It does not block.
func (s *Service) Notice(mirror string) {
	if s.Enabled() && s.Ctx.Err() == nil {
		s.reconcile(mirror)
	}
}

// reconcile starts what the record asks of this node, and returns the run in progress, if any.
func (s *Service) reconcile(mirror string) *run {
	s.mu.Lock()
	defer s.mu.Unlock()
	image := s.Node.Image() // under the lock, so that it shows the outcome of every run that has ended
	e, ok := image.Mirror(mirror)
	if !ok || e.Record.Route == nil {
		return nil
	}
	r := *e.Record.Route
	if old := s.runs[mirror]; old != nil && old.sequence != r.Sequence {
		old.cancel()
		delete(s.runs, mirror)
	}
	switch {
	case s.isAbandonedLocked(image, e.Record):
		if !s.recovering[mirror] && !AwaitsUnfencing(e.Record) {
			s.recovering[mirror] = true
			s.Start(func() { s.takeOver(mirror) })
		}
	case r.State == meta.RoutePending && s.isMine(&r) && s.runs[mirror] == nil:
		ctx, cancel := context.WithCancel(s.Ctx)
		next := &run{sequence: r.Sequence, cancel: cancel, done: make(chan struct{})}
		s.runs[mirror] = next
		s.Start(func() { s.execute(ctx, mirror, r, next) })
	}
	return s.runs[mirror]
}

// await returns the outcome of a request that this node has recorded.
func (s *Service) await(ctx context.Context, mirror string, asked meta.Route) (*meta.Route, error) {
	if running := s.reconcile(mirror); running != nil && running.sequence == asked.Sequence {
		// The hook, the confirmation and a cut after it have their own timeouts. This one covers a metadata store that
		// stops responding.
		limit := 3*time.Duration(s.Config.TimeoutMs)*time.Millisecond + probeTimeout + 10*storeRetry
		if _, err := clock.Wait(ctx, limit, running.done); err != nil {
			return nil, err
		}
	}
	if e, ok := s.Node.Image().Mirror(mirror); ok && e.Record.Route != nil && e.Record.Route.Sequence == asked.Sequence {
		return e.Record.Route, nil
	}
	asked.State, asked.Error = meta.RouteFailed, "a newer request replaced this one"
	return &asked, nil
}

func (s *Service) execute(ctx context.Context, mirror string, r meta.Route, self *run) {
	defer func() {
		s.mu.Lock()
		if s.runs[mirror] == self {
			delete(s.runs, mirror)
		}
		s.mu.Unlock()
		self.cancel()
		close(self.done)
	}()
	_, err := runHook(ctx, s.Config, r.Target, mirror, r.Sequence)
	var doubt error
	if err == nil {
		doubt, err = s.confirm(ctx, mirror, r)
	}
	if ctx.Err() != nil {
		return
	}
	if doubt != nil {
		r.Error = doubt.Error()
	}
	kind := eventlog.RouteChanged
	if r.State = meta.RouteDone; err != nil {
		kind, r.State, r.Error = eventlog.RouteFailed, meta.RouteFailed, err.Error()
	}
	s.Emit(status.Event{At: s.Node.Now(), Mirror: mirror, Kind: kind, Partition: -1, From: types.NoOffset, To: types.NoOffset, Message: status.RouteOf(mirror, &r).Message})
	s.persist(ctx, mirror, func(rec *meta.MirrorRecord) error {
		if rec.Route == nil || rec.Route.Sequence != r.Sequence {
			return errUnchanged
		}
		rec.Route = &r
		return nil
	})
}

// AwaitsUnfencing reports whether a cut has to outlast its failed switchover, because Kafka may still have the fence.
// Disconnected producers retry, whereas the fence would fail their sends.
func AwaitsUnfencing(rec *meta.MirrorRecord) bool {
	isCut := rec.Route != nil && rec.Route.Target == meta.RouteCut
	return isCut && rec.Want != meta.WantStopped && rec.SourceFence != nil && !rec.SourceFence.Kept
}

// takeOver finishes what an operation has left. Its request gets the very next sequence number
// rather than the time, so the hook rejects it if an operator has moved the addresses meanwhile.
func (s *Service) takeOver(mirror string) {
	s.persist(s.Ctx, mirror, func(rec *meta.MirrorRecord) error {
		image, left := s.Node.Image(), rec.Route
		if !s.isAbandoned(image, rec) || AwaitsUnfencing(rec) {
			return errUnchanged
		}
		target := left.Target
		if target == meta.RouteCut {
			target = primary(image, rec)
		}
		s.assign(rec, target)
		rec.Route.Sequence = left.Sequence + 1
		return nil
	})
	s.mu.Lock()
	delete(s.recovering, mirror)
	s.mu.Unlock()
	s.Notice(mirror)
}

// persist repeats an update until it is committed or has become pointless.
func (s *Service) persist(ctx context.Context, mirror string, change func(*meta.MirrorRecord) error) {
	for {
		err := s.Update(ctx, mirror, change)
		if err == nil || errors.Is(err, errUnchanged) || errors.Is(err, status.ErrUnknownMirror) || clock.Sleep(ctx, storeRetry) != nil {
			return
		}
	}
}

func (s *Service) isMine(r *meta.Route) bool {
	me := s.Node.Me()
	return r.Broker == me.ID && r.BrokerEpoch == me.Epoch
}

// isAbandoned reports whether a request or a cut is left that nobody will complete.
func (s *Service) isAbandoned(image *meta.Image, rec *meta.MirrorRecord) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.isAbandonedLocked(image, rec)
}

func (s *Service) isAbandonedLocked(image *meta.Image, rec *meta.MirrorRecord) bool {
	r := rec.Route
	if r == nil {
		return false
	}
	epoch, registered := image.BrokerEpoch(r.Broker)
	gone := !registered || epoch != r.BrokerEpoch
	if r.Target != meta.RouteCut {
		return gone && r.State == meta.RoutePending
	}
	// A return outlives its node: the next controller continues it.
	return !isCuttingOver(rec.Return) && (gone || s.isMine(r) && s.reserved[rec.Name] == 0)
}
