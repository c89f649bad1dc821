package partition

import (
	"maps"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/replica"
	"tidemark/internal/core/types"
)

// A replica whose log starts later than its leader's would have all replicas delete the difference once it leads.
// Unless retention allows that, it stays out of the ISR, and the leader has it copy the log again (R15). A member of
// the ISR or ELR is exempt: it can be elected at any time, so it must never empty its log. So is a replica that the
// leader has proposed for the ISR, because that change can be committed at any time.

const (
	// clockSkewMs is how much earlier than its leader a follower may find a record expired.
	clockSkewMs types.Millis = 60_000
	// sourceDeletionMs is how long a mirror's new leader may need to repeat a deletion of the source that its
	// predecessor had followed. It defers some deletions for two minutes.
	sourceDeletionMs types.Millis = 180_000
)

// lateStart is a follower outside the ISR that lacks the leader's oldest records.
type lateStart struct {
	start types.Offset
	epoch types.LeaderEpoch
	since types.Millis // by ticks
	// recopy is set once its fetches are rejected as out of range, which makes it restart at the leader's log start.
	recopy bool
}

// lacksOldest reports whether a fetch comes from such a follower. It runs on the shard.
func (p *Partition) lacksOldest(f replica.FollowerFetch) bool {
	known := p.knownLateStarts()
	late, isKnown := known[f.Replica]
	if !p.startsTooLate(f) {
		if isKnown {
			known = maps.Clone(known)
			delete(known, f.Replica)
			p.lateStarts.Store(&known)
		}
		return false
	}
	if !isKnown || late.start != f.LogStart || late.epoch != f.LeaderEpoch {
		late = lateStart{start: f.LogStart, epoch: f.LeaderEpoch, since: f.Now}
	}
	wasDue := late.recopy
	isEmpty := f.Offset == f.LogStart
	late.recopy = isEmpty || !p.record.IsMirror() || f.Now-late.since >= sourceDeletionMs
	next := map[types.BrokerID]lateStart{}
	maps.Copy(next, known)
	next[f.Replica] = late
	p.lateStarts.Store(&next)
	if late.recopy && !wasDue {
		p.env.logger.Warn("a replica lacks the oldest records of its leader, and will copy the log again",
			"partition", p.tp.String(), "follower", f.Replica, "from", p.log.View().LogStart, "to", f.LogStart)
		p.moved.fire()
	}
	return true
}

func (p *Partition) startsTooLate(f replica.FollowerFetch) bool {
	if f.LogStart <= p.log.View().LogStart || p.env.rules.Leader.JoinAboveLogStart {
		return false
	}
	if slices.Contains(p.leader.MaximalISR(), f.Replica) || slices.Contains(p.record.ELRIDs(), f.Replica) {
		return false
	}
	limits := p.env.retention()(meta.PartitionID{Topic: p.id, Number: p.tp.Partition}, p.record)
	keeps, err := limits.KeepBelow(p.log, f.LogStart, p.env.now()+clockSkewMs)
	// Records that cannot be read here cannot be copied either.
	return keeps && err == nil
}

// leaderMayLack reports whether the leader's log may start at an offset because it never had the records below, which
// this follower must then save in its vault (R28). That is so after the election of a replica outside the ISR and ELR,
// until this one has caught up.
func (p *Partition) leaderMayLack(start types.Offset) bool {
	v, elected := p.log.View(), p.record.OutsiderEpoch
	if elected == 0 || lastEpoch(v, v.LogEnd) >= elected || p.record.InISR(p.env.nodeID) || p.env.rules.TrustOutsiderStart {
		return false
	}
	limits := p.env.retention()(meta.PartitionID{Topic: p.id, Number: p.tp.Partition}, p.record)
	keeps, err := limits.KeepBelow(p.log, start, p.env.now())
	return keeps && err == nil // records that cannot be read cannot be saved either
}

func (p *Partition) knownLateStarts() map[types.BrokerID]lateStart {
	if known := p.lateStarts.Load(); known != nil {
		return *known
	}
	return nil
}

// mustRecopy reports whether a follower with this log start has to restart its log. A leader that may have been replaced
// does not demand that. Any goroutine may call it.
func (p *Partition) mustRecopy(s *serving, follower types.BrokerID, start, leaderStart types.Offset) bool {
	late := p.knownLateStarts()[follower]
	return late.recopy && late.start == start && late.epoch == s.epoch && start > leaderStart && !p.lacksLease(s.registration)
}
