package mirror

import (
	"context"
	"fmt"
	"iter"
	"slices"

	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/standby/sourceloss"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/follow/copier"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/role/switchover"
	"tidemark/internal/mirror/status"
	"tidemark/internal/telemetry"
)

// Status gives a mirror with all its partitions.
func (m *Mirrors) Status(_ context.Context, name string) (status.Status, error) {
	image := m.env.Node.Image()
	e, ok := image.Mirror(name)
	if !ok {
		return status.Status{}, fmt.Errorf("%w: %s", status.ErrUnknownMirror, name)
	}
	return m.statuses(image, []*meta.Mirror{e}, m.localStatus)[0], nil
}

// List gives all mirrors.
func (m *Mirrors) List(context.Context) ([]status.Status, error) {
	image := m.env.Node.Image()
	return m.statuses(image, slices.Collect(image.Mirrors()), m.localStatus), nil
}

// localStatus is this node's own view of a partition.
func (m *Mirrors) localStatus(image *meta.Image, topic string, p *meta.Partition) status.PartitionStatus {
	st := m.partitionStatus(topic, p)
	status.DescribeLeaderless(image, p, m.env.Node.Me(), &st)
	return st
}

// statuses lists the mirrors' partitions as describe sees them, in one pass.
func (m *Mirrors) statuses(image *meta.Image, mirrors []*meta.Mirror, describe func(*meta.Image, string, *meta.Partition) status.PartitionStatus) []status.Status {
	out := make([]status.Status, len(mirrors))
	place := make(map[string]int, len(mirrors))
	for i, e := range mirrors {
		out[i] = status.Status{Mirror: e.ID, SourceClusterID: e.Record.SourceClusterID, StartID: e.Record.StartID, Partitions: []status.PartitionStatus{}}
		place[e.ID] = i
	}
	if len(mirrors) == 1 {
		out[0].Partitions = make([]status.PartitionStatus, 0, image.PartitionCount())
	}
	for t := range image.TopicsByName() {
		for p := range image.PartitionsOf(t.ID) {
			if p.Record == nil || p.Record.Mirror == nil {
				continue
			}
			if i, ok := place[p.Record.Mirror.Name]; ok {
				out[i].Partitions = append(out[i].Partitions, describe(image, t.Record.Name, p))
			}
		}
	}
	for i, e := range mirrors {
		out[i].Loss = status.SumLoss(out[i].Partitions)
		out[i].Verified = m.verifier.Summary(e.ID)
		m.summarize(&out[i], e.Record)
		out[i].Switchover = m.switchovers.Status(image, e.Record)
		out[i].Route, out[i].OnlyAtSource = status.RouteOf(e.ID, e.Record.Route), image.OnlyAtSource(e.Record)
		if r := m.run(e.ID); r != nil {
			out[i].LeftBehind = r.evidence.LeftBehind(image)
		}
	}
	return out
}

