package group

import (
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/group/share"
	"tidemark/internal/core/types"
)

// ShareHeartbeat is a ShareGroupHeartbeat request (KIP-932). It is answered with a ShareHeartbeatResponse.
type ShareHeartbeat struct {
	Request RequestID
	Group   string
	share.Heartbeat
}

// ShareHeartbeatResponse answers ShareHeartbeat.
type ShareHeartbeatResponse struct{ share.Answer }

// ShareRecord is an entry of a share group's membership.
type ShareRecord struct {
	Group string
	share.Record
}

func (ShareHeartbeat) event()            {}
func (ShareHeartbeatResponse) response() {}
func (ShareRecord) record()              {}

// stepShare applies an event of a share group.
func (t *Table) stepShare(now types.Millis, ev Event, out *Effects) {
	switch ev := ev.(type) {
	case ShareHeartbeat:
		t.shareHeartbeat(now, ev, out)
	case StoreDelivery:
		t.storeDelivery(now, ev, out)
	case AlterStartOffsets:
		t.alterStartOffsets(now, ev, out)
	case DeleteStartOffsets:
		t.deleteStartOffsets(ev, out)
	}
}

// isOtherType reports whether the group exists as a classic, consumer or streams group.
func (g *group) isOtherType() bool {
	return g != nil && g.share == nil && (!g.isVacant() || g.protocolType != "" || g.consumer != nil || g.streams != nil)
}

// openShare returns a share group, which it creates if necessary.
func (t *Table) openShare(id string) *group {
	g := t.open(id)
	if g.share == nil {
		g.share = &share.Group{}
	}
	g.persisted = true
	return g
}

func notShareGroup(id string) string { return "Group " + id + " is not a share group." }

func (t *Table) shareHeartbeat(now types.Millis, ev ShareHeartbeat, out *Effects) {
	fail := func(code errcode.Code, message string) {
		out.reply(ev.Request, ShareHeartbeatResponse{share.Answer{Code: code, Message: message}})
	}
	g := t.group(ev.Group)
	switch problem := ev.Problem(ev.Group); {
	case problem != "":
		fail(errcode.InvalidRequest, problem)
	case g != nil && g.deleting:
		fail(errcode.CoordinatorNotAvailable, "The group is being deleted.")
	case g.isOtherType():
		fail(errcode.GroupIDNotFound, notShareGroup(ev.Group))
	case (g == nil || g.share == nil) && ev.Epoch != share.JoinEpoch:
		// Kafka answers GROUP_ID_NOT_FOUND, which stops Java's consumer. After a failover it must join again.
		fail(errcode.UnknownMemberID, "Share group "+ev.Group+" not found: the member must join again.")
	default:
		t.applyShareHeartbeat(t.openShare(ev.Group), now, ev, out)
	}
}

func (t *Table) applyShareHeartbeat(g *group, now types.Millis, ev ShareHeartbeat, out *Effects) {
	size, settings := g.share.Size(), t.cfg.Share(g.id)
	answer := g.share.Heartbeat(now, settings, t.topics, ev.Heartbeat)
	if answer.Code != errcode.None {
		out.reply(ev.Request, ShareHeartbeatResponse{answer})
		return
	}
	switch {
	case g.share.Size() > size:
		out.noteShare(g, ev.MemberID, "member joined")
	case g.share.Size() < size:
		out.noteShare(g, ev.MemberID, "member left")
	}
	if ev.Epoch != share.LeaveEpoch {
		g.wakeAt(now + settings.SessionTimeout)
	}
	t.storeShare(g, g.share.Unstored(ev.MemberID), out, func(code errcode.Code, out *Effects) {
		if code != errcode.None {
			answer = share.Answer{Code: groupWriteFailed(code)}
		}
		out.reply(ev.Request, ShareHeartbeatResponse{answer})
	})
}

// storeShare writes membership records, if there are any, and then calls done. A failure undoes
// nothing: the member's next heartbeat writes them again, or its session ends.
func (t *Table) storeShare(g *group, records []share.Record, out *Effects, done func(errcode.Code, *Effects)) {
	if len(records) == 0 {
		done(errcode.None, out)
		return
	}
	members := g.share
	wrapped := make([]Record, len(records))
	for i, r := range records {
		wrapped[i] = ShareRecord{Group: g.id, Record: r}
	}
	t.append(wrapped, out, func(_ types.Millis, code errcode.Code, out *Effects) {
		for _, r := range records {
			if code == errcode.None {
				members.Stored(r)
			}
		}
		done(code, out)
	})
}

func (t *Table) expireShare(g *group, now types.Millis, out *Effects) {
	if g.share == nil {
		return
	}
	removed := g.share.Expire(now, t.topics)
	for _, id := range removed {
		out.noteShare(g, id, "member removed: its session timed out")
	}
	if len(removed) > 0 {
		t.storeShare(g, g.share.Unstored(removed...), out, func(errcode.Code, *Effects) {})
	}
}

func (e *Effects) noteShare(g *group, memberID, what string) {
	e.Notes = append(e.Notes, Note{Group: g.id, What: what, MemberID: memberID, State: g.stateNow(), Generation: g.share.Epoch(), Members: g.share.Size()})
}

func (g *group) shareTombstones() []Record {
	if g.share == nil {
		return nil
	}
	return []Record{ShareRecord{Group: g.id, Record: share.EpochRecord{Gone: true}}}
}

func (t *Table) replayShare(r ShareRecord) {
	g := t.group(r.Group)
	epoch, _ := r.Record.(share.EpochRecord)
	member, isMember := r.Record.(share.MemberRecord)
	switch tombstone := epoch.Gone || isMember && member.Profile == nil; {
	case tombstone && (g == nil || g.share == nil):
	case epoch.Gone:
		g.share = nil
		if g.isVacant() {
			t.drop(g)
		}
	default:
		t.openShare(r.Group).share.Replay(r.Record)
	}
}

func (t *Table) loadedShare(g *group, now types.Millis) {
	if g.share != nil && !g.share.IsStored() {
		g.share = nil // members of a deleted group whose own tombstones were lost
	}
	for _, o := range g.offsets {
		if o.durable != nil && o.durable.IsShareStart() && g.consumer == nil && g.protocolType == "" {
			t.openShare(g.id)
			break
		}
	}
	if g.share != nil && g.share.Size() > 0 {
		g.share.Loaded(now, t.cfg.Share(g.id), t.topics)
		g.wakeAt(g.share.Deadline())
	}
}

// ShareDescription is one group of ShareGroupDescribe.
type ShareDescription struct {
	Code    errcode.Code
	Message string
	State   State
	Epoch   int32
	Members []share.Member
	// Topics names the topics of the assignments.
	Topics map[types.TopicID]string
}

// DescribeShare returns a share group's members.
func (t *Table) DescribeShare(id string) ShareDescription {
	g, code, message := t.presentShare(id)
	if code != errcode.None {
		return ShareDescription{Code: code, Message: message}
	}
	d := ShareDescription{State: g.stateNow(), Epoch: g.share.Epoch(), Members: g.share.Members(), Topics: map[types.TopicID]string{}}
	for _, topic := range g.share.Topics() {
		d.Topics[topic.ID] = topic.Name
	}
	return d
}

// presentShare returns a share group that exists and is not being deleted.
func (t *Table) presentShare(id string) (*group, errcode.Code, string) {
	g, code := t.present(id)
	switch {
	case code != errcode.None:
		return nil, code, "Group " + id + " not found."
	case g.share == nil:
		return nil, errcode.GroupIDNotFound, notShareGroup(id)
	}
	return g, errcode.None, ""
}
