package route

import (
	"context"

	"tidemark/internal/core/meta"
)

// CutsAtFailover reports whether a failover of the whole mirror cuts the addresses.
func (s *Service) CutsAtFailover(rec *meta.MirrorRecord) bool {
	return s.Enabled() && obstacle(s.Node.Image(), rec, nil) == ""
}

// CutWith adds a cut to the update that decides a failover, unless CutForFailover has made one. The hook then runs in
// the background.
func (s *Service) CutWith(rec *meta.MirrorRecord) {
	if s.CutsAtFailover(rec) && !s.isCutHere(rec.Route) {
		s.assign(rec, meta.RouteCut)
	}
}

func (s *Service) isCutHere(r *meta.Route) bool {
	return r != nil && r.Target == meta.RouteCut && r.State != meta.RouteFailed && s.isMine(r)
}

// CutForFailover cuts the addresses before a failover is decided, and reports whether the hook has succeeded by the
// time that ctx ends. The caller has reserved the mirror, so the addresses go back if no failover follows.
func (s *Service) CutForFailover(ctx context.Context, mirror string) bool {
	r, err := s.request(ctx, mirror, func(rec *meta.MirrorRecord) error {
		if rec.Want == meta.WantStopped || !s.CutsAtFailover(rec) {
			return errUnchanged
		}
		s.assign(rec, meta.RouteCut)
		return nil
	})
	return err == nil && r != nil && r.State == meta.RouteDone
}
