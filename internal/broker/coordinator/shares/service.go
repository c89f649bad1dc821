// Package shares is the partition leader's part in share groups (KIP-932). It keeps the share
// sessions, reads the log for package delivery, and stores the result at the group's coordinator.
//
// A partition's state is in memory only while a session uses it. Requests do all the work, so
// there are no timers, and the only goroutine is the one that closes a session whose connection ended.
package shares

import (
	"context"
	"sync"
	"sync/atomic"

	"tidemark/internal/base/clock"
	"tidemark/internal/broker/api"
	"tidemark/internal/config"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/group/delivery"
	"tidemark/internal/core/group/share"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/mirror"
	"tidemark/internal/core/mutation"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/wire"
)

// Deps is what the service needs of its node.
type Deps struct {
	// Context carries the node's clock and ends with the node.
	Context    context.Context
	Config     *config.Broker
	Image      func() *meta.Image
	Partitions api.Partitions
	// Now returns the wall clock's time.
	Now    func() types.Millis
	Random func([]byte)
	// Store sends a request to the group's coordinator.
	Store func(context.Context, *wire.ShareStateRequest) (*wire.ShareStateResponse, error)
	// Rules are disabled only by the simulator.
	Rules mutation.ShareGroups
}

// Service serves the share sessions of one broker.
type Service struct {
	Deps
	// uptime is the clock of locks and retries, which never jumps.
	uptime func() types.Millis

	sessions, sessionPartitions atomic.Int64

	mu     sync.Mutex // guards groups and their users
	groups map[string]*group
}

// New returns a service without sessions.
func New(d Deps) *Service {
	start := clock.Now(d.Context)
	return &Service{Deps: d, groups: map[string]*group{}, uptime: func() types.Millis { return types.Millis(clock.Since(d.Context, start).Milliseconds()) }}
}

// enter returns a group, which stays in memory until the matching call of leave.
func (s *Service) enter(id string) *group {
	s.mu.Lock()
	defer s.mu.Unlock()
	g := s.groups[id]
	if g == nil {
		g = &group{Service: s, id: id, members: map[string]*session{}, partitions: map[meta.PartitionID]*partition{}}
		s.groups[id] = g
	}
	g.users++
	return g
}

func (s *Service) leave(g *group) {
	s.mu.Lock()
	defer s.mu.Unlock()
	g.users--
	if g.users == 0 {
		delete(s.groups, g.id)
	}
}

// settings are a group's configs at the start of a request.
type settings struct {
	config.Share
	delivery delivery.Settings
}

func (s *Service) settingsOf(groupID string) settings {
	c := s.Config.ShareGroup(mirror.GroupConfigs(s.Image(), groupID))
	return settings{c, delivery.Settings{LockDuration: c.RecordLockDurationMs, DeliveryLimit: int16(c.DeliveryCountLimit), MaxLocks: c.MaxRecordLocks}}
}

// call is one request in its session.
type call struct {
	*api.ShareRequest
	*group
	ctx      context.Context
	settings settings
	session  *session
	turn     uint64 // the session's turn, which a later request ends

	results []*api.SharePartitionResult
	byID    map[meta.PartitionID]*api.SharePartitionResult
}

// Serve implements api.Shares.
func (s *Service) Serve(ctx context.Context, req *api.ShareRequest) api.ShareResult {
	if req.Group == "" || len(req.Group) > share.MaxGroupIDBytes || req.Member == "" || len(req.Member) > share.MaxMemberIDBytes {
		return api.ShareResult{Err: wire.Errorf(wire.ErrInvalidRequest, "The group id or the member id is empty or too long.")}
	}
	g := s.enter(req.Group)
	defer s.leave(g)
	c := &call{ShareRequest: req, group: g, ctx: ctx, settings: s.settingsOf(req.Group), byID: map[meta.PartitionID]*api.SharePartitionResult{}}
	if err := c.updateSession(); err != nil {
		if api.CodeOf(err) == errcode.ShareSessionLimitReached {
			_, _ = clock.Wait(ctx, req.MaxWait, req.Draining) // clients retry at once
		}
		return api.ShareResult{Err: err}
	}
	c.acknowledge()
	switch {
	case req.Epoch == api.ShareCloseEpoch:
		g.closeSession(ctx, c.session, c.isCurrent)
	case req.MaxRecords > 0:
		c.fetch()
	}
	return api.ShareResult{LockDuration: c.settings.RecordLockDurationMs, Partitions: c.results}
}

// result returns the partition's entry in the response.
func (c *call) result(id meta.PartitionID) *api.SharePartitionResult {
	r := c.byID[id]
	if r == nil {
		r = &api.SharePartitionResult{PartitionID: id}
		c.byID[id], c.results = r, append(c.results, r)
	}
	return r
}

// led is a partition that this broker leads.
type led struct {
	log   api.Partition
	epoch types.LeaderEpoch
	// mirrored is set while the log may still be truncated to follow a source.
	mirrored bool
}

// lookUp returns a partition that this broker leads and the client may read.
func (c *call) lookUp(id meta.PartitionID) (led, error) {
	image := c.Image()
	if _, ok := image.Topic(id.Topic); !ok {
		return led{}, wire.ErrUnknownTopicID
	}
	if !c.MayRead(id.Topic) {
		return led{}, wire.ErrTopicAuthorizationFailed
	}
	record, _ := image.Partition(id.Topic, id.Number)
	if record == nil {
		return led{}, wire.ErrUnknownTopicOrPartition
	}
	log, err := c.Deps.Partitions.Get(id.Topic, id.Number)
	if err != nil {
		return led{}, err
	}
	return led{log: log, epoch: record.LeaderEpoch, mirrored: !record.IsOwn()}, nil
}
