// Package handover prepares running clients for a return to Kafka. It ends their group memberships, and makes them
// forget the leader epochs of those topics for which Kafka's cannot be raised.
//
// It stands in front of the request handlers and follows the return's record, so every node acts
// alike and a restart loses nothing. See docs/internals/return.md.
package handover

import (
	"context"
	"slices"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/broker/api"
	"tidemark/internal/broker/clients"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/group"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/clientinfo"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/wire"
)

// Deps is what the service needs of its node.
type Deps struct {
	NodeID  types.BrokerID
	Image   func() *meta.Image
	Now     func() types.Millis
	Clients *clients.Registry
	// Offsets returns the committed offsets of a group that this node coordinates.
	Offsets func(ctx context.Context, group string) ([]group.OffsetEntry, errcode.Code)
	// DescribeConsumer describes a KIP-848 group that this node coordinates.
	DescribeConsumer func(ctx context.Context, group string) (group.ConsumerDescription, errcode.Code)
	// MirrorsGroup reports whether a mirror copies a group.
	MirrorsGroup func(m *meta.MirrorRecord, group string) bool
	// WriteMarker appends a transaction marker to a partition that this node leads.
	WriteMarker func(ctx context.Context, m api.TxnMarker, tp types.TopicPartition) wire.ErrCode
}

// Service is one node's part in handovers.
type Service struct {
	Deps
	latest atomic.Pointer[view]
}

// New returns a service, which starts no goroutine.
func New(d Deps) *Service {
	s := &Service{Deps: d}
	s.latest.Store(&view{})
	return s
}

// view is the handovers in one image.
type view struct {
	image *meta.Image
	all   []*handover
	// until is when the first of them ends, or 0.
	until types.Millis
}

// handover is that of one return.
type handover struct {
	mirror *meta.MirrorRecord
	// watchesAny is not set while clients only have to leave their groups.
	watchesAny   bool
	readers      *readers
	regexMembers *regexMembers
}

// current returns the handovers in progress, or nil.
func (s *Service) current() *view {
	for {
		old := s.latest.Load()
		v := old
		if image := s.Image(); old.image != image || old.until > 0 && s.Now() >= old.until {
			if v = s.viewOf(image, old); !s.latest.CompareAndSwap(old, v) {
				continue
			}
		}
		if len(v.all) == 0 {
			return nil
		}
		return v
	}
}

func (s *Service) viewOf(image *meta.Image, old *view) *view {
	v := &view{image: image}
	for e := range image.Mirrors() {
		ret := e.Record.Return
		if ret == nil || !e.Record.IsHandingOver(s.Now()) {
			continue
		}
		h := &handover{mirror: e.Record, readers: newReaders(), regexMembers: newRegexMembers()}
		h.watchesAny = slices.ContainsFunc(ret.Topics, func(t meta.ReturnTopic) bool { return h.watches(t.Name) })
		if before := old.of(e.ID); before != nil && before.mirror.Return.HandoverAt == ret.HandoverAt {
			h.readers, h.regexMembers = before.readers, before.regexMembers
		}
		if v.all = append(v.all, h); !ret.Active() && (v.until == 0 || ret.HeldUntil < v.until) {
			v.until = ret.HeldUntil
		}
	}
	return v
}

func (v *view) find(match func(*handover) bool) *handover {
	if i := slices.IndexFunc(v.all, match); i >= 0 {
		return v.all[i]
	}
	return nil
}

func (v *view) of(mirror string) *handover {
	return v.find(func(h *handover) bool { return h.mirror.Name == mirror })
}

// topic returns the handover that watches a topic, which a message names in either way, or nil.
func (v *view) topic(name string, id types.TopicID) (*handover, string) {
	if t, ok := v.image.Topic(id); ok {
		name = t.Record.Name
	}
	return v.find(func(h *handover) bool { return h.watches(name) }), name
}

func (h *handover) covers(topic string) bool { return h.mirror.Return.Topic(topic) != nil }

// hides reports whether clients must not learn a topic's epochs. From the fence on that holds for all returned topics. The
// fence raises the epochs here above Kafka's, and they keep rising while this cluster becomes the standby.
func (h *handover) hides(topic string) bool {
	ret := h.mirror.Return
	t := ret.Topic(topic)
	return t != nil && (planrecord.HidesEpochs(t) || ret.Phase == meta.ReturnDraining || ret.Committed())
}

// watches reports whether the handover has to see each consumer's position in a topic.
func (h *handover) watches(topic string) bool {
	return h.hides(topic) || h.covers(topic) && planrecord.LowersOffsets(h.mirror.Return.Topic(topic))
}