// partitionStatus puts together what the record, the log and the copier say.
func (m *Mirrors) partitionStatus(topic string, e *meta.Partition) status.PartitionStatus {
	rec := e.Record
	mi := rec.Mirror
	seen := m.env.Node.Image().SourceOffsets(e.ID, mi)
	p := status.PartitionStatus{
		Topic: topic, Partition: e.ID.Number, StartID: core.TopicStart(mi), State: mi.State, Reason: mi.Reason, SrcEpoch: mi.SourceEpochMax, Epoch: rec.LeaderEpoch,
		SrcStart: seen.Start, SrcEnd: seen.End, Start: types.NoOffset, End: types.NoOffset, Bytes: -1, LagRecords: -1, LagBytes: -1, LagMs: -1,
		VerifiedTo: m.verifier.ProvedTo(e.ID, mi.StartID), ChosenStart: mi.ChosenStart,
	}
	r := m.run(mi.Name)
	if r != nil {
		p.SourceOutage = r.health.Partition(topic, e.ID.Number)
	}
	var damaged int64
	if part, held := m.env.Node.Partition(e.ID.Topic, e.ID.Number); held {
		if l := part.Log(); l != nil {
			damaged = l.DamagedOffsets()
		}
		if v, open := part.View(); open {
			p.Start, p.End, p.Bytes = v.LogStart, v.LogEnd, v.Size
		}
	}
	if rec.IsOwn() {
		if rec.Fence != nil {
			p.Reason = switchover.ClosedWords(topic, rec.Fence)
		}
		p.Promotion, p.NotWritable = promotionOf(rec), m.env.NotWritable(e)
		p.LagRecords, p.LagBytes, p.LagMs = 0, 0, 0
		if n := len(rec.Promotions); n > 0 {
			p.Loss = status.LossOf(&rec.Promotions[n-1])
			p.SrcEnd, p.Loss.Damaged = max(p.SrcEnd, p.Loss.SrcEnd), damaged
		}
		// Without enough in-sync replicas, the source's high watermark is below its newest records.
		p.Stale = p.Promotion != nil && (r == nil || p.SourceOutage != nil || !r.watch.IsCounted(e.ID, p.Promotion.At))
		if r != nil {
			if p.OldSource, p.SplitBrain = r.watch.Seen(e.ID); p.OldSource != nil {
				p.SrcEnd = p.OldSource.End
			}
			if p.SplitBrain != nil {
				p.Reason = p.SplitBrain.Reason(p.OldSource.SeenAt)
			}
		}
		return p
	}
	var cov meta.Coverage
	copied, seenAt := mi.Copied, seen.SeenAt
	var c *copier.Copier
	if r != nil {
		c = r.copiers.Copier(e.ID)
	}
	if c != nil {
		c.Describe(&p)
		cov = c.Coverage(mi, p.Start)
		copied, seenAt = c.Progress(mi)
	}
	p.Kept = m.isKept(topic, rec)
	if cov.SourceDeleted = p.Kept; p.Kept {
		p.LagRecords, p.LagBytes, p.LagMs = 0, 0, 0
	}
	copied = copied || core.HasJustFollowed(rec)
	p.Loss = status.LossNow(&p, copied, seenAt, c.CompleteAt(p.End, seen), m.env.Node.Now()).Covering(cov)
	if reason, _ := core.ReasonOf(p.Reason); reason == core.TopicIDMismatch || core.MadeAgain(mi) {
		p.Loss = p.Loss.OfRecreatedTopic()
	}
	p.Loss.Damaged = damaged
	p.Stale = !p.Kept && (r == nil || !r.evidence.IsCurrent(&p))
	return p
}

// isKept reports whether a mirrored partition is the copy of a topic that the source has deleted.
func (m *Mirrors) isKept(topic string, rec *meta.PartitionRecord) bool {
	return !rec.IsOwn() && sourceloss.IsOrphan(rec) && sourceloss.IsKept(m.sourceLoss(rec.Mirror.Name), topic, rec)
}

func promotionOf(rec *meta.PartitionRecord) *status.Promotion {
	n := len(rec.Promotions)
	if n == 0 {
		return nil
	}
	made, saved := rec.Promotions[n-1], rec.SavedTail
	if saved.FailedOverAt != made.At {
		saved = meta.SavedTail{}
	}
	return &status.Promotion{
		LastMirroredEpoch: made.LastMirroredEpoch, LastMirroredOffset: made.LogEnd,
		SrcEndLastSeen: made.SourceEnd, SrcEndSeenAt: made.SourceSeenAt, PromotedEpoch: made.PromotedEpoch, At: made.At,
		SavedTo: saved.To, Expired: saved.Expired,
	}
}

