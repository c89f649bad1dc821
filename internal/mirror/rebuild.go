package mirror

import (
	"context"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/report/situation"
	"tidemark/internal/mirror/status"
)

// Rebuild makes this cluster a copy of a lost one, and says how its clients get here.
func (m *Mirrors) Rebuild(ctx context.Context, request status.RebuildRequest) (status.Rebuild, error) {
	r, err := m.restores.Rebuild(ctx, request)
	if err != nil || !r.Done || len(r.Topics) == 0 || m.env.Config.Archive.ReadOnly {
		return r, err
	}
	var unrouted []string
	for e := range m.env.Node.Image().Mirrors() {
		if m.awaitsRoute(e.Record) {
			unrouted = append(unrouted, e.ID)
		}
	}
	r.Findings = append(r.Findings, situation.RebuildSteps(unrouted)...)
	return r, nil
}

// awaitsRoute reports whether the hook has yet to move a rebuilt mirror's addresses here. A rebuild never
// does that by itself, and a rehearsal must not take the clients of a cluster that still runs.
func (m *Mirrors) awaitsRoute(rec *meta.MirrorRecord) bool {
	moved := rec.Route != nil && rec.Route.Target == meta.RouteStandby && rec.Route.State == meta.RouteDone
	return m.routes.Enabled() && rec.Want == meta.WantStopped && !moved && !m.env.Config.Archive.ReadOnly
}
