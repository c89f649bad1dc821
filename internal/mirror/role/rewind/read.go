package rewind

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"tidemark/internal/core/standby/restorepoint"
	"tidemark/internal/core/standby/setback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/history"
)

var (
	opRead    = peer.Operation[readRequest, readResponse]{Name: "rewind-read", Timeout: peer.QueryTimeout}
	opRelease = peer.Operation[[]string, peer.None]{Name: "rewind-release", Timeout: peer.QueryTimeout}
)

type readRequest struct {
	Queries []setback.Query `json:"queries,omitempty"`
	// Clocks has how far each node's clock is ahead of the one that the queries use.
	Clocks map[types.BrokerID]types.Millis `json:"clocks"`
	// Local are the offsets whose latest value at the source is needed in any case.
	Local  []setback.Key `json:"local,omitempty"`
	Topics []string      `json:"topics,omitempty"`
}

type readResponse struct {
	// Readings are by the index of their query.
	Readings map[int]setback.Reading `json:"readings,omitempty"`
	Latest   []setback.Latest        `json:"latest,omitempty"`
	// Unaffected are the groups that commit in transactions, and only on topics that stay mirrored.
	Unaffected []string `json:"unaffected,omitempty"`
}

// gather asks the nodes that have responded to the survey. With an error, it returns what the others have reported.
func (s *Service) gather(
	ctx context.Context, scope Scope, plan setback.Plan, found surveyed, local []setback.Local,
) (setback.Evidence, error) {
	nodes := slices.Sorted(maps.Keys(found.clocks))
	request := readRequest{Queries: plan.Queries(), Clocks: found.clocks, Topics: scope.Topics}
	e := setback.Evidence{Readings: make([][]setback.Reading, len(request.Queries)), Logs: found.logs, Exempt: map[string]bool{}}
	e.Local = local
	for _, l := range e.Local {
		request.Local = append(request.Local, l.Key)
	}
	if len(request.Queries)+len(request.Local) == 0 {
		return e, nil
	}
	responses, err := opRead.Ask(ctx, s.peers, nodes, scope.Mirror, request)
	if err != nil {
		s.env.Logger.Warn("some nodes cannot report earlier group offsets", "mirror", scope.Mirror, "err", err)
	}
	exempt := slices.Clone(scope.Transactional)
	for _, r := range responses {
		for i, reading := range r.Readings {
			e.Readings[i] = append(e.Readings[i], reading)
		}
		e.Latest, exempt = append(e.Latest, r.Latest...), append(exempt, r.Unaffected...)
	}
	for _, name := range exempt {
		e.Exempt[name] = true
	}
	return e, err
}

func (s *Service) releaseHere(_ context.Context, h peer.Header, topics []string) (none peer.None, _ error) {
	if m := s.mirrorOf(h.Mirror); m != nil {
		m.Groups.Release(topics)
	}
	return none, nil
}

func (s *Service) readHere(ctx context.Context, h peer.Header, request readRequest) (readResponse, error) {
	m := host.AwaitRun(ctx, s.mirrorOf, h.Mirror)
	if m == nil {
		return readResponse{}, errNotRunning(h.Mirror)
	}
	r, affected := readResponse{Readings: map[int]setback.Reading{}}, status.GroupsOn(m.Transactional(), request.Topics)
	r.Unaffected = slices.DeleteFunc(status.GroupsOn(m.Transactional(), nil), func(name string) bool {
		return slices.Contains(affected, name)
	})
	needed, latest := map[setback.Key]bool{}, s.latestState(h.Mirror)
	for _, key := range request.Local {
		needed[key] = true
	}
	for i, q := range request.Queries {
		at := setback.Shift(q.At, request.Clocks[s.env.Node.NodeID()])
		if then := s.stateAt(h.Mirror, at); latest != nil && then != nil && then.readAt > 0 {
			r.Readings[i] = s.compare(h.Mirror, at, then, latest)
		}
		for _, key := range r.Readings[i].Undated {
			needed[key] = true
		}
		peer.Progress(ctx)
	}
	needsAll := len(r.Readings) < len(request.Queries)
	r.Latest = slices.DeleteFunc(m.Groups.Latest(), func(l setback.Latest) bool { return !needsAll && !needed[l.Key] })
	if len(request.Local) > 0 && latest != nil {
		active := s.activeGroups(h.Mirror, latest)
		for i, l := range r.Latest {
			r.Latest[i].IsActive = active[l.Group]
		}
	}
	return r, nil
}

