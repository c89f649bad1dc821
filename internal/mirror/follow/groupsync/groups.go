package groupsync

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/broker/coordinator"
	"tidemark/internal/core/group"
	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/eventlog"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/status"
	"tidemark/internal/protocol/source"
	"tidemark/internal/protocol/wire"
	"tidemark/internal/storage/history"
)

// Syncer copies the offsets that groups commit at the source: only into
// groups without members here, and never beyond our log end.
type Syncer struct {
	link       *host.Link
	peers      *peer.Router
	rounds     atomic.Uint64
	finalSyncs atomic.Int32  // how many are running
	writing    chan struct{} // one token; see lockWrites
	due        chan struct{} // asks for a round before the interval is over
	endsRead   chan struct{}

	mu sync.Mutex
	// guards the following
	groups map[string]*syncedGroup
	told   toldEnds
	// missing has the copied offsets that the source no longer shows, until their deletion is settled.
	missing      map[string]missingOffsets
	offsetsTopic offsetsTopic
	// left has the deletions that were confirmed while another node coordinated the group.
	left map[string]leftDeletion
	// kept has the offsets that the source no longer has and that stay here, of the groups that this node coordinates.
	kept map[string]groupOffsets
	// shares has the settings of share groups, and configured the groups that have any at the source.
	shares     map[string]*shareSettings
	configured configuredGroups
	// topicIDs has the source's ids of the topics with committed offsets, as last described.
	topicIDs map[string]types.TopicID
	// contactSince and contactUntil are wall-clock times; see Contact.
	contactSince, contactUntil types.Millis

	// beforeStart has the source's groups as the history knew them, until a round has been compared with them.
	beforeStart map[string]history.LastGroup

	// askedAt is when SyncNow was last called, and readAt is the time of Readings.
	askedAt time.Time
	readAt  types.Millis
	// changedAt and ends are the results of LastRead. leaders is replaced, never changed.
	changedAt types.Millis
	ends      SourceEnds
	leaders   map[types.TopicPartition]types.BrokerID
	holds     []hold

	owed owedCuts
}

// syncedGroup is one group as last seen at the source and written here.
type syncedGroup struct {
	kind       string    // as the source says: classic, consumer
	at         time.Time // when the source's offsets were last read and offered here
	offered    time.Time // when they were last offered to the coordinator here
	elsewhere  bool      // another node coordinates the group here
	source     map[types.TopicPartition]source.CommittedOffset
	copied     groupOffsets                               // source, when it was last written
	pending    map[types.TopicPartition]bool              // beyond our log end
	readIn     map[types.TopicPartition]types.LeaderEpoch // the local leader epoch in which a pending offset was read
	written    bool                                       // everything but pending is here
	targets    map[types.TopicPartition]meta.Revision     // see targetsOf; as of when source was offered
	lowerings  uint64                                     // counts the lowerings that awaitAgain and SetBack have seen
	hasMembers bool
	emptied    bool   // the source has since deleted all of the offsets in source
	round      uint64 // the newest that read source
	err        string
	seenAt     types.Millis // when the source last had the offsets in source
}

// The reasons of GroupSync.
const (
	groupPending      = "PENDING"        // our log hasn't got there
	groupLocalMembers = "LOCAL_MEMBERS"  // the group is in use here: it is left alone
	groupCut          = "GROUP_CUT"      // the log was cut below it
	groupClamped      = "CLAMPED"        // a failover took the log with less
	groupDiffers      = "DIFFERS"        // something else wrote it here
	groupDeleted      = "SOURCE_DELETED" // the source no longer has it
)

// groupOfferedAnew is how often offsets are offered that haven't changed. What was
// written may be gone since: lowered by a cut that the log has long passed again,
// or near the end of its retention, which the source still waits for.
const groupOfferedAnew = time.Minute

// isCurrent reports whether a group's offsets need not be offered now.
func (s *syncedGroup) isCurrent(offsets map[types.TopicPartition]source.CommittedOffset, now time.Time) bool {
	return s != nil && s.written && len(s.pending) == 0 && now.Sub(s.offered) < groupOfferedAnew && maps.Equal(s.source, offsets)
}

// groupsPerRound bounds the groups that one OffsetFetch round asks about at a time.
const groupsPerRound = 1000

