package readiness

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/adoption"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/follow/metasync"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/report/inspect"
	"tidemark/internal/mirror/status"
	"tidemark/internal/protocol/source"
)

// Collector gathers what this node knows about one running mirror's readiness.
type Collector struct {
	link           *host.Link
	metadata       *metasync.Syncer
	waitingOffsets func() []verdict.Note
	monitor        *Monitor
}

// NewCollector returns a collector that reads link's health and may trigger metadata's syncs.
// waitingOffsets reports the group offsets that this node has read and not stored.
func NewCollector(link *host.Link, metadata *metasync.Syncer, monitor *Monitor, waitingOffsets func() []verdict.Note) *Collector {
	return &Collector{link: link, metadata: metadata, monitor: monitor, waitingOffsets: waitingOffsets}
}

// evidenceSlack is how long past twice its interval a sync or a fetch still counts as current.
const evidenceSlack = types.Millis(10_000)

// NodeEvidence gathers this node's part. backlog is the lag in bytes of what it leads.
func (c *Collector) NodeEvidence(backlog int64) *peer.NodeEvidence {
	e, o := &peer.NodeEvidence{Syncs: []verdict.Sync{c.syncEvidence(host.SyncGroups, verdict.Groups, c.link.Settings().GroupSyncMs)}}, c.link.Env
	for _, h := range c.link.Health.List() {
		for _, n := range h.Notes {
			if n.Level != verdict.Pass {
				e.Notes = append(e.Notes, n)
			}
		}
	}
	if client, ok := c.link.Client.(inspect.Client); ok {
		e.Notes = append(e.Notes, inspect.Listeners(o.Config, client.Config())...)
		e.Notes = append(e.Notes, inspect.Rights(o.Config, o.Node.Image(), client.Config().Principal())...)
	}
	if o.CredentialProblems != nil {
		for _, problem := range o.CredentialProblems() {
			e.Notes = append(e.Notes, verdict.Note{Area: verdict.Listeners, Level: verdict.Warn, Detail: problem})
		}
	}
	e.Notes = append(e.Notes, c.waitingOffsets()...)
	if o.NodeHealth != nil {
		routes := o.Config.Route
		e.ReturnSpeed = c.monitor.Writes.Report()
		e.Clock = &peer.ClockReading{Node: o.Node.NodeID(), Now: o.Node.Now()}
		e.Hook = &peer.HookSetting{Node: o.Node.NodeID(), IsSet: routes.Hook != ""}
		e.Notes = slices.Concat(e.Notes, c.healthNotes(), c.monitor.nodeNotes(routes.Hook != "" || len(routes.Addresses) > 0))
	}
	e.Notes = append(e.Notes, uncheckedFollowers(o.Node, c.link.Name)...)
	if o.Storage != nil {
		e.Notes = append(e.Notes, inspect.Disks(o.Node.NodeID(), o.Storage.Disks(), backlog)...)
	}
	return e
}

func (c *Collector) syncEvidence(name string, area verdict.Area, interval types.Millis) verdict.Sync {
	s := verdict.Sync{Area: area, MaxAge: 2*min(interval, 1<<40) + evidenceSlack}
	if rpo := c.link.Settings().RPOMs; interval > rpo && area != verdict.Settings { // a long interval is no excuse
		s.MaxAge = rpo + evidenceSlack
	}
	for _, h := range c.link.Health.List() {
		if h.Name == name {
			s.LastSuccess, s.Began, s.Error = h.LastSuccess, h.Began, h.Error
		}
	}
	_, cause := c.link.Health.Lasting(name)
	sourceDown, _ := c.link.Health.Last(host.SyncMetadata)
	s.Retrying = sourceDown == "" && source.IsRetriable(cause)
	return s
}

// limitToDiscovery moves the recovery point of a whole mirror back to the last listing of the source's topics,
// because the partitions' own points say nothing about newer topics. at is now, or the time of the failover.
func (c *Collector) limitToDiscovery(loss *status.LossSum, at types.Millis) {
	if loss == nil || loss.SeenAt <= 0 || (&adoption.Promotion{Mirror: c.link.Record()}).Lossless() {
		return
	}
	interval := c.link.Settings().MetadataRefreshMs
	listed := c.syncEvidence(host.SyncMetadata, verdict.Topics, interval).LastSuccess
	if listed <= 0 { // before this node's start
		listed = max(loss.SeenAt-interval, 1)
	}
	if listed >= loss.SeenAt {
		return
	}
	if loss.SeenAt-listed > evidenceSlack {
		loss.Statement += " Topics and partitions that the source created after " + status.UTC(listed) + " are not here."
	}
	loss.SeenAt = listed
	if loss.Ms != status.UnknownMs {
		loss.Ms = max(loss.Ms, int64(at-listed))
	}
}

