package group

import (
	"cmp"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/group/consumer"
	"tidemark/internal/core/types"
)

// Classic members of a consumer group (KIP-848). The coordinator assigns their partitions:
// JoinGroup reports what a member owns, SyncGroup returns its assignment, and Heartbeat
// asks it to rejoin. Its generation is its member epoch, and it is never the leader.

func (t *Table) isMixable(g *group) bool {
	return g != nil && g.consumer != nil && !g.deleting && !g.isEmpty() && t.cfg.Migration.isAvailable()
}

// routeClassic takes over a SyncGroup, Heartbeat or LeaveGroup request to a consumer group.
func (t *Table) routeClassic(now types.Millis, ev Event, out *Effects) bool {
	var g *group
	switch ev := ev.(type) {
	case Sync:
		g = t.group(ev.Group)
	case Heartbeat:
		g = t.group(ev.Group)
	case Leave:
		g = t.group(ev.Group)
	}
	if !t.isMixable(g) {
		return false
	}
	t.queueClassic(g, now, ev, out)
	return true
}

func (t *Table) queueClassic(g *group, now types.Millis, ev Event, out *Effects) {
	if len(g.consumer.classic) >= mostWaiting {
		rejectAll([]Event{ev}, errcode.CoordinatorNotAvailable, out)
		return
	}
	if join, ok := ev.(Join); ok {
		var copied member // the metadata points into the request's buffer
		copied.describe(join)
		join.Protocols, join.RebalanceTimeout = copied.protocols, copied.rebalance
		ev = join
	}
	g.consumer.classic = append(g.consumer.classic, ev)
	t.pump(g, now, out)
}

func replyAll(replies []Reply, out *Effects) {
	for _, r := range replies {
		out.reply(r.Request, r.Response)
	}
}

func rejectAll(requests []Event, code errcode.Code, out *Effects) {
	for _, ev := range requests {
		switch ev := ev.(type) {
		case Join:
			out.reply(ev.Request, JoinResponse{Code: code, MemberID: ev.MemberID, Generation: noGeneration})
		case Sync:
			out.reply(ev.Request, SyncResponse{Code: code})
		case Heartbeat:
			out.reply(ev.Request, CodeResponse{Code: code})
		case Leave:
			out.reply(ev.Request, LeaveResponse{Code: code})
		}
	}
}

// stepClassic handles requests. The replies may be sent once the group's changes are durable.
func (t *Table) stepClassic(g *group, env consumer.Env, requests []Event, out *Effects) (replies []Reply) {
	for _, ev := range requests {
		switch ev := ev.(type) {
		case Join:
			replies = append(replies, Reply{ev.Request, g.joinMixed(env, ev)})
		case Sync:
			replies = append(replies, Reply{ev.Request, g.syncMixed(env, ev)})
		case Heartbeat:
			m, code := g.mixedMember(ev.MemberID, ev.InstanceID, ev.Generation)
			if code == errcode.None && g.consumer.ClassicHeartbeat(env, m) {
				code = errcode.RebalanceInProgress
			}
			replies = append(replies, Reply{ev.Request, CodeResponse{Code: code}})
		case Leave:
			replies = append(replies, Reply{ev.Request, t.leaveMixed(g, env, ev, out)})
		}
	}
	return replies
}

func (g *group) mixedMember(id, instance string, generation int32) (*consumer.Member, errcode.Code) {
	m, code := g.consumer.ClassicMember(id, instance)
	if code == errcode.None && m.Epoch != generation {
		code = errcode.IllegalGeneration
	}
	return m, code
}

// identify returns the id under which a member joins a consumer group.
func (g *group) identify(now types.Millis, ev Join) (string, errcode.Code) {
	switch _, pending := g.pendingJoin[ev.MemberID]; {
	case pending:
		delete(g.pendingJoin, ev.MemberID)
		return ev.MemberID, errcode.None
	case ev.MemberID != "":
		_, code := g.consumer.ClassicMember(ev.MemberID, ev.InstanceID)
		return ev.MemberID, code
	case ev.InstanceID == "" && ev.RequireKnownMember:
		g.expectJoin(now, ev)
		return ev.FreshMemberID, errcode.MemberIDRequired
	}
	return ev.FreshMemberID, errcode.None
}

func (g *group) joinMixed(env consumer.Env, ev Join) JoinResponse {
	inconsistent := JoinResponse{Code: errcode.InconsistentGroupProtocol, Generation: noGeneration}
	if ev.ProtocolType != consumerProtocolType || !g.consumer.SharesProtocol(ev.Protocols) {
		return inconsistent
	}
	r := JoinResponse{Generation: noGeneration}
	r.MemberID, r.Code = g.identify(env.Now, ev)
	if r.Code != errcode.None {
		return r
	}
	s, ok := readSubscription(ev.Protocols[0].Metadata, env.Topics)
	if !ok {
		return inconsistent
	}
	h := consumer.Heartbeat{
		MemberID: r.MemberID, ClientID: ev.ClientID, ClientHost: ev.ClientHost, RebalanceTimeout: ev.RebalanceTimeout,
		Topics: s.topics, HasTopics: true, Owned: s.owned, HasOwned: true, Regex: new(string), Assignor: new(string),
		Classic: &consumer.Classic{SessionTimeout: ev.SessionTimeout, Protocols: ev.Protocols},
	}
	if ev.InstanceID != "" {
		h.InstanceID = &ev.InstanceID
	}
	var answer consumer.Answer
	filed, refused := g.consumer.File(env, h)
	if refused == nil {
		answer, refused = g.consumer.Answer(env, filed)
	}
	if refused != nil {
		r.Code = refused.Code
		return r
	}
	r.Generation, r.ProtocolType, r.Protocol = answer.Epoch, consumerProtocolType, ev.Protocols[0].Name
	return r
}

func (g *group) syncMixed(env consumer.Env, ev Sync) SyncResponse {
	m, code := g.mixedMember(ev.MemberID, ev.InstanceID, ev.Generation)
	switch {
	case code != errcode.None:
		return SyncResponse{Code: code}
	case ev.ProtocolType != "" && ev.ProtocolType != consumerProtocolType:
		return SyncResponse{Code: errcode.InconsistentGroupProtocol}
	case ev.Protocol != "" && ev.Protocol != m.Classic.Protocols[0].Name: // it joined before the upgrade
		return SyncResponse{Code: errcode.RebalanceInProgress}
	}
	g.consumer.Synced(m.ID, env.Now)
	return SyncResponse{ProtocolType: consumerProtocolType, Protocol: m.Classic.Protocols[0].Name,
		Assignment: classicAssignment(m, env.Topics)}
}

// leaveMixed removes members of either protocol, since admin clients also use LeaveGroup.
func (t *Table) leaveMixed(g *group, env consumer.Env, ev Leave, out *Effects) LeaveResponse {
	codes := make([]errcode.Code, len(ev.Members))
	for i, who := range ev.Members {
		h := consumer.Heartbeat{MemberID: cmp.Or(who.MemberID, g.consumer.StaticMember(who.InstanceID)), Epoch: consumer.LeaveEpoch}
		if who.InstanceID != "" {
			h.InstanceID = &who.InstanceID
		}
		if _, refused := g.consumer.File(env, h); refused != nil {
			codes[i] = refused.Code
		} else {
			t.noteConsumer(g, h.MemberID, "member left", out)
		}
	}
	return LeaveResponse{Members: codes}
}