// New returns a syncer that reaches leaders and coordinators through peers. The caller runs Loop.
func New(link *host.Link, peers *peer.Router) *Syncer {
	g := &Syncer{
		link: link, peers: peers, writing: make(chan struct{}, 1), groups: map[string]*syncedGroup{},
		topicIDs: map[string]types.TopicID{}, missing: map[string]missingOffsets{}, shares: map[string]*shareSettings{},
		due: make(chan struct{}, 1), endsRead: make(chan struct{}, 1), left: map[string]leftDeletion{},
		kept: map[string]groupOffsets{},
	}
	g.writing <- struct{}{}
	return g
}

// Loop syncs every mirror.group.sync.ms while the mirror runs.
func (g *Syncer) Loop() {
	beforeStart := g.link.Past.LastGroups(g.link.Name)
	g.mu.Lock()
	g.beforeStart = beforeStart
	g.mu.Unlock()
	fails := 0
	var previous time.Time // when the last successful round began
	for {
		if _, err := clock.Wait(g.link.Ctx, mirrorconfig.Duration(g.link.Settings().GroupSyncMs), g.due); err != nil {
			return
		}
		if !g.link.IsRunning() || g.link.Client == nil {
			continue
		}
		if _, met := g.link.Health.Last(host.SyncMetadata); !met {
			continue // the source has not been reached yet
		}
		began := clock.Now(g.link.Ctx)
		g.link.Health.Begin(host.SyncGroups)
		if reached, err := g.sync(source.Skipping(g.link.Ctx, g.link.IsSilent), false); err != nil {
			g.link.NoteFault(host.SyncGroups, err)
			if !reached {
				fails++
				host.Sleep(g.link.Ctx, g.link.Backoff(fails))
			}
			continue
		}
		fails = 0
		g.noteRead(began, previous)
		previous = began
		g.link.Health.OK(host.SyncGroups)
	}
}

// forgetOthers drops what is known of groups that the source no longer lists, and notes their offsets as missing.
func (g *Syncer) forgetOthers(names []string, round uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for name, s := range g.groups {
		if _, ok := slices.BinarySearch(names, name); !ok {
			g.noteMissing(name, s, nil, round)
			delete(g.groups, name)
		}
	}
}

// hasNews removes the offsets of topics that are not mirrored, and reports whether the rest must be written,
// and whether it differs from what was read before.
func (g *Syncer) hasNews(name string, offsets groupOffsets, round uint64) (news, isNew bool) {
	f := g.link.Filter()
	maps.DeleteFunc(offsets, func(tp types.TopicPartition, _ source.CommittedOffset) bool { return !f.Topic(tp.Topic) })
	targets := g.targetsOf(offsets)
	g.note(name, func(s *syncedGroup) {
		now := clock.Now(g.link.Ctx)
		g.noteMissing(name, s, offsets, round)
		s.emptied = len(offsets) == 0
		if s.emptied { // no write follows that would clear it
			s.err = ""
		}
		s.seenAt = g.link.Node.Now()
		isNew = !s.emptied && !maps.Equal(s.source, offsets)
		if news = !s.isCurrent(offsets, now) || !maps.Equal(s.targets, targets); !news {
			s.at, s.err, s.round = now, "", max(s.round, round)
		}
	})
	return news && len(offsets) > 0, isNew
}

// targetsOf returns, for each partition that is being mirrored, when its local topic was created. Offsets must
// be written again when that changes: a writable or fenced partition does not take them, and a deleted topic loses them.
func (g *Syncer) targetsOf(offsets groupOffsets) map[types.TopicPartition]meta.Revision {
	image, targets := g.link.Node.Image(), make(map[types.TopicPartition]meta.Revision, len(offsets))
	for tp := range offsets {
		if _, rec := host.PartitionByName(image, tp); rec != nil && !rec.IsOwn() && !core.MayGoBack(rec) {
			topic, _ := image.TopicByName(tp.Topic)
			targets[tp] = topic.CreateRevision
		}
	}
	return targets
}