// Wrap returns a server that applies the handovers to next's clients.
func (s *Service) Wrap(next clients.Server) clients.Server { return &filter{next, s} }

type filter struct {
	clients.Server
	*Service
}

func (f *filter) Handle(ctx context.Context, req *wire.Request) (*wire.Response, error) {
	if v := f.concerning(req); v != nil && isHeartbeatOrJoin(req.Key) {
		return f.member(ctx, req, v)
	}
	resp, err := f.serve(ctx, req)
	// The view is taken afterwards, because the handover or its fence may have begun while the request was waiting.
	if v := f.watching(req); v != nil && resp != nil && hasEpochs(req.Key) {
		return rewrite(req, resp, func(msg kmsg.Response) { v.hideEpochs(clients.Of(req), msg) })
	}
	return resp, err
}

// serve returns a response that may still show leader epochs.
func (f *filter) serve(ctx context.Context, req *wire.Request) (*wire.Response, error) {
	if v := f.watching(req); v != nil {
		switch req.Key {
		case wire.KeyFetch:
			return f.fetch(ctx, req, v)
		case wire.KeyShareFetch:
			return f.shareFetch(ctx, req, v)
		case wire.KeyListOffsets, wire.KeyOffsetForLeaderEpoch:
			acceptShownEpoch(req)
		case wire.KeyProduce:
			if f.mustRefresh(req, v) {
				return nil, errRefresh
			}
		}
	}
	return f.Server.Handle(ctx, req)
}

// concerning returns the handovers in progress if an application has sent the request.
func (f *filter) concerning(req *wire.Request) *view {
	if v, c := f.current(), clients.Of(req); v != nil && c != nil && !c.IsTidemark() {
		return v
	}
	return nil
}

// watching is concerning if one of those handovers watches a topic.
func (f *filter) watching(req *wire.Request) *view {
	v := f.concerning(req)
	if v == nil || v.find(func(h *handover) bool { return h.watchesAny }) == nil {
		return nil
	}
	return v
}

// Connected lists the applications that produce or fetch at this node.
func (s *Service) Connected() []clients.Client { return s.Clients.Clients() }

// Reconnect closes the connections of producers and idle clients, once in each handover. They
// then request metadata, which has no leader epochs.
func (s *Service) Reconnect(mirror string) {
	h := s.ofMirror(mirror)
	if h == nil || !h.watchesAny || h.readers.reconnected.Swap(true) {
		return
	}
	for _, c := range s.Clients.Connections() {
		client := c.Client()
		if client.IsLibrdkafka() && client.TransactionalID != "" {
			continue // it can hang if it loses all connections, and must be replaced at Kafka anyway
		}
		// A producer with acks=0 would not notice that a write was lost with its connection.
		if c.KnowsLeaders() && client.FetchedAt == 0 && !client.Unacknowledged && client.MayUse(h.hides) {
			c.Retire()
		}
	}
}

// Unprepared lists the connected consumers that have not shown that they would continue at Kafka. The pending ones can
// still do so, and nothing more can be done for the others.
func (s *Service) Unprepared(mirror string) (pending, failed []clients.Client) {
	h := s.ofMirror(mirror)
	if h == nil || !h.watchesAny {
		return nil, nil
	}
	for _, c := range s.Clients.Connections() {
		client := c.Client()
		state, seen := h.readers.stateOf(c)
		if state.hasFailed {
			failed = append(failed, client)
		}
		if seen {
			client.FetchedAt = state.pendingAt
		} else if !client.MayUse(h.watches) {
			continue
		}
		if client.FetchedAt > 0 {
			pending = append(pending, client)
		}
	}
	return clientinfo.Merge(pending), clientinfo.Merge(failed)
}

// CountConsumers counts connections by Client.Key: those of the members that the handover will release, and those that fetch.
func (s *Service) CountConsumers(mirror string) (members, fetchers map[string]int) {
	h := s.ofMirror(mirror)
	if h == nil || !h.watchesAny {
		return nil, nil
	}
	members, fetchers = map[string]int{}, map[string]int{}
	for _, c := range s.Clients.Connections() {
		client := c.Client()
		if _, isMember := h.readers.members.Load(c); isMember {
			members[client.Key()]++
		}
		if client.FetchedAt > 0 {
			fetchers[client.Key()]++
		}
	}
	return members, fetchers
}

func (s *Service) ofMirror(name string) *handover {
	if v := s.current(); v != nil {
		return v.of(name)
	}
	return nil
}
