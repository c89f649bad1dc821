package shares

import (
	"context"
	"math"
	"slices"

	"tidemark/internal/base/clock"
	"tidemark/internal/broker/api"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	"tidemark/internal/protocol/wire"
)

// The most partitions in one session, and in all sessions of a broker.
const (
	maxPartitionsPerSession = 50_000
	maxSessionPartitions    = 500_000
)

// maxUnusable is how many partitions a session keeps that did not exist, or were denied to the client, when it added them.
const maxUnusable = 100

// session is a member's share session. Its group's lock guards it.
type session struct {
	member string
	epoch  int32 // of the next request
	// turn counts the requests. One that still waits when the next arrives acquires nothing more.
	turn   uint64
	closed bool

	// parts is replaced, never changed in place, so that a fetch can walk it without the lock.
	parts []*sessionPart
	byID  map[meta.PartitionID]*sessionPart
	// forgotten counts the parts that are kept only for the records that the member holds.
	forgotten int
	unusable  int

	// news has a token when a fetch should look again.
	news chan struct{}
	// connection ends with the connection of the latest request; unwatch stops waiting for that.
	connection <-chan struct{}
	unwatch    func() bool
}

// sessionPart is a partition in a session.
type sessionPart struct {
	*partition
	fetching, unusable bool
	// watched is the log whose progress wakes the session.
	watched api.Partition
	unwatch func()
}

func (s *session) wake() {
	clock.Signal(s.news)
}

// isCurrent reports whether the call is still its session's latest request.
func (c *call) isCurrent() bool { return !c.session.closed && c.session.turn == c.turn }

// updateSession finds or opens the request's session and applies its changes.
func (c *call) updateSession() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.members[c.Member]
	if err := c.admit(s); err != nil {
		return err
	}
	if s == nil {
		s = &session{member: c.Member, byID: map[meta.PartitionID]*sessionPart{}, news: make(chan struct{}, 1)}
		c.members[c.Member] = s
		c.sessions.Add(1)
		c.enter(c.id)
	}
	s.turn++
	s.epoch = c.Epoch%math.MaxInt32 + 1
	c.session, c.turn = s, s.turn
	c.watchConnection()
	if c.Epoch == api.ShareOpenEpoch { // a member that opens its session again keeps its locks
		for _, part := range s.parts {
			s.setFetching(part, false)
		}
	}
	if c.IsFetch && c.Epoch != api.ShareCloseEpoch {
		c.addPartitions()
	}
	for _, id := range c.Forgotten {
		if part := s.byID[id]; part != nil {
			s.setFetching(part, false)
		}
	}
	return nil
}

// admit decides whether the request fits the member's session, which may be nil.
func (c *call) admit(s *session) error {
	opens := c.Epoch == api.ShareOpenEpoch
	switch {
	case opens && !c.IsFetch:
		return errcode.InvalidShareSessionEpoch
	case opens && slices.ContainsFunc(c.ShareRequest.Partitions, func(p api.SharePartition) bool { return len(p.Acknowledgements) > 0 }):
		return wire.Errorf(wire.ErrInvalidRequest, "A request that opens a share session cannot acknowledge records.")
	case opens && s == nil && c.sessions.Load() >= int64(c.settings.MaxSessions):
		return wire.Errorf(errcode.ShareSessionLimitReached, "The broker has reached group.share.max.share.sessions.")
	case !opens && s == nil:
		return errcode.ShareSessionNotFound
	case !opens && c.Epoch != api.ShareCloseEpoch && c.Epoch != s.epoch:
		return errcode.InvalidShareSessionEpoch
	}
	added, size := 0, 0
	for _, p := range c.ShareRequest.Partitions {
		if s == nil || s.byID[p.PartitionID] == nil {
			added++
		}
	}
	if s != nil {
		size = len(s.parts)
	}
	if added > 0 && (size+added > maxPartitionsPerSession || c.sessionPartitions.Load()+int64(added) > maxSessionPartitions) {
		return wire.Errorf(errcode.ShareSessionLimitReached, "A share session holds at most %d partitions, and all sessions of a broker %d.", maxPartitionsPerSession, maxSessionPartitions)
	}
	return nil
}

// watchConnection has the session closed when the request's connection ends.
func (c *call) watchConnection() {
	s, g, connection := c.session, c.group, c.ctx.Done()
	if s.connection == connection {
		return
	}
	if s.unwatch != nil {
		s.unwatch()
	}
	s.connection = connection
	s.unwatch = context.AfterFunc(c.ctx, func() {
		g.closeSession(g.Context, s, func() bool { return s.connection == connection })
	})
}

func (c *call) addPartitions() {
	s := c.session
	for _, p := range c.ShareRequest.Partitions {
		part := s.byID[p.PartitionID]
		if part == nil {
			_, err := c.lookUp(p.PartitionID)
			unusable := err == wire.ErrUnknownTopicID || err == wire.ErrUnknownTopicOrPartition || err == wire.ErrTopicAuthorizationFailed
			if unusable && s.unusable >= maxUnusable {
				// The client takes the partition for added, so it must open its session again.
				c.result(p.PartitionID).FetchErr, s.epoch = err, api.ShareOpenEpoch
				continue
			}
			if unusable {
				s.unusable++
			}
			part = &sessionPart{partition: c.attach(p.PartitionID, s), fetching: true, unusable: unusable}
			s.byID[p.PartitionID], s.parts = part, append(s.parts, part)
			c.sessionPartitions.Add(1)
		} else if part.fetching {
			continue
		}
		s.setFetching(part, true)
		if part.claim != nil {
			part.claim.checkAt = 0 // an operator may have reset the group while it had no members
		}
	}
}

func (s *session) setFetching(part *sessionPart, fetching bool) {
	switch {
	case part.fetching == fetching:
	case fetching:
		s.forgotten--
	default:
		s.forgotten++
	}
	part.fetching = fetching
}

// prune removes the forgotten partitions in which the member has nothing left to acknowledge.
func (c *call) prune() {
	s := c.session
	if s.forgotten == 0 || s.closed {
		return
	}
	s.parts = slices.DeleteFunc(slices.Clone(s.parts), func(part *sessionPart) bool {
		needed := part.fetching || part.isLoaded() && (part.claim.state.Holds(s.member) || part.claim.isUnsaved())
		if !needed {
			s.forgotten--
			c.removePart(s, part)
		}
		return !needed
	})
}

func (g *group) removePart(s *session, part *sessionPart) {
	if part.unwatch != nil {
		part.unwatch()
	}
	if part.unusable {
		s.unusable--
	}
	delete(s.byID, part.id)
	g.sessionPartitions.Add(-1)
	g.detach(part.partition, s)
}

// closeSession releases the member's records and ends its session, if that is still due once the lock is held.
func (g *group) closeSession(ctx context.Context, s *session, due func() bool) {
	settings := g.settingsOf(g.id).delivery
	g.mu.Lock()
	defer g.mu.Unlock()
	if s.closed || !due() {
		return
	}
	s.closed = true
	if s.unwatch != nil {
		s.unwatch()
	}
	delete(g.members, s.member)
	for _, part := range s.parts {
		if part.isLoaded() {
			g.change(part.partition, settings, func() { part.claim.state.Release(s.member, settings) })
		}
	}
	// The first exchange may have been under way. If the release is not stored, only delivery counts are lost.
	for i := 0; i < 2 && (g.exchanging != nil || len(g.pending) > 0); i++ {
		g.exchange(ctx)
	}
	for _, part := range s.parts {
		g.removePart(s, part)
	}
	g.sessions.Add(-1)
	g.leave(g)
}