// awaitAgain has offsets wait for their records again after the log of a former primary was truncated.
// The source's offsets are still valid then, unlike after a truncation at the source.
func (g *Syncer) awaitAgain(lowered []coordinator.Lowered) {
	for _, l := range lowered {
		_, rec := host.PartitionByName(g.link.Node.Image(), l.TopicPartition)
		if rec == nil || rec.IsOwn() || len(rec.Promotions) == 0 {
			continue
		}
		g.note(l.Group, func(s *syncedGroup) {
			s.lowerings++
			if _, known := s.source[l.TopicPartition]; known {
				s.pending = maps.Clone(s.pending) // List reads the old map without the lock
				s.pending[l.TopicPartition], s.readIn[l.TopicPartition] = true, rec.LeaderEpoch
			}
		})
	}
}

// write offers offsets to the coordinator, unless a later round has read newer ones.
func (g *Syncer) write(ctx context.Context, name string, offsets groupOffsets, round uint64) error {
	unlock, err := g.lockWrites(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	var stale bool
	var lowerings uint64
	g.note(name, func(s *syncedGroup) { stale, lowerings = s.round > round, s.lowerings })
	if stale || g.isHeld(ctx, offsets) {
		return nil
	}
	list, targets := make([]coordinator.OffsetAndMeta, 0, len(offsets)), g.targetsOf(offsets)
	for _, tp := range host.InOrder(offsets, host.Itself) {
		_, rec := host.PartitionByName(g.link.Node.Image(), tp)
		if g.isPinned(name, tp) || rec != nil && core.MayGoBack(rec) { // an abandoned failback needs this cluster's own offsets
			continue
		}
		o := offsets[tp]
		list = append(list, coordinator.OffsetAndMeta{TopicPartition: tp, Offset: o.Offset, LeaderEpoch: o.Epoch, Metadata: o.Metadata})
	}
	res, err := g.offer(ctx, name, list)
	if res.HasMembers && g.finalSyncs.Load() > 0 {
		res.HasMembers, err = g.overrideIdleMembers(ctx, name, list)
	}
	elsewhere := errors.Is(err, wire.ErrNotCoordinator)
	if elsewhere {
		err = nil // the node that coordinates the group does it; or, at a start, the next round
	}
	g.note(name, func(s *syncedGroup) {
		s.elsewhere, s.targets = elsewhere, targets
		s.source, s.written, s.hasMembers, s.err = offsets, err == nil && !elsewhere, res.HasMembers, ""
		if s.written {
			s.at = clock.Now(g.link.Ctx)
			s.offered, s.round = s.at, max(s.round, round)
		}
		if s.written && !res.HasMembers {
			s.copied = offsets
		}
		waited, waitedIn := s.pending, s.readIn
		s.pending, s.readIn = map[types.TopicPartition]bool{}, map[types.TopicPartition]types.LeaderEpoch{}
		if err != nil {
			s.err = err.Error()
		}
		if res.HasMembers || s.lowerings != lowerings {
			s.written = false // to be tried again once they are gone, or in the next round
		}
		for _, p := range res.Pending {
			tp := p.TopicPartition
			switch _, rec := host.PartitionByName(g.link.Node.Image(), tp); {
			case rec == nil:
				s.pending[tp] = true
			case rec.IsMirror():
				s.pending[tp], s.readIn[tp] = true, rec.LeaderEpoch
			case waited[tp]: // what the source commits after a partition's promotion is not about this log
				s.pending[tp], s.readIn[tp] = true, waitedIn[tp]
			}
		}
	})
	return err
}

func (g *Syncer) note(name string, f func(*syncedGroup)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	s := g.groups[name]
	if s == nil {
		s = &syncedGroup{}
		g.groups[name] = s
	}
	f(s)
}

// clampEvent says that a failover took less of a log than a group had read.
func (g *Syncer) clampEvent(name string, tp types.TopicPartition, from, to types.Offset) status.Event {
	return status.Event{
		At: g.link.Node.Now(), Mirror: g.link.Name, Kind: eventlog.GroupClamped, Group: name, Topic: tp.Topic, Partition: tp.Partition, From: to, To: from,
		Message: fmt.Sprintf("group %s was at offset %d of %s at the source; the log failed over at %d, so its committed "+
			"offset is %d", name, from, tp, to, to),
	}
}

// TellLowered tells each offset that a cut took back.
func tellLowered(env *host.Env, name string, list []coordinator.Lowered) {
	for _, l := range list {
		env.Emit(status.Event{
			At: env.Node.Now(), Mirror: name, Kind: "GROUP_CUT", Group: l.Group, Topic: l.TopicPartition.Topic, Partition: l.TopicPartition.Partition, From: l.To, To: l.From,
			Message: fmt.Sprintf("group %s was at offset %d of %s, which was truncated at %d: its committed offset is now %d", l.Group, l.From, l.TopicPartition, l.Cut, l.To),
		})
	}
}

// writeWaiting writes the pending offsets of the groups coordinated here, up to the promoted ends.
// It drops those of a topic's predecessor, and those that were read after the promotion, during a failback that was then undone.
func (g *Syncer) writeWaiting(ctx context.Context, promoted []coordinator.Cut) error {
	cuts := make(map[types.TopicPartition]coordinator.Cut, len(promoted))
	for _, c := range promoted {
		cuts[c.TopicPartition] = c
	}
	waiting, err := g.storedWaiting(ctx, cuts)
	if err != nil {
		return err
	}
	image := g.link.Node.Image()
	g.mu.Lock()
	for name, s := range g.groups {
		s.pending = maps.Clone(s.pending) // List reads the old map without the lock
		for tp := range s.pending {
			cut, isPromoted := cuts[tp]
			if !isPromoted || s.hasMembers {
				continue
			}
			readAfterPromotion := cut.OwnEpoch > 0 && s.readIn[tp] >= cut.OwnEpoch // older brokers send no epoch
			if readAfterPromotion || s.mayBeOfPredecessor(image, tp) {
				delete(s.pending, tp)
				continue
			}
			if waiting[name] == nil {
				waiting[name] = groupOffsets{}
			}
			waiting[name][tp] = s.source[tp]
		}
	}
	g.mu.Unlock()
	var faults []error
	for _, name := range slices.Sorted(maps.Keys(waiting)) {
		if err := g.writeTaken(ctx, name, waiting[name], cuts); err != nil {
			faults = append(faults, fmt.Errorf("group %s: %w", name, err))
		}
	}
	return errors.Join(faults...)
}

// mayBeOfPredecessor reports whether an offset was read for an earlier topic of the same name. Of one that was read before
// any copy existed, that is assumed once the source no longer has it.
func (s *syncedGroup) mayBeOfPredecessor(image *meta.Image, tp types.TopicPartition) bool {
	created, hadCopy := s.targets[tp]
	if !hadCopy {
		return s.emptied
	}
	topic, exists := image.TopicByName(tp.Topic)
	return !exists || topic.CreateRevision != created
}

// writeTaken writes a group's waiting offsets, up to the promoted ends, unless it has committed there since.
func (g *Syncer) writeTaken(
	ctx context.Context, name string, offsets groupOffsets, cuts map[types.TopicPartition]coordinator.Cut,
) error {
	ends := coordinator.Ends{}
	var list []coordinator.OffsetAndMeta
	var clamped []status.Event
	for _, tp := range host.InOrder(offsets, host.Itself) {
		o := offsets[tp]
		end := cuts[tp].Offset
		if g.isPinned(name, tp) {
			g.note(name, func(s *syncedGroup) { delete(s.pending, tp) })
			continue
		}
		m := coordinator.OffsetAndMeta{TopicPartition: tp, Offset: o.Offset, LeaderEpoch: o.Epoch, Metadata: o.Metadata}
		m.Promotion, ends[tp] = cuts[tp], end
		if m.Offset > end {
			clamped = append(clamped, g.clampEvent(name, tp, m.Offset, end))
			m.Offset, m.LeaderEpoch = end, types.NoLeaderEpoch
			m.Metadata = group.PortableMetadata(m.Metadata)
		}
		list = append(list, m)
	}
	res, err := g.link.Groups.SyncOffsetsWithin(ctx, name, list, ends)
	switch {
	case errors.Is(err, wire.ErrNotCoordinator):
		return nil
	case err != nil:
		return err
	case res.HasMembers: // they have taken over, so a repeated failover must not write these either
		clamped = nil
	}
	for _, e := range clamped {
		if !slices.Contains(res.Superseded, types.TopicPartition{Topic: e.Topic, Partition: e.Partition}) {
			g.link.Emit(e)
		}
	}
	g.note(name, func(s *syncedGroup) {
		for _, o := range list {
			if !slices.Contains(res.Pending, o) {
				delete(s.pending, o.TopicPartition)
			}
		}
	})
	return nil
}
