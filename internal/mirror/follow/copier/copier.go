package copier

import (
	"bytes"
	"sync/atomic"
	"time"

	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/replica"
	"tidemark/internal/core/timeline"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/storage/log"
)

// Copier is one mirrored partition on this node: the core machine, stepped on
// the partition's shard, and what the driver knows beside it.
type Copier struct {
	set  *Set
	link *host.Link
	id   meta.PartitionID
	tp   types.TopicPartition
	part host.Partition

	// leader is the source broker of the present session and its leader epoch,
	// set by the look-up before the event that tells of it.
	leader atomic.Pointer[sourceLeader]
	status atomic.Pointer[shown]
	// fetcher is where the copier's wishes go; seen what it last showed.
	fetcher atomic.Pointer[fetcher]
	seen    atomic.Pointer[seenRange]
	route   route
	// halted: a failover has taken over; events are dropped.
	halted atomic.Bool
	// stepping is set while a step runs on the shard.
	stepping atomic.Bool
	// grewAt is when the source's end offset was last seen to rise, in wall clock ms.
	grewAt atomic.Int64
	// starting: it is counted in the set's starting.
	starting atomic.Bool
	// attached is the fetcher in whose session the copier's partition is; sighted
	// when it left one, in wall clock ms: until then the source was seen unchanged.
	attached atomic.Pointer[fetcher]
	sighted  atomic.Int64
	// resting: the session is asked for nothing, and reports the partition when it changes.
	resting atomic.Bool
	// lastRefresh is the last Refresh that was passed on.
	lastRefresh atomic.Pointer[refresh]
	// sights are what answers said of the source's high watermark, over time; joined
	// is since when the partition is in the session of attached, in wall clock ms.
	sights sights
	joined atomic.Int64
	// showing, refreshing and ticking pass on what only the newest of counts: a copier whose
	// shard doesn't get on, as with a disk that hangs, has one of each waiting, and not all of them.
	showing, refreshing, ticking host.Duty
	refreshed                    atomic.Pointer[core.Source]
	// checkFailure is why the last comparison of an unchecked log failed.
	checkFailure atomic.Pointer[error]
	// repairRequested is set from an operator's request until the log is checked.
	repairRequested atomic.Bool
	// retaining is set while the mirror defers a deletion on purpose, and keepsHistory if it never follows one.
	retaining, keepsHistory atomic.Bool
	// gone counts the looks at the source in a row that did not show the topic; the look-up's alone.
	gone int

	// The rest belongs to the shard.

	machine    *core.Partition
	policy     core.Policy
	revision   meta.Revision // of the record last shown to the machine
	leading    bool
	allFetched bool
	awaitsSave bool // it is pending at the set's offsetSaver
	// noticedStart is the last deferred log start of the source that the saver was told of.
	noticedStart types.Offset
	seq          uint64 // counts the steps
	effects      core.Effects
	deferred     []core.Effect // for outside the shard, in order
	checkpoint   parsedCheckpoint
	carrier      core.Carrier
	proposedAt   types.Millis // of the last proposal that the machine waits for

	asked uint64     // the cut that committed offsets were last asked to follow
	rules host.Rules // switched off by the simulator alone
}

// sourceLeader is who led the source partition at the last look.
type sourceLeader struct {
	broker types.BrokerID
	epoch  types.LeaderEpoch
	topic  types.TopicID // zero for a source without topic ids
	// isMirror: the source said that it is a mirror itself.
	isMirror bool
	// isTidemark: the source reported its timelines.
	isTidemark bool
	ticket     core.Ticket // of the lookup
	// localStart is where the source's tiered storage ends, 0 without any.
	localStart  types.Offset
	backfilling atomic.Bool
	// noEpochs: the log holds message format v0 or v1, so fetches name no last epoch.
	noEpochs atomic.Bool
	// For fetches by name: the last log start that was confirmed, and when the last confirmation of parallel ranges began.
	confirmedStart atomic.Int64
	confirmedAt    atomic.Pointer[time.Time]
}

