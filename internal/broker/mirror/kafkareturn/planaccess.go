package kafkareturn

import (
	"context"
	"fmt"
	"slices"

	"tidemark/internal/broker/coordinator/transactions"
	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/writeback"
	"tidemark/internal/source"
)

func (p *planner) lacks(operation acl.Operation, on string) string {
	return fmt.Sprintf("%s (see --admin-config) lacks %s on %s", p.kafka.Config().Principal(), operation, on)
}

// require reports whether the user has a permission on a topic, and adds a blocker if not.
func (p *planner) require(topic string, operation acl.Operation) bool {
	allowed := p.access[topic].Allows(int8(operation))
	if !allowed {
		p.blockers.about(p.lacks(operation, "topics"), topic)
	}
	return allowed
}

// checkAccess checks the permissions that every return needs, and reports whether planning can continue.
func (p *planner) checkAccess(ctx context.Context) (readable bool, err error) {
	if err := p.kafka.CheckVersion(ctx); err != nil {
		return false, err
	}
	if p.cluster, err = p.kafka.ClusterAccess(ctx); err != nil {
		return false, err
	}
	if p.access, err = p.kafka.TopicAccess(ctx, p.topics); err != nil {
		return false, err
	}
	readable = true
	for _, name := range p.topics {
		read, describe := p.require(name, acl.Read), p.require(name, acl.DescribeConfigs)
		readable = readable && read && describe
		if f := p.rec.SourceFence; f == nil || p.rec.SourceClusterID != p.ret.ClusterID || !slices.Contains(f.Denied, name) {
			p.require(name, acl.Write)
			continue
		}
		if !p.cluster.Allows(int8(acl.Alter)) {
			p.blockers.add(p.lacks(acl.Alter, "the cluster, to remove the switchover's ACL fence."))
		}
		if p.access[name].Allows(int8(acl.Write)) {
			p.notes.add("The switchover's ACL fence keeps other writers out during the copy, and is removed at the end.")
		} else {
			p.ret.LiftFence = true
			p.notes.add(noteLiftFence)
		}
	}
	return readable, nil
}

// planTransactions decides how markers get into Kafka's logs.
func (p *planner) planTransactions(ctx context.Context) (err error) {
	if p.ret.Markers, err = p.kafka.MayAppendMarkers(ctx, p.topics[0]); err != nil {
		return err
	}
	slowGaps := p.backlog.Gaps > 0 && !p.ret.Markers
	if slowGaps {
		p.notes.add(p.lacks(acl.ClusterAction, "the cluster, so each compacted offset takes an empty transaction, which is very slow."))
	}
	_, inUse := p.image.TopicByName(transactions.StateTopic)
	if !inUse && !p.backlog.Transactional && !slowGaps {
		return nil
	}
	allowed, err := p.kafka.MayTransact(ctx, transactionalPrefix+p.ret.ID)
	if err != nil {
		return err
	}
	if !allowed {
		p.blockers.add(p.lacks(acl.Write, "transactional ids with the prefix "+transactionalPrefix))
	}
	if p.ret.Markers && p.cluster.Allows(int8(acl.DescribeConfigs)) {
		if err := p.planDirect(ctx); err != nil {
			return err
		}
	}
	if !p.ret.Direct {
		p.notes.add(noteCoordinated)
	}
	return nil
}

// planDirect has the return write markers itself, if Kafka can be made to accept transactional
// records that no coordinator knows of. A coordinator may write a marker twice after an election.
func (p *planner) planDirect(ctx context.Context) error {
	verifies := false
	for _, b := range p.view.Brokers {
		value, pinned, err := p.kafka.BrokerConfig(ctx, b.ID, writeback.Verification)
		if err != nil || pinned && value == "true" {
			return err
		}
		verifies = verifies || value == "true"
	}
	if p.ret.Direct = !verifies; p.ret.Direct || p.request.KeepBrokerSettings {
		return nil
	}
	off := source.ConfigValues{source.AllBrokers: {writeback.Verification: new("false")}}
	if err := p.kafka.AlterConfigs(ctx, off, true); source.CodeOf(err) != source.CodeNone {
		return nil
	} else if err != nil {
		return err
	}
	now, err := p.kafka.ConfigsAt(ctx, p.view.Controller, off)
	before := now[source.AllBrokers][writeback.Verification]
	p.ret.Direct, p.ret.Settings = true, []meta.ReturnSetting{writeback.NewSetting(writeback.Verification, before, new("false"), before)}
	p.notes.add(noteDirect)
	return err
}

func (p *planner) planGroups(ctx context.Context) error {
	var groups groupSet
	err := propagated(ctx, func() (err error) {
		groups, err = p.findGroups(ctx, p.rec, p.kafka, p.topics)
		return err
	})
	if err != nil {
		return err
	}
	for _, name := range groups.names {
		allowed, err := p.kafka.MayCommit(ctx, name)
		if err != nil {
			return err
		}
		if !allowed {
			p.blockers.about(p.lacks(acl.Read, "groups"), name)
		}
	}
	p.shown.Groups = groups.names
	p.blockers.about("Stop the consumers that these groups have on Kafka", groups.activeAtKafka...)
	p.notes.about("Offsets at Kafka are replaced for these groups", groups.names...)
	p.notes.about("The copy starts now, but the cutover waits until you stop the consumers of", groups.activeHere...)
	p.notes.about("These groups are outside the mirror's filter, so their offsets stay here", groups.filtered...)
	return nil
}

// checkMirror checks that this cluster can become the standby afterwards.
func (p *planner) checkMirror(ctx context.Context) error {
	for e := range p.image.Mirrors() {
		if other := e.Record.Return; other.Active() && (other.ClusterID == p.ret.ClusterID || slices.ContainsFunc(p.topics, p.image.IsReturning)) {
			p.blockers.about("Wait for the return of another mirror", e.ID)
		}
	}
	if p.rec.Want == meta.WantPaused {
		p.blockers.add("The mirror is paused. Resume it first.")
	}
	if p.rec.SourceClusterID != p.ret.ClusterID {
		p.notes.add(fmt.Sprintf("Kafka cluster %s becomes the mirror's source. Its ACLs then replace the mirrored ones here.", p.ret.ClusterID))
		for _, tp := range p.env.UnpromotedOf(p.rec.Name, nil) {
			p.blockers.about("Fail over the topics that still mirror the old cluster", tp.Topic)
		}
	}
	reader, err := p.env.DialWriter(p.ret.Bootstrap, p.mirrorConfig(), p.ret.ClusterID)
	if err != nil {
		return err
	}
	defer reader.Close()
	access, err := reader.TopicAccess(ctx, p.topics)
	if err != nil {
		p.blockers.add(fmt.Sprintf("The mirror's own user cannot connect to Kafka (see --source-config): %v", err))
	}
	for name, a := range access {
		if !a.Allows(int8(acl.Read)) || !a.Allows(int8(acl.DescribeConfigs)) {
			p.blockers.about("The mirror's own user needs Read and DescribeConfigs to mirror", name)
		}
	}
	return nil
}