// summarize gives the mirror's state as a whole.
func (m *Mirrors) summarize(s *status.Status, rec *meta.MirrorRecord) {
	var promoted, failed, alarmed int
	for _, p := range s.Partitions {
		if p.SplitBrain != nil {
			alarmed++
		}
		if p.Promotion != nil {
			promoted++
		} else if p.State == meta.MirrorFailed && !p.Kept {
			failed++
		}
	}
	switch rec.Want {
	case meta.WantCreated:
		s.State = status.StateCreated
		return
	case meta.WantPaused:
		s.State = status.StatePaused
		return
	case meta.WantStopped:
		s.State = status.StateStopped
		if alarmed > 0 {
			s.Reason = fmt.Sprintf("split brain: the old source accepted writes after the failover, in %d partitions", alarmed)
		}
		if promoted < len(s.Partitions) {
			s.State = status.StateStopping
			if r := m.run(rec.Name); r != nil && s.Reason == "" {
				s.Reason, _ = r.link.Health.Last(host.SyncFailover)
			}
		}
		return
	}
	s.State = status.StateRunning
	r := m.run(rec.Name)
	if r == nil {
		s.State = status.StateConnecting
		return
	}
	why, met := r.link.Health.Last(host.SyncMetadata)
	if lasting, err := r.link.Health.Lasting(host.SyncMetadata); err != nil {
		s.FailingMs, s.WayOut = max(lasting.Milliseconds(), 1), host.SourceWayOut(rec, err)
	}
	switch {
	case !met:
		s.State, s.Reason = status.StateConnecting, why
		if r.link.Client == nil {
			s.State = status.StateFailed
		}
	case why != "":
		s.Reason = why
	default:
		s.Reason = r.metadata.TopicsTrouble(m.env.Node.Image())
	}
	if failed > 0 && failed+promoted == len(s.Partitions) {
		s.State = status.StateFailed
		if s.Reason == "" {
			s.Reason = "every partition has failed; see each partition's reason"
		}
	} else if failed > 0 && s.Reason == "" {
		s.Reason = fmt.Sprintf("%d of %d partitions have failed", failed, len(s.Partitions))
	}
}

// Describe gives a mirror with its settings, without secrets, and the health of each sync.
func (m *Mirrors) Describe(ctx context.Context, name string) (status.Description, error) {
	st, err := m.StatusEverywhere(ctx, name)
	if err != nil {
		return status.Description{}, err
	}
	e, ok := m.env.Node.Image().Mirror(name)
	if !ok {
		return status.Description{}, fmt.Errorf("%w: %s", status.ErrUnknownMirror, name)
	}
	d := status.Description{Status: st, Spec: spec(e.Record), Syncs: []status.SyncHealth{}, Groups: []status.GroupSync{}, StartID: e.Record.StartID}
	d.Replication = m.env.Replication(e.Record)
	if r := m.run(name); r != nil {
		d.Syncs = r.metadata.Syncs(m.env.Node.Image())
		d.Groups = r.groups.List(ctx)
	}
	return d, nil
}

// Stats walks all mirrored partitions for /metrics.
func (m *Mirrors) Stats() iter.Seq[telemetry.MirrorStat] {
	return func(yield func(telemetry.MirrorStat) bool) {
		list, err := m.List(context.WithoutCancel(m.env.Ctx))
		if err != nil {
			return
		}
		image := m.env.Node.Image()
		for _, s := range list {
			for _, p := range s.Partitions {
				lossMs := int64(-1)
				if p.Kept {
					lossMs = 0
				} else if p.Loss != nil && p.Loss.Known {
					lossMs = p.Loss.Ms
				}
				if p.Stale && p.Promotion == nil && p.LagRecords == 0 {
					p.LagRecords, p.LagBytes, p.LagMs = -1, -1, -1
				}
				leader := host.LedBy(image, &p)
				ok := yield(telemetry.MirrorStat{
					Mirror: s.Mirror, TopicPartition: types.TopicPartition{Topic: p.Topic, Partition: p.Partition}, State: p.ShownState(),
					SourceEnd: p.SrcEnd, LogEnd: p.End, LagRecords: p.LagRecords, LagBytes: p.LagBytes, LagMs: p.LagMs,
					SourceEpoch: p.SrcEpoch, Epoch: p.Epoch, LossMs: lossMs, LedElsewhere: leader >= 0 && leader != m.env.Node.NodeID(),
				})
				if !ok {
					return
				}
			}
		}
	}
}

// Groups tells of each mirrored group offset: the source's, ours, what became of
// the difference, and how old that is. Groups that another node coordinates are left to it.
func (m *Mirrors) Groups(ctx context.Context, name string) ([]status.GroupSync, error) {
	if _, ok := m.env.Node.Image().Mirror(name); !ok {
		return nil, fmt.Errorf("%w: %s", status.ErrUnknownMirror, name)
	}
	r := m.run(name)
	if r == nil {
		return []status.GroupSync{}, nil
	}
	return r.groups.List(ctx), nil
}