// seenRange is the source's log start and end as the last fetch showed them.
type seenRange struct{ start, end types.Offset }

// saw records the source's offsets from a fetch response.
func (c *Copier) saw(start, end types.Offset) {
	if end < 0 {
		return
	}
	before := c.seen.Swap(&seenRange{start, end})
	if before != nil && before.end < end {
		c.grewAt.Store(int64(c.now()))
	}
}

// sightedAt is when the source's range was last known to be what the last answer
// said: an incremental fetch answers only for partitions that have changed.
// NoTimestamp if never.
func (c *Copier) sightedAt() types.Millis {
	f := c.attached.Load() // first: a fetcher stores sighted before it detaches
	at := c.sighted.Load()
	if f != nil && c.seen.Load() != nil && f.seenAt.Load() > c.joined.Load() {
		at = max(at, f.seenAt.Load())
	}
	if at <= 0 {
		return types.NoTimestamp
	}
	return types.Millis(at)
}

// noteStill takes what the session's last answer said of the partition by leaving it out.
func (c *Copier) noteStill() {
	if f := c.attached.Load(); f != nil {
		if sent := f.answeredTo.Load(); sent > c.joined.Load() {
			c.sights.still(types.Millis(sent))
		}
	}
}

// sourceTopicID is the topic's id at the source, zero if it has none.
func (c *Copier) sourceTopicID() types.TopicID {
	if l := c.leader.Load(); l != nil {
		return l.topic
	}
	return types.TopicID{}
}

// shown is what the machine said of itself last.
type shown struct {
	core.Status
	at      types.Millis
	offline string // the partition can't be worked on here, in words
	// end is the log end. isFinal is set if a promotion there would change nothing that clients read.
	end     types.Offset
	isFinal bool
	// revision is that of the partition's record.
	revision meta.Revision
	// confirmedIn is the source's leader epoch that has confirmed the log and is being fetched from, or 0.
	confirmedIn types.LeaderEpoch
	// proposedAt is when the write began for which AwaitsMetadata is set.
	proposedAt types.Millis
}

// parsedCheckpoint remembers the parsed timeline checkpoint beside its text.
type parsedCheckpoint struct {
	text       []byte
	checkpoint timeline.Checkpoint
	ok         bool
}

func newCopier(set *Set, id meta.PartitionID, part host.Partition) *Copier {
	return &Copier{set: set, link: set.link, id: id, tp: part.Name(), part: part, rules: set.link.Rules}
}

// Unstarted returns a copier outside the set, with which a partition that has none can be promoted.
func (set *Set) Unstarted(id meta.PartitionID, part host.Partition) *Copier {
	return newCopier(set, id, part)
}

// Name returns the copier's topic and partition.
func (c *Copier) Name() types.TopicPartition { return c.tp }

// Halted reports whether the copier has stopped for good.
func (c *Copier) Halted() bool { return c.halted.Load() }

// show has the machine look at the record again.
func (c *Copier) show() { c.showing.Ask(c.spawn, func() { c.step(nil, nil) }) }

// refresh is what a poll of the source's metadata says of one partition.
type refresh struct {
	cluster string
	topic   types.TopicID
	epoch   types.LeaderEpoch
}

// quietFor is the longest time that an idle partition goes without a step.
const quietFor = types.Millis(60_000)

// isQuiet reports whether an idle partition can skip a periodic step.
func (c *Copier) isQuiet(now types.Millis) bool {
	s := c.status.Load()
	return c.resting.Load() && s != nil && s.Quiet && now-s.at < quietFor && !c.awaitsRepair()
}

// isWaiting reports whether a periodic step would be wasted on a follower, or on a partition that waits for another event.
func (c *Copier) isWaiting(now types.Millis) bool {
	s := c.status.Load()
	return s != nil && s.Waiting && now-s.at < quietFor && !c.awaitsRepair()
}

