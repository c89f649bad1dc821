package group

import (
	"errors"
	"slices"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/group/consumer"
	"tidemark/internal/core/types"
)

// Migration says how a group with members may change its protocol. The zero value allows nothing.
type Migration struct {
	// Upgrade and Downgrade are group.consumer.migration.policy.
	Upgrade, Downgrade bool
}

func (m Migration) isAvailable() bool {
	return m.Upgrade || m.Downgrade
}

// upgrade converts a classic group to a consumer group. Its members keep their partitions.
func (t *Table) upgrade(g *group, now types.Millis, out *Effects) error {
	switch {
	case !t.cfg.Migration.Upgrade:
		return errors.New("online upgrade is disabled")
	case len(g.members) > 0 && g.protocolType != consumerProtocolType:
		return errors.New("its members are not consumers")
	case len(g.members) > t.cfg.Consumer.MaxSize:
		return errors.New("it has more members than group.consumer.max.size")
	}
	members, err := g.upgradedMembers(t.topics)
	if err != nil {
		return err
	}
	for _, m := range g.inOrder() {
		code := errcode.RebalanceInProgress
		if m.isNew {
			code = errcode.UnknownMemberID
		}
		m.answerJoin(JoinResponse{Code: code, MemberID: m.id, Generation: noGeneration}, out)
		m.answerSync(SyncResponse{Code: code}, out)
	}
	g.joinDeadline, g.syncDeadline, g.syncWrite, g.pendingSync, g.initial = 0, 0, 0, nil, false
	t.openConsumer(g.id).consumer.Adopt(t.env(now), g.generation, members)
	t.noteConsumer(g, "", "group upgraded to the consumer protocol", out)
	return nil
}

// upgradedMembers converts the members that have completed a join.
func (g *group) upgradedMembers(topics consumer.Topics) (members []consumer.Member, err error) {
	taken := map[consumer.Partition]bool{}
	var reported [][]consumer.Partition
	for _, m := range g.inOrder() {
		if m.isNew {
			continue
		}
		s, readable := readSubscription(m.protocols[0].Metadata, topics)
		assigned, plain := readAssignment(m.assignment, topics)
		if !readable || !plain || slices.ContainsFunc(assigned, func(p consumer.Partition) bool { return taken[p] }) {
			return nil, errors.New("it uses a custom assignor: switch to a standard one, or stop all members first")
		}
		at := consumer.Position{Epoch: g.generation, Previous: g.generation, State: consumer.Stable, Assigned: consumer.Partitions{}, Revoking: consumer.Partitions{}}
		for _, p := range assigned {
			at.Assigned[p], taken[p] = g.generation, true
		}
		reported = append(reported, s.owned)
		members = append(members, consumer.Member{ID: m.id, Position: at, Profile: consumer.Profile{
			InstanceID: m.instance, ClientID: m.clientID, ClientHost: m.clientHost, Topics: s.topics, RebalanceTimeout: m.rebalance,
			Classic: &consumer.Classic{SessionTimeout: m.session, Protocols: m.protocols},
		}})
	}
	// Between the two rounds of a cooperative rebalance, a member still owns partitions that are assigned to nobody.
	for i, owned := range reported {
		for _, p := range owned {
			if !taken[p] {
				members[i].State, members[i].Revoking[p], taken[p] = consumer.UnrevokedPartitions, g.generation, true
			}
		}
	}
	return members, nil
}

// downgrade converts a consumer group with only classic members, after one of their requests. It waits
// until the group is stable, so that the stored generation is every member's and covers every partition.
func (t *Table) downgrade(g *group, handled []Event, now types.Millis, out *Effects) {
	if !t.cfg.Migration.Downgrade || len(handled) == 0 {
		return
	}
	c, next := g.consumer, newGroup(g.id)
	members := c.OnlyClassic()
	if len(members) == 0 || len(members) > t.cfg.MaxSize {
		return
	}
	for _, m := range members {
		next.add(&member{id: m.ID, instance: m.InstanceID, clientID: m.ClientID, clientHost: m.ClientHost, session: m.Classic.SessionTimeout,
			rebalance: m.RebalanceTimeout, protocols: m.Classic.Protocols, assignment: classicAssignment(m, t.topics)})
	}
	next.protocolType, next.protocol, next.generation, next.stateSince = consumerProtocolType, next.selectProtocol(), c.Epoch(), t.wall(now)
	c.writing = true
	t.append(append(g.consumerTombstones(), GroupRecord{Group: g.id, Value: next.snapshot(nil)}), out, func(now types.Millis, code errcode.Code, out *Effects) {
		if code == errcode.None {
			t.downgraded(g, next, now, out)
			return
		}
		c.Rewrite() // the log may hold either form
		c.wasClassic = true
		t.consumerWritten(g, nil, now, code, out)
	})
}

func (t *Table) downgraded(g, next *group, now types.Millis, out *Effects) {
	c := g.consumer
	g.consumer, g.state = nil, Stable
	g.members, g.static, g.leader, g.joinSequence = next.members, next.static, next.leader, next.joinSequence
	g.protocolType, g.protocol, g.generation = next.protocolType, next.protocol, next.generation
	g.readTopics()
	for _, m := range g.inOrder() {
		g.keepAlive(m, now)
	}
	out.note(g, "", "group downgraded to the classic protocol")
	t.prepareRebalance(g, now, out) // only a leader that has assigned partitions watches for new ones
	for _, ev := range c.classic {
		t.Step(now, ev, out)
	}
	for _, ev := range c.waiting {
		t.Step(now, ev, out)
	}
}
