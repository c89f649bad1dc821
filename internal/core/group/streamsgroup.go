package group

import (
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/group/membership"
	"tidemark/internal/core/group/streams"
	"tidemark/internal/core/types"
)

// StreamsHeartbeat is a validated StreamsGroupHeartbeat request (KIP-1071).
type StreamsHeartbeat struct {
	Request RequestID
	Group   string
	streams.Heartbeat
}

// StreamsHeartbeatResponse answers StreamsHeartbeat. Its Answer is set if the code is None.
type StreamsHeartbeatResponse struct {
	streams.Refusal
	streams.Answer
}

// StreamsRecord is an entry of a streams group.
type StreamsRecord struct {
	Group string
	streams.Record
}

func (StreamsHeartbeat) event()            {}
func (StreamsHeartbeatResponse) response() {}
func (StreamsRecord) record()              {}

// streamsGroup has one write in progress at a time. Heartbeats that arrive meanwhile share the next one.
type streamsGroup struct {
	*streams.Group
	waiting []StreamsHeartbeat
	writing bool
	// wasClassic is set while the log may hold a classic group's record, which needs a tombstone.
	wasClassic bool
}

func (s *streamsGroup) deadline() types.Millis {
	if s == nil || s.writing {
		return 0
	}
	at, _ := s.Deadline()
	return at
}

func (t *Table) streamsEnv(g *group, now types.Millis) streams.Env {
	return streams.Env{Env: t.env(now), Settings: t.cfg.Streams(g.id)}
}

func (e *Effects) rejectStreams(code errcode.Code, message string, requests ...StreamsHeartbeat) {
	for _, ev := range requests {
		e.reply(ev.Request, StreamsHeartbeatResponse{Refusal: streams.Refusal{Code: code, Message: message}})
	}
}

func (t *Table) streamsHeartbeat(now types.Millis, ev StreamsHeartbeat, out *Effects) {
	g := t.open(ev.Group)
	defer t.settle(g.id)
	switch {
	case g.deleting:
		out.rejectStreams(errcode.CoordinatorNotAvailable, "The group is being deleted.", ev)
	case g.consumer != nil, g.share != nil, g.state != Empty:
		out.rejectStreams(errcode.GroupIDNotFound, "Group "+g.id+" is not a streams group.", ev)
	case g.streams != nil && len(g.streams.waiting) >= mostWaiting:
		out.rejectStreams(errcode.CoordinatorNotAvailable, "The group has too many pending heartbeats.", ev)
	default:
		// A member of a group that does not exist gets UNKNOWN_MEMBER_ID from the new one, and joins.
		// Kafka answers GROUP_ID_NOT_FOUND, which would stop an application after a failover.
		if g.streams == nil {
			g.streams = &streamsGroup{Group: streams.NewGroup(g.id), wasClassic: g.protocolType != ""}
		}
		g.streams.waiting = append(g.streams.waiting, ev)
		t.pumpStreams(g, now, out)
	}
}

// pumpStreams handles the waiting heartbeats and the deadlines, unless a write is in progress.
func (t *Table) pumpStreams(g *group, now types.Millis, out *Effects) {
	s := g.streams
	if s == nil || s.writing || g.deleting {
		return
	}
	waiting := s.waiting
	s.waiting = nil
	if t.resigned != errcode.None {
		out.rejectStreams(t.resigned, "", waiting...)
		return
	}
	replies := t.stepStreams(g, t.streamsEnv(g, now), waiting, out)
	mustRepair := !s.IsDurable() && len(replies) > 0
	if !s.HasChanged() && !mustRepair {
		replyAll(replies, out)
		g.wakeAt(s.deadline())
		if !s.Exists() {
			g.streams = nil
		}
		return
	}
	records := inStreamsGroup(g.id, s.Changes())
	if s.wasClassic {
		records = append([]Record{GroupRecord{Group: g.id}}, records...)
	}
	s.writing = true
	g.persisted = true
	t.append(records, out, func(now types.Millis, code errcode.Code, out *Effects) {
		s.writing = false
		if code == errcode.None {
			s.Keep()
			s.wasClassic = false
			g.protocolType = ""
			replyAll(replies, out)
		} else {
			s.Drop()
			s.Postpone(now, now+retryRemoval)
			out.rejectStreams(groupWriteFailed(code), "", waiting...)
		}
		t.pumpStreams(g, now, out)
	})
}