// Refresh passes on what a poll of the source's metadata showed, unless the partition would ignore it or knows it already.
func (c *Copier) Refresh(s core.Source) {
	if c.isWaiting(c.now()) {
		return
	}
	next := refresh{s.ClusterID, s.TopicID, s.LeaderEpoch}
	if last := c.lastRefresh.Load(); last != nil && *last == next && c.isQuiet(c.now()) {
		return
	}
	c.passRefresh(s, next)
}

func (c *Copier) passRefresh(s core.Source, next refresh) {
	c.lastRefresh.Store(&next)
	c.refreshed.Store(&s)
	c.refreshing.Ask(c.spawn, func() {
		if s := c.refreshed.Swap(nil); s != nil {
			c.step(core.Refreshed{Source: *s}, nil)
		}
	})
}

// tick passes time.
func (c *Copier) tick() { c.ticking.Ask(c.spawn, func() { c.step(core.Tick{}, nil) }) }

// Send hands an event over from a goroutine that must not wait.
func (c *Copier) Send(ev core.Event) { c.spawn(func() { c.step(ev, nil) }) }

// step applies an event on the shard and carries the outcome out. data are the
// records that belong to a Fetched; they aren't touched once step has returned.
//
// Invariant I-141: once halted is set, no step changes the log: the flag is looked
// at on the shard, so that a promotion computed there sees the final log end.
func (c *Copier) step(ev core.Event, data []byte) {
	if c.halted.Load() {
		return
	}
	st, err := c.stepOnShard(ev, data)
	if err != nil {
		c.status.Store(&shown{at: c.now(), offline: err.Error()})
		c.started()
		return
	}
	if st.lower {
		c.set.hooks.LowerOffsets(c, st.cut)
	}
	for _, e := range st.out {
		c.dispatch(e, st.seq)
	}
}

// stepped is what one step leaves to be done outside the shard.
type stepped struct {
	out   []core.Effect
	seq   uint64
	lower bool // committed offsets are to follow cut
	cut   OwedCut
}

// OwedCut is a cut that committed offsets are to follow, and its number.
type OwedCut struct {
	End  types.Offset
	Made uint64
}

// stepOnShard applies an event and carries the log effects out.
func (c *Copier) stepOnShard(ev core.Event, data []byte) (stepped, error) {
	var st stepped
	err := c.part.Do(c.link.Detached(), func(o host.Owned) error {
		st.out = c.onShard(o, ev, data)
		c.seq++
		st.seq = c.seq
		if end, made, owed := o.CutOwed(); owed && made != c.asked && c.leading && !c.halted.Load() {
			st.lower, st.cut, c.asked = true, OwedCut{end, made}, made
		}
		return nil
	})
	return st, err
}

// CutFollowed lets clients read again after a cut that the committed offsets have
// followed.
func (c *Copier) CutFollowed(made uint64) {
	_ = c.part.Do(c.link.Detached(), func(o host.Owned) error { // a partition that is gone needs no release
		o.CutFollowed(made)
		return nil
	})
}

func (c *Copier) now() types.Millis { return c.link.Node.Now() }

