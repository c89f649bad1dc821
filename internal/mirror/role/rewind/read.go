package rewind

import (
	"context"
	"errors"
	"maps"
	"math"
	"slices"

	"tidemark/internal/core/group"
	"tidemark/internal/core/standby/setback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/history"
)

var opRead = peer.Operation[readRequest, readResponse]{Name: "rewind-read", Timeout: peer.QueryTimeout}

type readRequest struct {
	Queries []setback.Query `json:"queries,omitempty"`
	// Clocks has how far each node's clock is ahead of the one that the queries use.
	Clocks map[types.BrokerID]types.Millis `json:"clocks"`
	// Hold stops the sync of the offsets on Topics.
	Hold   bool     `json:"hold,omitempty"`
	Topics []string `json:"topics,omitempty"`
}

type readResponse struct {
	// Readings are by the index of their query.
	Readings      map[int]setback.Reading `json:"readings,omitempty"`
	Groups        []string                `json:"groups,omitempty"`
	Transactional []string                `json:"transactional,omitempty"`
}

// read asks the nodes that have responded to the survey.
func (s *Service) read(ctx context.Context, mirror string, r readRequest, clocks map[types.BrokerID]types.Millis) []readResponse {
	r.Clocks = clocks
	responses, err := opRead.Ask(ctx, s.peers, slices.Sorted(maps.Keys(clocks)), mirror, r)
	if err != nil {
		s.env.Logger.Warn("some nodes cannot report earlier group offsets", "mirror", mirror, "err", err)
	}
	return responses
}

func (s *Service) readHere(ctx context.Context, h peer.Header, request readRequest) (readResponse, error) {
	m := host.AwaitRun(ctx, s.mirrorOf, h.Mirror)
	if m == nil {
		return readResponse{}, peer.ErrNoResult
	}
	if request.Hold { // first, so that the history has every offset that was written
		if err := m.Groups.Hold(ctx, request.Topics); err != nil {
			return readResponse{}, err
		}
	}
	r := readResponse{Readings: map[int]setback.Reading{}, Groups: m.Groups.WithOffsets()}
	r.Transactional = status.GroupsOn(m.Transactional(), nil)
	latest := s.stateAt(h.Mirror, math.MaxInt64)
	if latest == nil {
		return r, nil
	}
	image, includes := s.env.Node.Image(), takesPart(h.Mirror)
	r.Groups = append(r.Groups, latest.groups()...)
	maps.DeleteFunc(latest.offsets, func(key setback.Key, _ history.Offset) bool {
		t, exists := image.TopicByName(key.Topic)
		if !exists {
			return true
		}
		p, exists := image.PartitionEntry(t.ID, key.Partition)
		return !exists || !includes(t, p)
	})
	for i, q := range request.Queries {
		q.At += request.Clocks[s.env.Node.NodeID()]
		if then := s.stateAt(h.Mirror, q.At); then != nil && then.readAt > 0 {
			r.Readings[i] = s.compare(h.Mirror, q, then, latest)
		}
		peer.Progress(ctx)
	}
	return r, nil
}

// state is what this node had read of the source at a time.
type state struct {
	// readAt is when it had last read the groups, or 0.
	readAt  types.Millis
	topics  map[string]history.Topic
	offsets map[setback.Key]history.Offset
}

// stateAt returns nil if the history does not go back to a time. Within a gap, it returns the state from before that.
func (s *Service) stateAt(mirror string, at types.Millis) *state {
	if !s.env.Past.IsOn(mirror) {
		return nil
	}
	past, err := s.env.Past.At(mirror, at)
	if past == nil {
		if !errors.Is(err, history.ErrNoHistory) {
			s.env.Logger.Warn("cannot read earlier group offsets from the history", "mirror", mirror, "err", err)
		}
		return nil
	}
	st := &state{readAt: past.Changed, topics: map[string]history.Topic{}, offsets: map[setback.Key]history.Offset{}}
	if since, isStale := past.Stale(history.Groups); isStale {
		st.readAt = since
	}
	for _, t := range past.Topics() {
		st.topics[t.Name] = t
	}
	past.EachOffset(func(name string, p history.Position, o history.Offset) {
		if t, isMirrored := st.topics[p.Topic]; isMirrored && t.HasOffsetsOf(p.TopicID) {
			st.offsets[setback.Key{Group: name, TopicPartition: p.TopicPartition}] = o
		}
	})
	return st
}

func (st *state) groups() []string {
	names := map[string]bool{}
	for key := range st.offsets {
		names[key.Group] = true
	}
	return slices.Sorted(maps.Keys(names))
}

// compare lists the offsets that have advanced since a query's time.
func (s *Service) compare(mirror string, q setback.Query, then, latest *state) setback.Reading {
	r := setback.Reading{Age: max(q.At-then.readAt, 0), Known: then.groups()}
	// The mirror's first poll may have been under way, and a missing offset would send a group to the log start.
	before := s.stateAt(mirror, then.readAt-1)
	unknown := map[string]bool{}
	for key, now := range latest.offsets {
		if !q.Concerns(key.Group) {
			continue
		}
		id := latest.topics[key.Topic].ID
		o, existed := then.offsets[key]
		switch {
		case existed && then.topics[key.Topic].ID == id:
			if o.Offset < now.Offset {
				r.Changes = append(r.Changes, setback.Change{Key: key, From: now.Offset, To: o.Offset, Metadata: o.Metadata})
			}
		case before == nil || before.readAt == 0 || before.topics[key.Topic].ID != id:
			unknown[key.Group] = true
		case now.Metadata == group.ShareStart:
			r.Changes = append(r.Changes, setback.Change{Key: key, From: now.Offset, To: types.NoOffset, Metadata: now.Metadata})
		default:
			r.Changes = append(r.Changes, setback.Change{Key: key, From: now.Offset, To: types.NoOffset})
		}
	}
	r.Unknown = slices.Sorted(maps.Keys(unknown))
	return r
}