// fetchMaxAge is for how long a partition's offsets at the source count as current.
func (c *Collector) fetchMaxAge() types.Millis {
	return 2*c.link.Settings().FetchMaxWaitMs + evidenceSlack
}

// IsCurrent reports whether the source's end of a mirrored partition has been read just now.
func (c *Collector) IsCurrent(p *status.PartitionStatus) bool {
	return c.link.IsRunning() && followsSource(p) && p.SrcEnd >= 0 && c.link.Node.Now()-p.Loss.SeenAt <= c.fetchMaxAge()
}

// followsSource reports whether a partition's state and reason let it read the source's offsets.
func followsSource(p *status.PartitionStatus) bool {
	if reason, _ := core.ReasonOf(p.Reason); reason == core.SourceThrottled || reason == core.UncheckedGaps {
		return true
	}
	return p.Reason == "" && (p.State == meta.MirrorMirroring || p.State == meta.MirrorEpochFencing)
}

// addSyncs adds what every node syncs alike, as this node has it.
func (c *Collector) addSyncs(e *verdict.Evidence, image *meta.Image) {
	s := c.link.Settings()
	e.RPO, e.MaxAge = s.RPOMs, c.fetchMaxAge()
	e.Syncs = append(e.Syncs, c.syncEvidence(host.SyncMetadata, verdict.Topics, s.MetadataRefreshMs),
		c.syncEvidence(host.SyncConfigs, verdict.Settings, max(s.ConfigSyncMs, s.MetadataRefreshMs)))
	backups, _ := c.monitor.Backups.last()
	e.Accepted, e.Notes = s.CheckAccept, append(e.Notes, backups...)
	e.Notes = append(e.Notes, c.metadata.MissingTopics(image)...)
	if c.link.Record().Want != meta.WantStopped {
		e.Notes = append(e.Notes, c.metadata.LossNotes()...)
	}
	sourceDown, _ := c.link.Health.Last(host.SyncMetadata)
	for _, h := range c.link.Health.List() {
		outdated := h.LastSuccess > 0 && (sourceDown != "" || h.Error != "" || !c.link.IsRunning())
		for _, n := range h.Notes {
			if outdated && n.Level == verdict.Pass {
				n.Detail += " (last checked " + status.UTC(h.LastSuccess) + ")"
			}
			e.Notes = append(e.Notes, n)
		}
	}
	if c.syncEvidence(metasync.SyncInspect, "", 0).LastSuccess == 0 {
		e.Notes = append(e.Notes, verdict.Note{Area: verdict.Permissions, Level: verdict.Warn, Kind: verdict.Hidden, Detail: "whether the source hides topics or groups has not been checked"})
	}
}

// Assess sets a status's verdict. nodes holds the evidence of the brokers that responded,
// and r is nil for a mirror that was never started. scoped means that st lists selected topics only.
// obstacles are what the failover's own preconditions have found.
func Assess(st *status.Status, scoped bool, r *Collector, image *meta.Image, nodes []*peer.NodeEvidence,
	obstacles []verdict.Note, now types.Millis) {
	e := verdict.Evidence{Mirror: st.Mirror, At: now, Partitions: make([]verdict.Partition, 0, len(st.Partitions))}
	var deleted, changing []string
	promotedAt, onlyAtSource := types.NoTimestamp, int64(0)
	for i := range st.Partitions {
		p := &st.Partitions[i]
		if p.Loss != nil && p.Loss.SourceDeleted {
			if e.Kept++; p.Kept {
				deleted = append(deleted, p.Topic)
			}
			continue
		}
		if p.OldSource != nil {
			onlyAtSource += p.OldSource.Unmirrored
		}
		at := now
		if p.Promotion != nil {
			at = cmp.Or(p.Promotion.At, now)
			promotedAt = max(promotedAt, at)
		}
		evidence := partitionEvidence(p, at)
		p.Changing = r.isChanging(image, p, evidence)
		if p.Changing {
			changing = append(changing, p.Topic)
			continue
		}
		// A topic that failed over alone has left the scope of a mirror that still runs.
		if p.Promotion == nil || st.State == status.StateStopped || st.State == status.StateStopping || scoped {
			e.Partitions = append(e.Partitions, evidence)
		}
	}
	e.Changing = len(changing)
	if st.State == status.StateStopped && promotedAt > 0 {
		e.At = promotedAt
	}
	e.FailedOver = st.State == status.StateStopped
	if r != nil {
		r.addSyncs(&e, image)
	}
	if r != nil && !scoped {
		r.limitToDiscovery(st.Loss, e.At)
	}
	for _, n := range nodes {
		e.Syncs, e.Notes = append(e.Syncs, n.Syncs...), append(e.Notes, n.Notes...)
		st.TransactionalGroups = status.MergeGroups(append(st.TransactionalGroups, n.Transactional...))
	}
	e.Readings = readingsOf(nodes, scoped || e.FailedOver)
	if r != nil {
		e.Notes = append(e.Notes, silenceNotes(SilentBrokers(image, nodes), e.Notes)...)
	}
	if onlyAtSource > 0 && st.State == status.StateStopped {
		e.Notes = append(e.Notes, verdict.Note{Area: verdict.Data, Level: verdict.Fail, Summary: true, Fix: "tidemark mirror status " + st.Mirror,
			Detail: "the old source has up to " + phrase.Count(onlyAtSource, "record") + " that were not mirrored"})
	}
	if v := st.Verified; v != nil && v.Different > 0 {
		e.Notes = append(e.Notes, verdict.Note{Area: verdict.Data, Level: verdict.Fail, Fix: "tidemark mirror verify " + st.Mirror,
			Detail: fmt.Sprintf("the verification of %s found differences in %s", status.UTC(v.Ended), phrase.Count(v.Different, "partition"))})
	}
	e.Notes = slices.Concat(e.Notes, changingNotes(changing), keptNotes(deleted), obstacles, rackNotes(image, st.Partitions),
		replicationNotes(image, st.Partitions), internalReplicaNotes(image), restoreNotes(image, st), fenceNotes(image, st.Mirror),
		ownTopicNotes(image, st.Mirror))
	e.Notes = withRoutingSummary(slices.Concat(e.Notes, clockNotes(nodes), r.returnSpeedNotes(nodes)), nodes)
	check := verdict.Assess(e)
	st.Verdict, st.Readiness = &check.Verdict, check.Items
}