// onShard shows the machine the record if it has changed, then the event, and
// gives the effects that are for outside.
func (c *Copier) onShard(o host.Owned, ev core.Event, data []byte) []core.Effect {
	c.stepping.Store(true) // before halted is read, so that FinalEnd sees one or the other
	defer c.stepping.Store(false)
	c.deferred = nil
	rec, rev := o.Record()
	if rec == nil || o.Log() == nil || c.halted.Load() {
		return nil
	}
	if c.machine == nil {
		o.Hold(false) // whatever an earlier copier was about to do, this one begins anew
	}
	c.setPolicy(o.Topic())
	if all := o.AllFetched(); c.revision != rev || c.leading != o.Leading() || c.allFetched != all {
		c.revision, c.leading, c.allFetched = rev, o.Leading(), all
		shown := core.RecordShown{Record: rec, Leading: c.leading, AllFetched: all || len(rec.ISR) == 1}
		if c.leading && c.policy.SharesFacts {
			shown.Saved = c.link.Node.Image().NewerSourceOffsets(c.id, rec.Mirror)
		}
		c.feed(o, shown, nil)
	}
	if c.leading && !c.allFetched && len(rec.ISR) > 1 && c.link.Ctx != nil {
		o.WhenAllFetched(func() { c.spawn(func() { c.step(nil, nil) }) })
	}
	if ev != nil {
		c.carrier.Observe(ev)
		c.feed(o, ev, data)
	}
	c.carrier.Release(shard{c: c, o: o})
	c.queueCheck(o)
	c.set.saver.notice(c)
	own := c.own(o)
	now := &shown{Status: c.machine.Status(c.now(), &own), at: c.now(), end: own.LogEnd, isFinal: c.isFinal(o, rec, &own), revision: rev}
	now.proposedAt = c.proposedAt
	if !now.Waiting && c.machine.IsCopying(now.Facts.LeaderEpoch) {
		now.confirmedIn = now.Facts.LeaderEpoch
	}
	if c.status.Store(now); !c.leading || now.Reason != "" || now.State == meta.MirrorPaused || c.seen.Load() != nil {
		c.started()
	}
	return c.deferred
}

// setPolicy tells the machine what has changed in the mirror's settings or the topic's configs.
func (c *Copier) setPolicy(topic config.Topic) {
	s := c.link.Settings()
	me := c.link.Node.Me()
	p := core.Policy{
		ClusterID: c.link.Node.ClusterID(), TopicID: c.id.Topic, Me: me.ID, BrokerEpoch: me.Epoch,
		EpochHeadroom: s.EpochHeadroom, ContinueOverGaps: c.continuesOverGaps(s),
		Compacted: topic.Compact, DeleteRetention: topic.DeleteRetentionMs, SeenEvery: seenEvery,
		KeepHistory: topic.Delete && c.link.ConfigPolicy().KeepsHistory(), Rules: c.rules.Core,
		SharesFacts: c.set.saver != nil, CountsRewrites: c.countsRewrites(),
	}
	switch {
	case c.machine == nil:
		c.machine = core.New(p)
	case p != c.policy:
		c.machine.Step(c.now(), nil, core.PolicyChanged{Policy: p}, &c.effects)
	}
	c.policy = p
	c.keepsHistory.Store(p.KeepHistory)
}

// seenEvery is how often what was seen of the source is written down, at the most.
const seenEvery = types.Millis(60_000)

// own is the log as it is now, for the machine.
func (c *Copier) own(o host.Owned) core.Own {
	own := core.Own{Log: replicaLog(o.Log().View()), Cleaned: o.Log().Cleaned()}
	if text, ok := o.Log().TimelineCheckpoint(); ok {
		if p := &c.checkpoint; p.text == nil || !bytes.Equal(p.text, text) {
			cp, err := timeline.ParseCheckpoint(text)
			*p = parsedCheckpoint{text: bytes.Clone(text), checkpoint: cp, ok: err == nil}
		}
		own.Checkpoint, own.HasCheckpoint = c.checkpoint.checkpoint, c.checkpoint.ok
	}
	return own
}

func replicaLog(v log.View) replica.Log {
	r := replica.Log{LogStart: v.LogStart, LogEnd: v.LogEnd, HighWatermark: v.HighWatermark}
	if v.History != nil {
		r.History = *v.History
	}
	return r
}

// feed steps the machine and carries its log effects out, until none are left.
func (c *Copier) feed(o host.Owned, ev core.Event, data []byte) {
	for ev != nil {
		own := c.own(o)
		c.effects.Reset()
		c.machine.Step(c.now(), &own, ev, &c.effects)
		ev = c.carrier.Carry(c.effects.List, shard{c, o, data})
	}
}
