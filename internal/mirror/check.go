package mirror

import (
	"context"
	"slices"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/eventlog"
	"tidemark/internal/mirror/follow/metasync"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/report/readiness"
	"tidemark/internal/mirror/report/situation"
	"tidemark/internal/mirror/status"
	"tidemark/internal/telemetry"
)

// Check reports whether applications would work here if the source died now. It first
// has every node repeat its syncs and probes, so that the result covers what the caller just did.
func (m *Mirrors) Check(ctx context.Context, name string) (verdict.Check, error) {
	if r := m.run(name); r != nil {
		_, _ = m.peers.Everywhere(ctx, opProbe, peer.Request{Mirror: name}, probeTimeout) // the status reports a silent node
		r.monitor.RefreshBackups(ctx)
	}
	began := clock.Now(ctx)
	st, err := m.StatusEverywhere(ctx, name)
	for err == nil && clock.Since(ctx, began) < readiness.TransientWait(&st) {
		if err := clock.Sleep(ctx, readiness.TransientPoll); err != nil {
			return verdict.Check{}, err
		}
		st, err = m.StatusEverywhere(ctx, name)
	}
	if err != nil {
		return verdict.Check{}, err
	}
	check := verdict.Check{Mirror: name, Verdict: *st.Verdict, Items: st.Readiness, FailedOver: st.State == status.StateStopped}
	if owed := situation.OwedItems(name, m.returns.Recovery().Owed(ctx, name)); len(owed) > 0 {
		isPassed := func(n verdict.Note) bool { return n.Area == verdict.WayBack && n.Level == verdict.Pass }
		check.Items = append(slices.DeleteFunc(slices.Clone(check.Items), isPassed), owed...)
	}
	if split := m.failovers.SplitItems(name); len(split) > 0 {
		isPassed := func(n verdict.Note) bool { return n.Area == verdict.ExactlyOnce && n.Level == verdict.Pass }
		check.Items = append(slices.DeleteFunc(slices.Clone(check.Items), isPassed), split...)
	}
	check.Items = slices.Concat(check.Items, m.returns.FollowerItems(ctx, name))
	check.Ready = len(check.Failures()) == 0
	return check, nil
}

// Readiness returns what the metrics report of each mirror's verdict and check.
func Readiness(m *Mirrors) func() []telemetry.ReadinessStat {
	return func() (stats []telemetry.ReadinessStat) {
		for e := range m.env.Node.Image().Mirrors() {
			stat, err := currentStat(m, e.ID)
			if err != nil {
				continue // deleted meanwhile
			}
			stat.DrilledAt, stat.VerifiedAt = m.env.Journal.LastRun(e.ID, eventlog.Drill), m.env.Journal.LastRun(e.ID,
				eventlog.VerifyDone)
			stats = append(stats, stat)
		}
		return stats
	}
}

func currentStat(m *Mirrors, name string) (telemetry.ReadinessStat, error) {
	if r := m.run(name); r != nil {
		if stat := r.monitor.Result(); stat != nil {
			return *stat, nil
		}
	}
	st, err := m.StatusEverywhere(m.env.Ctx, name)
	if err != nil {
		return telemetry.ReadinessStat{}, err
	}
	return statOf(&st, m.env.Node.Now()), nil
}

func statOf(st *status.Status, now types.Millis) telemetry.ReadinessStat {
	stat := telemetry.ReadinessStat{Mirror: st.Mirror, Verdict: string(st.Verdict.State), Items: map[string]int{},
		Situation: st.Situation.State, OnlyAtSource: st.Situation.OnlyAtSource, ReturnStartedAt: st.Situation.ReturnStartedAt}
	if stat.OnlyAtSource == 0 && st.Situation.Uncounted > 0 {
		stat.OnlyAtSource = -1
	}
	if b := st.Situation.ReturnBacklog; b != nil {
		stat.Backlog = &telemetry.BacklogStat{Bytes: b.Bytes, BytesPerSecond: b.BytesPerSecond, Left: b.LeftMs}
	}
	for _, o := range st.Situation.Outages {
		stat.Outages = append(stat.Outages, telemetry.OutageStat{Kind: o.Kind, Lasted: now - o.Since, Partitions: o.Partitions})
	}
	for _, n := range st.Readiness {
		stat.Items[string(n.Area)] = max(stat.Items[string(n.Area)], n.Level.Severity())
	}
	return stat
}

// TryPasswords is metasync.TryPasswords.
func (m *Mirrors) TryPasswords(ctx context.Context, passwords map[string]string) map[string]bool {
	return metasync.TryPasswords(ctx, m.env, passwords)
}