// latestState has only the offsets on partitions that are being mirrored. It is nil if the history is off.
func (s *Service) latestState(mirror string) *state {
	latest := s.stateAt(mirror, math.MaxInt64)
	if latest != nil {
		image := s.env.Node.Image()
		maps.DeleteFunc(latest.offsets, func(key setback.Key, _ history.Offset) bool {
			_, rec := host.PartitionByName(image, key.TopicPartition)
			return !host.FollowsSource(rec, mirror)
		})
	}
	return latest
}

// activeGroups returns those that have committed at the source within restorepoint.MaxRewind of the last contact.
// In a history that is shorter, all count as active.
func (s *Service) activeGroups(mirror string, latest *state) map[string]bool {
	active, then := map[string]bool{}, s.stateAt(mirror, latest.readAt-restorepoint.MaxRewind)
	for key, o := range latest.offsets {
		if then == nil || then.offsets[key] != o {
			active[key.Group] = true
		}
	}
	return active
}

// state is what this node had read of the source at a time.
type state struct {
	// readAt is when it had last read the groups, or 0.
	readAt  types.Millis
	past    *history.Past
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
	st := &state{readAt: past.Changed, past: past, topics: map[string]history.Topic{}, offsets: map[setback.Key]history.Offset{}}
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

// compare lists the offsets that have advanced since a time.
func (s *Service) compare(mirror string, at types.Millis, then, latest *state) setback.Reading {
	r := setback.Reading{Age: max(at-then.readAt, 0), Known: then.groups()}
	// The mirror's first poll may have been under way, so that an old offset would look new.
	before := s.stateAt(mirror, then.readAt-1)
	var added []setback.Key
	for key, now := range latest.offsets {
		id := latest.topics[key.Topic].ID
		o, existed := then.offsets[key]
		switch {
		case existed && then.topics[key.Topic].ID == id:
			if o.Offset < now.Offset {
				r.Changes = append(r.Changes, setback.Change{Key: key, From: now.Offset, To: o.Offset, Metadata: o.Metadata})
			}
		case before == nil || before.readAt == 0 || before.topics[key.Topic].ID != id:
			r.Undated = append(r.Undated, key)
		default:
			added = append(added, key)
		}
	}
	first := s.firstOffsets(then, latest, added)
	for _, key := range added {
		if o, isKnown := first[key]; isKnown {
			c := setback.Change{Key: key, From: latest.offsets[key].Offset, To: types.NoOffset, First: o.Offset, Metadata: o.Metadata}
			r.Changes = append(r.Changes, c)
		} else {
			r.Undated = append(r.Undated, key)
		}
	}
	return r
}

// firstOffsets returns the first values of offsets that did not exist in a state.
func (s *Service) firstOffsets(then, latest *state, keys []setback.Key) map[setback.Key]history.Offset {
	if len(keys) == 0 {
		return nil
	}
	groups, first := map[string]bool{}, map[setback.Key]history.Offset{}
	for _, key := range keys {
		groups[key.Group] = true
	}
	recorded, err := then.past.FirstOffsets(groups)
	if err != nil { // what precedes the damage still holds
		s.env.Logger.Warn("cannot read the first offsets of all new groups from the history", "err", err)
	}
	for name, offsets := range recorded {
		for p, o := range offsets {
			key := setback.Key{Group: name, TopicPartition: p.TopicPartition}
			other, isListed := first[key]
			if t := latest.topics[p.Topic]; t.HasOffsetsOf(p.TopicID) && (!isListed || o.Offset < other.Offset) {
				first[key] = o
			}
		}
	}
	return first
}

// errNotRunning fails a request, because an empty response would say that no group is ahead.
func errNotRunning(mirror string) error {
	return fmt.Errorf("mirror %s is not running on this node", mirror)
}