func (t *Table) stepStreams(g *group, env streams.Env, waiting []StreamsHeartbeat, out *Effects) (replies []Reply) {
	s := g.streams
	note := func(member, what string) {
		out.Notes = append(out.Notes, Note{
			Group: g.id, What: what, MemberID: member, State: stateOf(s.State()), Generation: s.Epoch(), Members: s.Size(),
		})
	}
	for _, e := range s.Expire(env) {
		note(e.MemberID, "member removed: "+e.Why)
	}
	for _, ev := range waiting {
		if ev.Epoch == membership.JoinEpoch {
			ev.Former = t.arrivals.Take(g.id, ev.MemberID)
		}
		answer, refused := s.Heartbeat(env, ev.Heartbeat)
		response := StreamsHeartbeatResponse{Answer: answer}
		switch {
		case refused != nil:
			response.Refusal = *refused
		case ev.Epoch == membership.JoinEpoch:
			note(ev.MemberID, "member joined")
		case ev.Epoch < membership.JoinEpoch:
			note(ev.MemberID, "member left")
		}
		if response.Code == errcode.UnknownMemberID {
			needsRetry := t.arrivals.Note(g.id, &ev.Heartbeat)
			if needsRetry {
				response.Refusal = streams.Refusal{Code: errcode.CoordinatorLoadInProgress}
			}
		}
		replies = append(replies, Reply{ev.Request, response})
	}
	return replies
}

func inStreamsGroup(id string, records []streams.Record) (all []Record) {
	for _, r := range records {
		all = append(all, StreamsRecord{id, r})
	}
	return all
}

func (g *group) streamsTombstones() []Record {
	if g.streams == nil {
		return nil
	}
	return inStreamsGroup(g.id, g.streams.Tombstones())
}

// endStreams leaves only the offsets of a streams group, if it is empty. If the write fails, a load brings that group back.
func (t *Table) endStreams(g *group, out *Effects) {
	if !g.isEmpty() {
		return
	}
	if records := g.streamsTombstones(); len(records) > 0 {
		t.append(records, out, func(types.Millis, errcode.Code, *Effects) {})
	}
	g.streams = nil
}

func (s *streamsGroup) checkCommit(ev Commit) errcode.Code {
	partitions := make([]types.TopicPartition, len(ev.Offsets))
	for i, o := range ev.Offsets {
		partitions[i] = types.TopicPartition{Topic: o.Topic, Partition: o.Partition}
	}
	return s.CheckCommit(ev.MemberID, ev.Generation, partitions)
}

// DescribeStreams returns the durable state of a streams group, or nil if there is none of that name.
func (t *Table) DescribeStreams(id string) (d *streams.Description) {
	if g, _ := t.present(id); g != nil && g.streams != nil {
		g.streams.AsKept(func() { d = g.streams.Describe(t.topics) })
	}
	return d
}

func (t *Table) replayStreams(r StreamsRecord) {
	g := t.group(r.Group)
	if g == nil || g.streams == nil {
		if r.Value == nil {
			return
		}
		g = t.open(r.Group)
		g.streams = &streamsGroup{Group: streams.NewGroup(g.id)}
	}
	if r.Value != nil { // the tombstones of an earlier type of group may have been lost
		g.consumer, g.share = nil, nil
		g.members, g.static = nil, nil
		g.state = Empty
		g.protocolType = ""
	}
	g.persisted = true
	g.streams.Replay(r.Record)
	if !g.streams.Exists() {
		g.streams = nil
	}
}

func (t *Table) loadedStreams(g *group, now types.Millis) {
	if g.consumer != nil || g.share != nil { // their records are newer
		g.streams = nil
	}
	if g.streams != nil {
		g.streams.Loaded(t.streamsEnv(g, now))
		g.wakeAt(g.streams.deadline())
	}
}
