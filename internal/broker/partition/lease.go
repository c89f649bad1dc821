package partition

import (
	"sync"

	"tidemark/internal/core/replica"
	"tidemark/internal/core/types"
)

// fetchSlackMs is how much longer than replica.fetch.wait.max.ms a follower may take for its next fetch.
const fetchSlackMs = 3000

// followerContacts remembers when each broker last fetched from this one. It is by broker, because a fetch session
// does not name its idle partitions.
type followerContacts struct {
	timeout types.Millis

	mu   sync.Mutex
	last map[types.BrokerID]types.Millis
}

// FetchedBy notes a follower's Fetch request.
func (set *Set) FetchedBy(id types.BrokerID) {
	if _, known := set.env.image().Broker(id); !known {
		return
	}
	c := set.env.contacts
	c.mu.Lock()
	defer c.mu.Unlock()
	c.last[id] = set.env.ticks()
}

func (e *environment) isFetchedBy(id types.BrokerID) bool {
	c := e.contacts
	c.mu.Lock()
	defer c.mu.Unlock()
	at, ok := c.last[id]
	return ok && e.ticks()-at < c.timeout
}

// IsFollowed reports whether any broker still fetches from this one.
func (set *Set) IsFollowed() bool {
	for b := range set.env.image().Brokers() {
		if set.env.isFetchedBy(b.ID) {
			return true
		}
	}
	return false
}

// IsFollowedByAll reports whether this broker has in-sync followers, all of which still fetch from it.
// One that has been elected in its place would have stopped.
func (set *Set) IsFollowedByAll() bool {
	hasFollower := false
	for p := range set.env.image().Partitions() {
		r := p.Record
		if r == nil || r.Leader != set.env.nodeID || len(r.ISR) < 2 {
			continue
		}
		if !replica.ServesWithoutLease(r, set.env.isFetchedBy) {
			return false
		}
		hasFollower = true
	}
	return hasFollower
}

// lacksLease reports whether the lease of a registration may have ended.
func (p *Partition) lacksLease(of types.BrokerEpoch) bool {
	return p.env.ended != nil && p.env.ended(of)
}

// mayDelete reports whether this node may remove records other than on a request of its leader or a client. Without
// its lease it may have missed a failover, a return or a longer retention (R10). It runs on the shard.
func (p *Partition) mayDelete() bool {
	switch {
	case p.env.rules.DeletesWithoutLease:
		return true
	case p.leading:
		return !p.lacksLease(p.record.LeaderBrokerEpoch)
	}
	return p.env.lapsed == nil || !p.env.lapsed()
}

// mayBeReplaced reports whether neither the lease nor the followers show that this node still leads (R10).
func (p *Partition) mayBeReplaced(of types.BrokerEpoch) bool {
	if !p.lacksLease(of) {
		return false
	}
	if p.env.expired == nil || p.env.expired(of) {
		return true
	}
	r, _ := p.env.image().Partition(p.id, p.tp.Partition)
	if r == nil || r.Leader != p.env.nodeID {
		return true
	}
	if p.serving.Load().unclean && len(r.ISR) < len(r.Replicas) {
		return true // a replica outside the ISR can be elected without a sign
	}
	return !replica.ServesWithoutLease(r, p.env.isFetchedBy)
}

// LeaderEpoch returns the epoch in which this node leads the partition under its lease, or why it does not.
// Role changes, returns and the archive rely on it.
func (p *Partition) LeaderEpoch() (types.LeaderEpoch, error) {
	s := p.serving.Load()
	if s.err == nil && p.lacksLease(s.registration) {
		return s.epoch, errLapsed
	}
	return s.epoch, s.err
}

// ServesReads reports whether consumers can read committed records here, for which a leader needs no lease.
func (p *Partition) ServesReads() bool { return p.serving.Load().err == nil }

// ServingEpoch is LeaderEpoch for clients and coordinators, which may do without the lease.
func (p *Partition) ServingEpoch() (types.LeaderEpoch, error) {
	s := p.serving.Load()
	if s.err == nil && p.mayBeReplaced(s.registration) {
		return s.epoch, errLapsed
	}
	return s.epoch, s.err
}
