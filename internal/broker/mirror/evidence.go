package mirror

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"tidemark/internal/broker/mirror/inspect"
	"tidemark/internal/clock"
	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/types"
	"tidemark/internal/core/verdict"
	"tidemark/internal/telemetry"
)

// nodeEvidence is what only one node knows: the sync of the groups it coordinates, its
// listeners and its disks.
type nodeEvidence struct {
	Syncs []verdict.Sync `json:"syncs"`
	Notes []verdict.Note `json:"notes"`
}

// evidenceSlack is how long past twice its interval a sync or a fetch still counts as current.
const evidenceSlack = types.Millis(10_000)

// nodeEvidence gathers this node's part. backlog is the lag in bytes of what it leads.
func (r *run) nodeEvidence(backlog int64) *nodeEvidence {
	e, o := &nodeEvidence{Syncs: []verdict.Sync{r.syncEvidence(syncGroups, verdict.Groups, r.settings.Load().GroupSyncMs)}}, r.m.o
	for _, h := range r.health.list() {
		for _, n := range h.Notes {
			if n.Level != verdict.Pass {
				e.Notes = append(e.Notes, n)
			}
		}
	}
	if client, ok := r.client.(inspect.Client); ok {
		e.Notes = append(e.Notes, inspect.Listeners(o.Config, client.Config())...)
	}
	if o.Storage != nil {
		e.Notes = append(e.Notes, inspect.Disks(o.Node.NodeID(), o.Storage.Disks(), backlog)...)
	}
	return e
}

func (r *run) syncEvidence(name string, area verdict.Area, interval types.Millis) verdict.Sync {
	s := verdict.Sync{Area: area, MaxAge: 2*min(interval, 1<<40) + evidenceSlack}
	for _, h := range r.health.list() {
		if h.Name == name {
			s.LastSuccess, s.Error = h.LastSuccess, h.Error
		}
	}
	return s
}

// addSyncs adds what every node syncs alike, as this node has it.
func (r *run) addSyncs(e *verdict.Evidence, image *meta.Image) {
	s := r.settings.Load()
	e.RPO, e.MaxAge = s.RPOMs, 2*s.FetchMaxWaitMs+evidenceSlack
	e.Syncs = append(e.Syncs, r.syncEvidence(syncMetadata, verdict.Topics, s.MetadataRefreshMs),
		r.syncEvidence(syncConfigs, verdict.Settings, max(s.ConfigSyncMs, s.MetadataRefreshMs)))
	e.Notes = append(e.Notes, r.missingTopics(image)...)
	for _, h := range r.health.list() {
		e.Notes = append(e.Notes, h.Notes...)
	}
	if r.syncEvidence(syncInspect, "", 0).LastSuccess == 0 {
		e.Notes = append(e.Notes, verdict.Note{Area: verdict.Permissions, Level: verdict.Warn, Kind: verdict.Hidden, Detail: "whether the source hides topics or groups has not been checked"})
	}
}

// assess sets a status's verdict. nodes holds the evidence of the brokers that responded,
// and r is nil for a mirror that was never started.
func assess(st *Status, r *run, image *meta.Image, nodes []*nodeEvidence, now types.Millis) {
	e := verdict.Evidence{Mirror: st.Mirror, At: now}
	var deleted []string
	promotedAt := types.NoTimestamp
	for i := range st.Partitions {
		p := &st.Partitions[i]
		if p.Loss != nil && p.Loss.SourceDeleted {
			deleted = append(deleted, p.Topic)
			continue
		}
		at := now
		if p.Promotion != nil {
			at = cmp.Or(p.Promotion.At, now)
			promotedAt = max(promotedAt, at)
		}
		// A topic that failed over alone has left the scope of a mirror that still runs.
		if p.Promotion == nil || st.State == stateStopped || st.State == stateStopping || st.scoped {
			e.Partitions = append(e.Partitions, partitionEvidence(p, at))
		}
	}
	if st.State == stateStopped && promotedAt > 0 {
		e.At = promotedAt
	}
	if r != nil {
		r.addSyncs(&e, image)
	}
	for _, n := range nodes {
		e.Syncs, e.Notes = append(e.Syncs, n.Syncs...), append(e.Notes, n.Notes...)
	}
	silent := -len(nodes)
	for range image.Brokers() {
		silent++
	}
	if r != nil && silent > 0 {
		e.Notes = append(e.Notes, verdict.Note{Area: verdict.Groups, Level: verdict.Fail, Kind: verdict.Unproven, Fix: "tidemark cluster status",
			Detail: verdict.Count(silent, "broker") + " here did not report (unreachable, or an older version)"})
	}
	if len(deleted) > 0 {
		e.Notes = append(e.Notes, verdict.Note{Area: verdict.Topics, Level: verdict.Warn, Detail: "deleted at the source and kept here: " + verdict.Names(deleted)})
	}
	if v := st.Verified; v != nil && v.Different > 0 {
		e.Notes = append(e.Notes, verdict.Note{Area: verdict.Data, Level: verdict.Fail, Fix: "tidemark mirror verify " + st.Mirror,
			Detail: fmt.Sprintf("the verification of %s found differences in %s", utc(v.Ended), verdict.Count(v.Different, "partition"))})
	}
	e.Notes = append(e.Notes, replicationNotes(image, st.Partitions)...)
	check := verdict.Assess(e)
	st.Verdict, st.Readiness = &check.Verdict, check.Items
}