// readingsOf collects the nodes' readings. onlyDated leaves out what has not been read, for when that may
// concern other topics, or will not be read any more.
func readingsOf(nodes []*peer.NodeEvidence, onlyDated bool) (list []verdict.Reading) {
	for _, n := range nodes {
		list = append(list, n.Readings...)
	}
	return slices.DeleteFunc(list, func(r verdict.Reading) bool { return onlyDated && r.At <= 0 })
}

// partitionEvidence reads a leader's report of a partition as of a time.
func partitionEvidence(p *status.PartitionStatus, at types.Millis) verdict.Partition {
	e := verdict.Partition{Name: types.TopicPartition{Topic: p.Topic, Partition: p.Partition}.String(), SeenAt: types.NoTimestamp}
	reason, _ := core.ReasonOf(p.Reason)
	switch {
	case p.Unreported() || reason == core.LogOffline:
		e.Unavailable = cmp.Or(p.Reason, "no leader reported on it")
		return e
	case p.NotWritable != "":
		e.Unavailable = p.NotWritable
	case p.Promotion == nil && !followsSource(p):
		e.Doubt = strings.TrimSpace(p.State + " " + p.Reason)
		e.Moving = reason == core.SourceLeaderMoved && p.State == meta.MirrorMirroring
	}
	l := p.Loss
	if l != nil {
		e.Unchecked, e.Damaged = l.Unchecked, l.Damaged
	}
	if e.Recreated = l != nil && l.MadeAgain; l == nil || !l.Known {
		return e
	}
	e.SeenAt, e.Age = l.SeenAt, at-l.SeenAt
	e.Behind, e.BelowStart, e.Omitted = l.Records-l.BelowStart, l.BelowStart, l.Omitted
	e.PendingDeletion = p.PendingDeletion
	if e.Behind > 0 {
		e.BehindMs = types.Millis(l.Ms)
	}
	return e
}

// freshPatience bounds how long a check waits for the syncs that it triggers.
const freshPatience = 3 * time.Second

// Resync triggers the syncs and waits briefly until each has completed a round or failed.
func (c *Collector) Resync(ctx context.Context) {
	ctx, cancel := clock.WithTimeout(ctx, freshPatience)
	defer cancel()
	began := types.Millis(clock.Now(c.link.Ctx).UnixMilli())
	c.metadata.SyncNow()
	c.metadata.RecheckUsers(ctx)
	for host.Sleep(ctx, 10*time.Millisecond) {
		if down, _ := c.link.Health.Last(host.SyncMetadata); down != "" || c.hasSyncedSince(began) {
			return
		}
	}
}

func (c *Collector) hasSyncedSince(at types.Millis) bool {
	for _, name := range []string{host.SyncConfigs, metasync.SyncInspect, host.SyncGroups} {
		if c.syncEvidence(name, "", 0).LastSuccess < at {
			return false
		}
	}
	return !slices.ContainsFunc(c.metadata.Readings(), func(r verdict.Reading) bool { return r.At < at })
}
