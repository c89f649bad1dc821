package mirror

import (
	"context"

	"tidemark/internal/broker/mirror/readiness"
	"tidemark/internal/clock"
	"tidemark/internal/core/verdict"
	"tidemark/internal/telemetry"
)

// Check reports whether applications would work here if the source died now. It first
// asks the source again, so that the result covers what the caller just did there.
func (m *Mirrors) Check(ctx context.Context, name string) (verdict.Check, error) {
	if r := m.run(name); r != nil && r.link.IsRunning() {
		r.evidence.Resync(ctx)
	}
	began := clock.Now(ctx)
	st, err := m.StatusEverywhere(ctx, name)
	for err == nil && readiness.IsTransient(&st) && clock.Since(ctx, began) < readiness.TransientWait {
		if err := clock.Sleep(ctx, readiness.TransientPoll); err != nil {
			return verdict.Check{}, err
		}
		st, err = m.StatusEverywhere(ctx, name)
	}
	if err != nil {
		return verdict.Check{}, err
	}
	check := verdict.Check{Mirror: name, Verdict: *st.Verdict, Items: st.Readiness}
	if link := m.linkOf(name); link != nil {
		check.Items = append(check.Items, routeChecker{m.routes, m.peers}.notes(ctx, link)...)
	}
	check.Items = append(check.Items, m.restores.Notes(ctx, name)...)
	check.Ready = len(check.Failures()) == 0
	return check, nil
}

// Readiness returns what the metrics report of each mirror's verdict and check.
func Readiness(m *Mirrors) func() []telemetry.ReadinessStat {
	return func() (stats []telemetry.ReadinessStat) {
		for e := range m.env.Node.Image().Mirrors() {
			st, err := m.StatusEverywhere(m.env.Ctx, e.ID)
			if err != nil {
				continue // deleted meanwhile
			}
			stat := telemetry.ReadinessStat{Mirror: e.ID, Verdict: string(st.Verdict.State), Items: map[string]int{},
				Situation: st.Situation.State, OnlyAtSource: st.Situation.OnlyAtSource, ReturnStartedAt: st.Situation.ReturnStartedAt}
			for _, n := range st.Readiness {
				stat.Items[string(n.Area)] = max(stat.Items[string(n.Area)], n.Level.Severity())
			}
			stats = append(stats, stat)
		}
		return stats
	}
}