// partitionEvidence reads a leader's report of a partition as of a time.
func partitionEvidence(p *PartitionStatus, at types.Millis) verdict.Partition {
	e := verdict.Partition{Name: types.TopicPartition{Topic: p.Topic, Partition: p.Partition}.String(), SeenAt: types.NoTimestamp}
	reason, _ := core.ReasonOf(p.Reason)
	switch {
	case p.unreported || reason == core.LogOffline:
		e.Unavailable = cmp.Or(p.Reason, "no leader reported on it")
		return e
	case p.NotWritable != "":
		e.Unavailable = p.NotWritable
	case p.Promotion != nil || reason == core.SourceThrottled: // the source's offsets are dated either way
	case p.Reason != "" || p.State != meta.MirrorMirroring && p.State != meta.MirrorEpochFencing:
		e.Doubt = strings.TrimSpace(p.State + " " + p.Reason)
	}
	l := p.Loss
	if e.Recreated = l != nil && l.MadeAgain; l == nil || !l.Known {
		return e
	}
	e.SeenAt, e.Age = l.SeenAt, at-l.SeenAt
	e.Behind, e.BelowStart, e.Omitted = l.Records-l.BelowStart, l.BelowStart, l.Omitted
	if e.Behind > 0 {
		e.BehindMs = types.Millis(l.Ms)
	}
	return e
}

// freshPatience bounds how long a check waits for the syncs that it triggers.
const freshPatience = 3 * time.Second

// Check reports whether applications would work here if the source died now. It first
// asks the source again, so that the result covers what the caller just did there.
func (m *Mirrors) Check(ctx context.Context, name string) (verdict.Check, error) {
	if r := m.run(name); r != nil && r.isRunning() {
		r.resync(ctx)
	}
	st, err := m.StatusEverywhere(ctx, name)
	if err != nil {
		return verdict.Check{}, err
	}
	check := verdict.Check{Mirror: name, Verdict: *st.Verdict, Items: st.Readiness}
	check.Ready = len(check.Failures()) == 0
	return check, nil
}

// resync triggers the syncs and waits briefly until each has completed a round or failed.
func (r *run) resync(ctx context.Context) {
	ctx, cancel := clock.WithTimeout(ctx, freshPatience)
	defer cancel()
	began := types.Millis(clock.Now(r.ctx).UnixMilli())
	r.configsDue.Store(true)
	for _, wake := range []chan struct{}{r.woken, r.inspectDue} {
		select {
		case wake <- struct{}{}:
		default:
		}
	}
	for _, name := range []string{syncConfigs, syncInspect, syncGroups} {
		for pause(ctx, 10*time.Millisecond) {
			down, _ := r.health.last(syncMetadata)
			if s := r.syncEvidence(name, "", 0); down != "" || s.LastSuccess > began {
				break
			}
		}
	}
}

// Readiness returns what the metrics report of each mirror's verdict and check.
func Readiness(m *Mirrors) func() []telemetry.ReadinessStat {
	return func() (stats []telemetry.ReadinessStat) {
		for e := range m.o.Node.Image().Mirrors() {
			st, err := m.StatusEverywhere(m.ctx, e.ID)
			if err != nil {
				continue // deleted meanwhile
			}
			stat := telemetry.ReadinessStat{Mirror: e.ID, Verdict: string(st.Verdict.State), Items: map[string]int{}}
			for _, n := range st.Readiness {
				stat.Items[string(n.Area)] = max(stat.Items[string(n.Area)], n.Level.Severity())
			}
			stats = append(stats, stat)
		}
		return stats
	}
}
