package mirror

import (
	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/follow/copier"
	"tidemark/internal/mirror/follow/expiry"
	"tidemark/internal/mirror/follow/groupsync"
	"tidemark/internal/mirror/follow/metasync"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/report/catchup"
	"tidemark/internal/mirror/report/readiness"
	"tidemark/internal/mirror/report/sourcehealth"
	"tidemark/internal/mirror/role/drain"
	"tidemark/internal/mirror/role/failover"
	"tidemark/internal/mirror/txn/adopter"
	"tidemark/internal/mirror/txn/exactlyonce"
)

// run is one mirror at work on this node, from its start to its deletion, or
// until its record says another way to the source.
type run struct {
	m         *Mirrors
	link      *host.Link
	copiers   *copier.Set
	metadata  *metasync.Syncer
	groups    *groupsync.Syncer
	history   *exactlyonce.History
	producers *adopter.Follower
	evidence  *readiness.Collector
	monitor   *readiness.Monitor
	promoter  *failover.Promoter
	watch     *failover.Watcher
	limits    *limits
	// health is nil in the simulator, and if the client properties are invalid.
	health *sourcehealth.Watcher
	lag    catchup.Meter

	// finishing, starting, turning and returning end failovers, starts, pauses or resumptions,
	// and the ways back of switchovers that were begun.
	finishing, starting, turning, returning host.Duty
}

func newRun(m *Mirrors, rec *meta.MirrorRecord) *run {
	link := host.NewLink(m.env, rec)
	r := &run{m: m, link: link, groups: groupsync.New(link, m.peers), watch: failover.NewWatcher(link)}
	r.copiers = copier.NewSet(link, m.promotions, copier.Hooks{
		Shown:         r.resumeDecided,
		Truncated:     m.verifier.Unprove,
		LowerOffsets:  r.groups.Owe,
		LimitLogStart: r.limitLogStart,
		Transactional: func() bool { return r.history.Transactional() },
	})
	r.metadata = metasync.New(link, r.copiers)
	r.limits = newLimits(link, m.peers, r.metadata, m.setAside)
	r.health = newSourceHealth(link)
	link.IsSilent = r.health.IsSilent
	r.watch.IsSilent = r.health.IsSilent
	r.watch.SawKafka = m.returns.NewTailSaver(link).Notice
	r.producers = adopter.NewFollower(link, r.copiers, r.health.IsSilent)
	r.history = exactlyonce.New(link, r.copiers, r.groups, exactlyonce.Source{
		IsWiped: r.metadata.IsWiped, IsSilent: r.health.IsSilent, TxnTopics: r.producers.TxnTopics, Commits: r.producers.Commits,
		HasNoTransactions: r.producers.IsUnused, Outputs: r.producers.Outputs, Undiscovered: r.metadata.Undiscovered,
	})
	r.monitor = newMonitor(r)
	r.evidence = readiness.NewCollector(link, r.metadata, r.monitor, r.groups.WaitingNotes)
	r.promoter = m.failovers.NewPromoter(link, r.copiers, m.promotions, r.groups, r.history)
	r.metadata.Wake()
	return r
}

// drainable returns what a failover needs to drain the source. It is nil unless the mirror is copying from an intact one.
func (r *run) drainable() *drain.Mirror {
	if r == nil || r.health == nil || !r.link.IsRunning() || r.link.SourceLoss() != nil {
		return nil
	}
	return &drain.Mirror{
		Source: r.link.Client, Brokers: r.health, Groups: r.groups, Transactions: r.producers, History: r.history,
		Retry: func(id meta.PartitionID) {
			if c := r.copiers.Copier(id); c != nil {
				c.Send(core.RetryNow{})
			}
		},
	}
}

// limitLogStart returns how far a partition's log start may follow the source's, or false if that
// is not known yet.
func (r *run) limitLogStart(tp types.TopicPartition, start types.Offset) (limit types.Offset, known bool) {
	if r.metadata.RetainsRecords(tp.Topic) {
		return 0, true
	}
	return r.history.LogStart(tp, start)
}

// start starts the mirror's goroutines. Simulator seeds depend on their order.
func (r *run) start() {
	r.copiers.Start()
	r.metadata.StartDiscovery()
	r.link.Spawn(r.groups.Loop)
	r.history.Start()
	r.producers.Start()
	r.metadata.StartSecurity()
	r.link.Spawn(func() { r.m.verifier.Loop(r.link) })
	r.link.Spawn(r.watch.Loop)
	if r.link.NodeHealth != nil {
		r.link.Spawn(func() { r.monitor.Loop(r.link.Ctx) })
	}
	if r.health != nil {
		r.link.Spawn(func() { r.health.Loop(r.link.Ctx) })
	}
	if r.link.Past != nil {
		r.link.Spawn(func() { r.m.rewinds.Track(r.link) })
	}
	r.limits.apply()
	if r.link.Record().Want == meta.WantStopped {
		// A failover that a restart interrupted goes on: it was decided.
		r.finishFailover()
	}
}

// close ends the run and waits for everything it started.
func (r *run) close() {
	r.copiers.Close()
	r.link.Close()
}

func (r *run) setRecord(rec *meta.MirrorRecord) {
	before := r.link.Record()
	r.link.SetRecord(rec)
	r.limits.apply()
	if rec.Want == meta.WantStopped && before.Want != meta.WantStopped {
		// A failover began, perhaps at another node: each promotes what it leads (R23).
		r.finishFailover()
	}
	if r.m.switchovers.IsRollbackDue(rec) {
		r.returning.Ask(r.link.Spawn, func() { r.m.switchovers.FinishRollback(r.link.Ctx, r.link) })
	}
	r.metadata.Wake()
}

// resumeDecided completes a failover, pause, resume or failback that is recorded in the
// metadata but has not reached a partition led here.
func (r *run) resumeDecided(rec *meta.PartitionRecord) {
	switch want := r.link.Record().Want; {
	case rec.Leader != r.link.Node.NodeID():
	case want == meta.WantStopped:
		r.finishFailover()
	case isUnturned(want, rec):
		r.turning.Ask(r.link.Spawn, func() { r.finishTurn(r.link.Ctx) })
	case rec.Mirror.State == meta.MirrorStarting:
		r.starting.Ask(r.link.Spawn, func() { r.m.failbacks.FinishStarts(r.link.Ctx, r.link) })
	}
}

func (r *run) finishFailover() {
	r.finishing.Ask(r.link.Spawn, func() { r.promoter.FinishFailover(r.link.Ctx) })
}

// Observed returns what this node has seen of a mirror's source, or nil if the mirror does not run here. m may be nil.
func (m *Mirrors) Observed(name string) expiry.Mirror {
	if m == nil {
		return nil
	}
	r := m.run(name)
	if r == nil {
		return nil
	}
	return struct {
		*groupsync.Syncer
		*exactlyonce.History
	}{r.groups, r.history}
}
